package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	partitions = 4
	users      = 5000 // so many that none has more transitions of an audience than are kept
	idle       = 3 * time.Second
	// windowMax is the longest time after an event for which the definitions set a deadline.
	windowMax   = 4 * time.Second
	definitions = `audience: either
when: {any: [{event: A, within: 2s}, {event: B, within: 4s}]}
---
audience: keen
when: {any: [{event: A, count: {gte: 3}, within: 4s}, {event: C}, {all: [{event: A, within: 1s}, {event: B, within: 1s}]}]}
hold_for: 100ms
---
audience: steady
when: {event: B, count: {gte: 2}, within: session}
`
)

// cluster is a NATS server with a node at a time.
type cluster struct {
	t       *testing.T
	servers *servers.Cluster
	conn    *bus.Conn
	folder  string
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, servers: servers.Start(t, servers.Config{Servers: 1, Partitions: partitions}), folder: t.TempDir()}
	if err := os.WriteFile(filepath.Join(c.folder, "all.yaml"), []byte(definitions), 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	if c.conn, err = bus.Connect(t.Context(), bus.Config{URL: c.servers.URL(), User: "usher", Password: "usher"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.conn.Close)
	return c
}

func (c *cluster) run(build func() (string, error), command, user string, args ...string) *program.Program {
	c.t.Helper()
	path, err := build()
	if err != nil {
		c.t.Fatal(err)
	}
	return program.Start(c.t, exec.Command(path, append([]string{command, "--nats", c.servers.URL(), "--user", user, "--password", user}, args...)...))
}

func (c *cluster) serve(build func() (string, error), name string, more ...string) *program.Program {
	c.t.Helper()
	path, err := build()
	testutil.Must(c.t, err)
	flags := []string{"--name", name, "--partitions", fmt.Sprint(partitions), "--idle", idle.String(), "--audiences", c.folder}
	return program.LaunchNode(c.t, program.NodeConfig{Binary: path, NATS: c.servers.URL(), Flags: append(flags, more...)})
}

// produce publishes until stop is called, whether or not a node runs. stop returns the number of events, and
// await waits for n more.
func (c *cluster) produce() (await func(n int64), stop func() int64) {
	c.t.Helper()
	client, err := usher.Connect(c.servers.URL(), usher.WithUser("producer", "producer"))
	if err != nil {
		c.t.Fatal(err)
	}
	var sent atomic.Int64
	ctx, cancel := context.WithCancel(c.t.Context())
	var producing sync.WaitGroup
	producing.Go(func() {
		random := rand.New(rand.NewPCG(1, 2))
		pace := time.NewTicker(2 * time.Millisecond)
		defer pace.Stop()
		for ctx.Err() == nil {
			<-pace.C
			e := usher.Event{UserID: fmt.Sprintf("u%d", random.IntN(users)), Event: string("AABC"[random.IntN(4)])}
			if err := client.Publish(c.t.Context(), e); err != nil {
				c.t.Errorf("publish: %v", err)
				return
			}
			sent.Add(1)
		}
	})
	await = func(n int64) {
		want := sent.Load() + n
		testutil.Eventually(c.t, func() error {
			if got := sent.Load(); got < want && !c.t.Failed() {
				return fmt.Errorf("got %d events sent, want %d", got, want)
			}
			return nil
		})
	}
	return await, sync.OnceValue(func() int64 {
		cancel()
		producing.Wait()
		client.Close()
		return sent.Load()
	})
}

// awaitQuiet waits until all is decided and no deadline is left.
func (c *cluster) awaitQuiet() {
	c.t.Helper()
	var end uint64
	since := time.Now()
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for began := since; time.Since(since) < idle+windowMax; <-look.C {
		if time.Since(began) > testutil.Timeout {
			c.t.Fatal("not quiet in time")
		}
		var s struct {
			Ready      bool
			Total      struct{ Lag, Unacknowledged uint64 }
			Partitions []struct{ End uint64 }
		}
		m, err := c.conn.NATS().Request("usher.status", nil, 2*time.Second)
		sum := uint64(0)
		if err == nil && json.Unmarshal(m.Data, &s) == nil {
			for _, p := range s.Partitions {
				sum += p.End
			}
		}
		if !s.Ready || s.Total.Lag+s.Total.Unacknowledged > 0 || sum != end {
			since, end = time.Now(), sum
		}
	}
}

// refused checks that a program fails with a message.
func (c *cluster) refused(p *program.Program, want string) {
	c.t.Helper()
	if code := p.End(c.t); code != 1 || !strings.Contains(p.Err.String(), want) {
		c.t.Errorf("exit code %d, want 1 and %q in:\n%s", code, want, p.Err)
	}
}

// TestUnderLoad has the next build take over under load, and kills it repeatedly during the upgrade. The
// auditor then checks each transition: by the old evaluation up to the position where the old build ended,
// and by the new one after it.
func TestUnderLoad(t *testing.T) {
	c := newCluster(t)
	old := c.serve(present, "old", "--verbose")
	old.AwaitReady(t)
	await, stop := c.produce()
	defer stop()

	// Beside a node of the old build the new one does nothing.
	waiting := c.serve(next, "waiting")
	waiting.Await(t, waiting.Err, "older evaluation version to stop.*old")
	await(2000) // users for the upgrade
	waiting.Stop(t)
	c.refused(c.serve(next, "new", "--wait", "1s"), fmt.Sprintf("node %q has %d;", "old", rules.EvaluationVersion))
	c.refused(c.run(next, "apply", "operator", c.folder), fmt.Sprintf("the installation has evaluation %d,", level.Newest))
	if strings.Contains(old.Err.String(), "partition saved and released") {
		t.Errorf("partitions were handed over to it:\n%s", old.Err)
	}

	old.Stop(t)
	in := c.upgraded()
	for range 3 {
		p := c.serve(next, "new", "--verbose")
		p.Await(t, p.Err, "upgrading from another evaluation|partition taken over")
		select { // any moment is good
		case <-time.After(time.Duration(rand.IntN(50)) * time.Millisecond):
		case <-p.Ended:
		}
		p.Kill(t)
	}
	p := c.serve(next, "new")
	p.AwaitReady(t)
	await(1000) // events that only the new evaluation sees
	sent := stop()
	c.awaitQuiet()
	p.Stop(t)
	c.refused(c.serve(present, "old"), "restore the backup")

	report, err := stored.Judge(t.Context(), c.conn.NATS(), in)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d events, %d transitions, %d by time alone: %s", sent, report.Transitions, report.ByTime, report)
	if len(report.Shown) > 0 {
		t.Errorf("%v; the first:\n%s\nthe old node:\n%s\nthe new one:\n%s", report.Differences, strings.Join(report.Shown, "\n"), old.Err, p.Err)
	}
	if report.Transitions < int(sent)/10 {
		t.Errorf("too tame: %d transitions of %d events", report.Transitions, sent)
	}
}

// upgraded tells the auditor at which positions the new evaluation starts.
func (c *cluster) upgraded() stored.Installation {
	c.t.Helper()
	manifest, all, err := c.conn.Definitions().Current(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	var defs []audience.Versioned
	for i, d := range all {
		defs = append(defs, audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version})
	}
	in := stored.Installation{
		Partitions: partitions, Idle: audience.Millis(idle.Milliseconds()),
		Revisions: map[uint64][]audience.Versioned{manifest.Revision: defs}, Upgrades: make(map[int][]audit.Upgrade),
	}
	later := map[uint64][]audience.Versioned{manifest.Revision: generate.Stricter(defs)}
	for p := range partitions {
		checkpoint, err := c.conn.Checkpoint(c.t.Context(), p)
		if err != nil || checkpoint == nil {
			c.t.Fatalf("checkpoint of partition %d: %v, %v", p, checkpoint, err)
		}
		in.Upgrades[p] = []audit.Upgrade{{After: checkpoint.Seq, Revisions: later}}
	}
	return in
}
