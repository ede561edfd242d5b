package ushertest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/ushertest"
)

const churnAudiences = `
- {audience: recent, when: {event: Product Viewed, within: 200ms}}
- {audience: never-ordered, when: {all: [{event: Product Viewed, within: lifetime}, {none: [{event: Order Completed, within: lifetime}]}]}}`

// churn is a node with a retention of a second for anonymous visitors, and one known user.
type churn struct {
	tb     testing.TB
	data   string
	node   *node.Node
	client *usher.Client
	js     jetstream.JetStream
}

func (c *churn) check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

func startChurn(tb testing.TB) *churn {
	tb.Helper()
	c := &churn{tb: tb, data: tb.TempDir()}
	definitions, err := rules.Parse("churn.yaml", []byte(churnAudiences))
	c.check(err)
	c.node, err = node.Start(tb.Context(), node.Config{
		Server: embedded.Config{Data: c.data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1, Idle: 300},
		Audiences: definitions, SessionsMax: 100, CheckpointEvery: 50 * time.Millisecond, ForgetAnonymous: time.Second,
		Retention: bus.Retention{Keep: 400 * time.Millisecond, OwnerPause: 400 * time.Millisecond, Every: 100 * time.Millisecond},
	})
	c.check(err)
	tb.Cleanup(func() { c.check(c.node.Stop(context.Background())) })
	c.check(c.node.AwaitReady(tb.Context()))
	c.client, err = usher.Connect(c.node.URL())
	c.check(err)
	tb.Cleanup(c.client.Close)
	c.js, err = jetstream.New(c.node.Conn().NATS(), jetstream.WithDefaultTimeout(time.Minute))
	c.check(err)
	c.check(c.client.Publish(tb.Context(), usher.Event{Event: "Product Viewed", UserID: "known"}))
	return c
}

// visit sends one event for each of n new visitors. Every other one enters both audiences.
func (c *churn) visit(n int) {
	for i := range n {
		c.check(c.client.PublishAsync(c.tb.Context(), usher.Event{Event: [...]string{"Product Viewed", "Blog Read"}[i%2], AnonymousID: rand.Text()}))
	}
	c.check(c.client.Flush(c.tb.Context()))
}

// churnLevel measures an installation's stored data.
type churnLevel struct{ snapshots, records, members, timers, keys int }

func (c *churn) level() (l churnLevel) {
	streams := c.js.ListStreams(c.tb.Context())
	for info := range streams.Info() {
		switch name := strings.ToUpper(info.Config.Name); {
		case strings.Contains(name, "SNAPSHOTS"):
			l.snapshots += int(info.State.NumSubjects)
		case name == "TRANSITIONS":
			l.records = int(info.State.NumSubjects)
		}
	}
	c.check(streams.Err())
	for _, p := range c.node.Status().Partitions {
		l.timers, l.keys = l.timers+p.Timers, l.keys+p.SavedKeys
	}
	counts, err := node.Counts(c.tb.Context(), c.node.Conn().NATS())
	c.check(err)
	for _, of := range counts.Audiences {
		l.members += of.Members
	}
	return l
}

// await waits until the level satisfies done. Meanwhile the known
// user's events move the checkpoint on, as any traffic would.
func (c *churn) await(done func(churnLevel) bool) churnLevel {
	c.tb.Helper()
	tick, limit := time.NewTicker(100*time.Millisecond), time.After(2*time.Minute)
	defer tick.Stop()
	for {
		c.check(c.client.Publish(c.tb.Context(), usher.Event{Event: "Blog Read", UserID: "known"}))
		select {
		case <-tick.C:
		case <-limit:
			c.tb.Fatalf("the level stays at %+v", c.level())
		}
		if l := c.level(); done(l) {
			return l
		}
	}
}

// wave sends n visitors, and returns the level once their entries are stored. It then waits until
// only the known user is left, with two records, the marker of a scan and the cleanings' record.
func (c *churn) wave(n int) churnLevel {
	c.tb.Helper()
	entered := c.node.Status().Total.Transitions + uint64(n)
	c.visit(n)
	peak := c.await(func(churnLevel) bool { return c.node.Status().Total.Transitions >= entered })
	c.await(func(l churnLevel) bool { return l.snapshots == 3 && l.records == 2 && l.members == 1 && l.timers <= 1 })
	return peak
}

func TestExpiredVisitorsLeaveNoData(t *testing.T) {
	t.Parallel()
	const visitors, waves = 100, 3
	c := startChurn(t)
	for range waves {
		c.wave(visitors)
	}
	// A rescan replaces the key index once it has grown by a quarter, so it may hold the last two waves.
	if l := c.level(); l.keys >= waves*visitors {
		t.Errorf("the key index still has all %d visitors", l.keys)
	}
}

func TestForgetAnonymousIsARevision(t *testing.T) {
	t.Parallel()
	const month = audience.Millis(30 * 24 * time.Hour / time.Millisecond)
	data, fresh := t.TempDir(), t.TempDir()
	for i, step := range []struct {
		data        string
		given, keep time.Duration
		want        audience.Millis
		revision    uint64
		refused     bool
	}{
		{data: fresh, given: 24 * time.Hour, refused: true}, // and stores nothing
		{data: fresh, want: month},
		{data: fresh, keep: 40 * 24 * time.Hour, refused: true},
		{data: t.TempDir(), keep: 58 * 24 * time.Hour, want: 2 * month},
		{data: data, given: -time.Second}, // like an installation of an earlier release
		{data: data},
		{data: data, given: 60 * 24 * time.Hour, want: 2 * month, revision: 1},
		{data: data, given: 60 * 24 * time.Hour, want: 2 * month, revision: 1},
		{data: data, want: 2 * month, revision: 1},
		{data: data, given: -time.Second, revision: 2},
	} {
		n, err := node.Start(t.Context(), node.Config{
			Server: embedded.Config{Data: step.data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1},
			ForgetAnonymous: step.given, Retention: bus.Retention{Keep: step.keep},
		})
		if step.refused && errors.Is(err, bus.ErrAnonymousRetention) {
			continue
		}
		if err != nil {
			t.Fatalf("start %d: %v", i, err)
		}
		m, err := n.Conn().Definitions().Manifest(t.Context())
		if err = errors.Join(err, n.Stop(t.Context())); err != nil || step.refused || m.ForgetAnonymous != step.want || m.Revision != step.revision {
			t.Errorf("start %d: revision %d with %v, %v; want %+v", i, m.Revision, m.ForgetAnonymous, err, step)
		}
	}
}

func TestBlankRetentionFollowsTheLog(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	on, off := true, false
	fresh, explicit := t.TempDir(), t.TempDir()
	for _, step := range []struct {
		name, data      string
		blank           *bool
		anonymous, keep time.Duration
		want            time.Duration
		revision        uint64
	}{
		{name: "a new installation", data: fresh, want: 5 * day},
		{name: "a restart", data: fresh, want: 5 * day},
		{name: "a longer log", data: fresh, keep: 10 * day, want: 12 * day, revision: 1},
		{name: "an inherited retention", data: fresh, want: 12 * day, revision: 1},
		{name: "a shorter log", data: fresh, keep: day, want: 3 * day, revision: 2},
		{name: "a given anonymous retention", data: fresh, anonymous: 30 * day, revision: 3},
		{name: "a restart while it is off", data: fresh, revision: 3},
		{name: "both flags", data: fresh, anonymous: 60 * day, blank: &on, want: 3 * day, revision: 4},
		{name: "switched off", data: fresh, blank: &off, revision: 5},
		{name: "a new installation with a long log", data: t.TempDir(), keep: 10 * day, want: 12 * day},
		{name: "a new installation with an anonymous retention", data: explicit, anonymous: 30 * day},
		{name: "an opt-in", data: explicit, blank: &on, want: 5 * day, revision: 1},
	} {
		n, err := node.Start(t.Context(), node.Config{
			Server: embedded.Config{Data: step.data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1},
			ForgetAnonymous: step.anonymous, ForgetBlank: step.blank, Retention: bus.Retention{Keep: step.keep},
		})
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		m, err := n.Conn().Definitions().Manifest(t.Context())
		if err := errors.Join(err, n.Stop(t.Context())); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got := time.Duration(m.ForgetBlank) * time.Millisecond; got != step.want || m.Revision != step.revision {
			t.Errorf("%s: got %v in revision %d, want %v in revision %d", step.name, got, m.Revision, step.want, step.revision)
		}
	}
}

func TestWatchersReceiveExpiry(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t, func(c *node.Config) { c.Installation.Idle = 100 })
	i.Apply(churnAudiences)
	if err := i.Client.Publish(t.Context(), usher.Event{Event: "Product Viewed", AnonymousID: "a"}); err != nil {
		t.Fatal(err)
	}
	i.Await(usher.Entered, "never-ordered", "a")
	if _, err := i.Node.Conn().Definitions().SetForgetAnonymous(t.Context(), 300); err != nil {
		t.Fatal(err)
	}
	if exit := i.Await(usher.Exited, "never-ordered", "a"); exit.Cause != usher.CauseExpired {
		t.Errorf("the exit has cause %s", exit.Cause)
	}
}

// BenchmarkChurn sends b.N waves of 5,000 visitors, each after the previous one has expired. It reports
// the highest level of each half of the run. Use -benchtime 12x.
func BenchmarkChurn(b *testing.B) {
	visitors := 5000
	if b.N == 1 { // the testing package's trial run
		visitors = 100
	}
	c := startChurn(b)
	highest := make(map[string]float64)
	for wave := range b.N {
		l := c.wave(visitors)
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		levels := map[string]float64{
			"snapshots": float64(l.snapshots), "records": float64(l.records), "members": float64(l.members), "timers": float64(l.timers),
			"keys": float64(l.keys), "disk-MB": c.diskBytes() / 1e6, "heap-MB": float64(memory.HeapAlloc) / 1e6,
		}
		for name, level := range levels {
			name = fmt.Sprint(name, "-half", 1+2*wave/b.N)
			highest[name] = max(highest[name], level)
		}
	}
	for name, level := range highest {
		b.ReportMetric(level, name)
	}
}

// diskBytes leaves out the logs, which keep at least ten minutes and so cannot level off in a short run.
func (c *churn) diskBytes() (total float64) {
	c.check(filepath.WalkDir(c.data, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && strings.HasPrefix(entry.Name(), "LOG_") {
			return fs.SkipDir
		}
		if err == nil && !entry.IsDir() {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				total += float64(info.Size())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the server has removed it meanwhile
			return nil
		}
		return err
	}))
	return total
}
