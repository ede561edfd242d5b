//go:build compat

package compat

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/migrate"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	firstUsers      = 40
	firstPartitions = 2
	// timerTransitions is how many transitions the timer audiences of first.yaml publish.
	timerTransitions = 10
)

var first = newRelease("098f7d5", 1).binary

// TestMigrate migrates directories that the first build wrote. The first build then
// continues on the original and this build on the result, with the same events. Both must
// end with the same transitions.
func TestMigrate(t *testing.T) {
	t.Parallel()
	for name, finish := range map[string]func(*testing.T, *site){
		"stopped":                   func(t *testing.T, s *site) { s.startTimers(t); s.stop(t) },
		"killed before checkpoints": func(t *testing.T, s *site) { s.startTimers(t); s.kill(t) },
		"purged, then killed": func(t *testing.T, s *site) {
			s.startTimers(t)
			s.stop(t)
			s = openSite(t, first, s.data)
			s.purgeLogs(t)
			s.send(t, 2, 2)
			s.kill(t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			current.path(t) // build before the timers start
			old := openSite(t, first, t.TempDir())
			old.run(t, "apply", "testdata/first.yaml")
			old.awaitRevision(t)
			old.send(t, 1, 9)
			old.acknowledge(t, 3)
			finish(t, old)
			compareMigrated(t, old.data)
		})
	}
}

func compareMigrated(t *testing.T, data string) {
	t.Helper()
	migrated, before := filepath.Join(t.TempDir(), "new"), checksums(t, data)
	var report migrate.Report
	if err := json.Unmarshal([]byte(run(t, current, "migrate", data, migrated, "--json")), &report); err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(before, checksums(t, data)) {
		t.Error("the migration changed the old directory")
	}
	if report.Consumers != 1 || slices.ContainsFunc(report.Findings, func(f migrate.Finding) bool { return f.Kind == migrate.Changes }) {
		t.Errorf("want one consumer and no changed membership: %+v", report)
	}
	old, now := openSite(t, first, data), openSite(t, current, migrated)
	if got, want := now.acknowledge(t, 1), old.acknowledge(t, 1); got != want {
		t.Errorf("the consumer resumed at sequence %d, want %d", got, want)
	}
	old.send(t, 3, 10)
	now.send(t, 3, 10)
	testutil.Eventually(t, func() error {
		got, want := now.history(t), old.history(t)
		timers := 0
		for line := range want {
			if strings.HasPrefix(line, "timer-") {
				timers++
			}
			if got[line] {
				delete(got, line)
				delete(want, line)
			}
		}
		if len(got)+len(want) > 0 || timers != timerTransitions {
			return fmt.Errorf("%d of %d timer transitions\nonly after migration:\n%s\nonly in the first build:\n%s", timers, timerTransitions,
				strings.Join(slices.Sorted(maps.Keys(got)), "\n"), strings.Join(slices.Sorted(maps.Keys(want)), "\n"))
		}
		return nil
	})
	everyUpgrade := regexp.MustCompile(`WARN msg="(the retention now applies|exits do not expire).*`)
	if log := everyUpgrade.ReplaceAllString(now.Err.String(), ""); strings.Contains(log, "WARN") || strings.Contains(log, "ERROR") {
		t.Errorf("the node complained:\n%s", log)
	}
}

// TestMigrateReportsChanges checks the refusal, a membership that today's comparison
// changes, and that an edit after the migration does not count logged events twice.
func TestMigrateReportsChanges(t *testing.T) {
	t.Parallel()
	file, migrated := filepath.Join(t.TempDir(), "audiences.yaml"), t.TempDir()
	apply := func(s *site, count int, flags ...string) {
		text := fmt.Sprintf(`[{audience: large, when: {trait: seats, gte: 100}}, {audience: done, when: {event: Done}},
			{audience: often, when: {event: A, count: {gte: %d}, within: lifetime}}]`, count)
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "\t", " ")), 0o600); err != nil {
			t.Fatal(err)
		}
		s.run(t, append([]string{"apply", file}, flags...)...)
	}
	old := openSite(t, first, t.TempDir())
	apply(old, 5)
	old.awaitRevision(t)
	old.publish(t, "ann", map[string]any{"type": "identify", "traits": map[string]any{"seats": "120"}})
	for _, name := range []string{"A", "A", "A", "Done"} {
		old.publish(t, "ann", map[string]any{"event": name})
	}
	old.await(t, "done ann entered")
	if p := start(t, current, "migrate", old.data, migrated); p.End(t) == 0 {
		t.Error("a directory in use was migrated")
	}
	old.stop(t)
	refuse(t, old.data)

	if out := run(t, current, "migrate", old.data, migrated); !strings.Contains(out, `large: entered with cause rule_changed`) {
		t.Errorf("the report does not name the change:\n%s", out)
	}
	now := openSite(t, current, migrated)
	now.await(t, "large ann entered n=1 v1 rule_changed")
	apply(now, 4, "--yes")
	now.publish(t, "ann", map[string]any{"event": "A"})
	now.await(t, "often ann entered n=1 v2 event")
}

// TestMigrateAboveCheckpoint has a change of definitions above the checkpoint, and an entry
// there that today's comparison does not give: the node must withdraw it.
func TestMigrateAboveCheckpoint(t *testing.T) {
	t.Parallel()
	file, migrated := filepath.Join(t.TempDir(), "audiences.yaml"), t.TempDir()
	apply := func(s *site, text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.run(t, "apply", file)
	}
	old := openSite(t, first, t.TempDir())
	apply(old, `[{audience: twice, when: {event: A, count: 2, within: lifetime}}, {audience: done, when: {event: Done}}]`)
	old.publish(t, "ann", map[string]any{"event": "A"})
	old.publish(t, "ann", map[string]any{"event": "Done"})
	old.await(t, "done ann entered")
	old.stop(t)
	old = openSite(t, first, old.data)
	old.purgeLogs(t)
	apply(old, `{audience: other, when: {trait: seats, neq: 120}}`)
	old.publish(t, "ann", map[string]any{"type": "identify", "traits": map[string]any{"seats": "120"}})
	old.await(t, "other ann entered n=1")
	old.kill(t)

	run(t, current, "migrate", old.data, migrated)
	now := openSite(t, current, migrated)
	now.await(t, "other ann exited n=2")
	now.publish(t, "ann", map[string]any{"event": "A"})
	now.await(t, "twice ann entered n=1")
	now.publish(t, "ann", map[string]any{"event": "A"})
	now.await(t, "twice ann exited n=2")
}

// TestMigrateWithoutDefinitions has only traits to lose.
func TestMigrateWithoutDefinitions(t *testing.T) {
	t.Parallel()
	old, migrated := openSite(t, first, t.TempDir()), t.TempDir()
	old.publish(t, "ann", map[string]any{"type": "identify", "traits": map[string]any{"address": map[string]any{"zip": 1011}}})
	hasTrait := func(s *site) {
		testutil.Eventually(t, func() error {
			if out, err := command(".", s.usher.path(t), "inspect", "ann", "--json", "--nats", s.nats); !strings.Contains(out, "1011") {
				return fmt.Errorf("no trait in %s: %w", out, err)
			}
			return nil
		})
	}
	hasTrait(old)
	old.purgeAfterStop(t)
	refuse(t, old.data)
	run(t, current, "migrate", old.data, migrated)
	hasTrait(openSite(t, current, migrated))
}

func refuse(t *testing.T, data string) {
	t.Helper()
	p := program.LaunchNode(t, program.NodeConfig{Binary: current.path(t), Data: data})
	if p.End(t) == 0 || !strings.Contains(p.Err.String(), "usher migrate") {
		t.Errorf("want a refusal that names usher migrate:\n%s", p.Err)
	}
}

// site is a node of either build with its data directory.
type site struct {
	*node
	data string
	js   jetstream.JetStream
}

func openSite(t *testing.T, usher artifact, data string) *site {
	t.Helper()
	flags := []string{"--partitions", fmt.Sprint(firstPartitions), "--lease", "5s"}
	n := program.StartNode(t, program.NodeConfig{Binary: usher.path(t), Data: data, Flags: flags})
	s := &site{node: &node{Program: n.Program, usher: usher, nats: n.NATS}, data: data}
	var err error
	if s.js, err = jetstream.New(dial(t, s.node)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *site) kill(t *testing.T) {
	t.Helper()
	s.Signal(t, syscall.SIGKILL)
	s.End(t)
}

func (s *site) stream(t *testing.T, name string) jetstream.Stream {
	t.Helper()
	stream, err := s.js.Stream(t.Context(), name)
	testutil.Must(t, err)
	return stream
}

// awaitRevision waits until every log has the first revision.
func (s *site) awaitRevision(t *testing.T) {
	t.Helper()
	for p := range firstPartitions {
		testutil.Eventually(t, func() error {
			_, err := s.stream(t, subject.LogStream(p)).GetLastMsgForSubject(t.Context(), subject.Log(p, subject.KindRules))
			return err
		})
	}
}

// purgeLogs removes the messages below the checkpoints, as retention does.
func (s *site) purgeLogs(t *testing.T) {
	t.Helper()
	for p := range firstPartitions {
		var checkpoint struct{ Seq uint64 }
		m, err := s.stream(t, "KV_"+subject.BucketCheckpoints).GetLastMsgForSubject(t.Context(), fmt.Sprintf("$KV.%s.%d", subject.BucketCheckpoints, p))
		if err != nil {
			continue // an empty partition
		}
		if err = json.Unmarshal(m.Data, &checkpoint); err == nil {
			err = s.stream(t, subject.LogStream(p)).Purge(t.Context(), jetstream.WithPurgeSequence(checkpoint.Seq))
		}
		testutil.Must(t, err)
	}
}

func (s *site) purgeAfterStop(t *testing.T) {
	t.Helper()
	s.stop(t)
	s = openSite(t, s.usher, s.data)
	s.purgeLogs(t)
	s.stop(t)
}

func (s *site) publish(t *testing.T, key string, event map[string]any) {
	t.Helper()
	event["userId"] = key
	body, err := json.Marshal(event)
	if err == nil {
		_, err = s.js.Publish(t.Context(), subject.Events(subject.Token(key)), body)
	}
	testutil.Must(t, err)
}

// send publishes a round of random events for each user, and waits until they are evaluated.
// Every round begins by repeating a messageId of the first.
func (s *site) send(t *testing.T, round uint64, events int) {
	t.Helper()
	random := rand.New(rand.NewPCG(round, 0))
	pick := func(values ...any) any { return values[random.IntN(len(values))] }
	for u := range firstUsers {
		key := fmt.Sprint("user", u)
		s.publish(t, key, map[string]any{"type": "identify", "traits": map[string]any{fmt.Sprint(pick("plan", "name")): pick("free", "pro", nil)}})
		s.publish(t, key, map[string]any{"event": "A", "messageId": "once"})
		for range events {
			s.publish(t, key, map[string]any{
				"event":      pick("A", "A", "B", "B", "C", "C", "A*", "Another"),
				"properties": map[string]any{"sku": pick("hat", "scarf", "sock"), "price": pick(10, 25.5, 40, 60, 90), "color": pick("red", "blue", nil)},
				"context":    map[string]any{"device": map[string]any{"type": pick("mobile", "desktop", nil)}},
			})
		}
	}
	for u := range 2 * firstPartitions {
		key := fmt.Sprintf("round%d-%d", round, u)
		s.publish(t, key, map[string]any{"event": "Done"})
		s.await(t, "done "+key+" entered")
	}
}

func (s *site) startTimers(t *testing.T) {
	t.Helper()
	s.publish(t, "timer", map[string]any{"event": "Timer", "properties": map[string]any{"sku": "hat"}})
	s.await(t, "timer-lasts timer entered")
}

// acknowledge takes n transitions from a durable consumer, and returns the last sequence.
func (s *site) acknowledge(t *testing.T, n int) (seq uint64) {
	t.Helper()
	stream := s.stream(t, subject.StreamTransitions)
	consumer, err := stream.Consumer(t.Context(), "mail")
	if n > 1 {
		consumer, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "mail"})
	}
	for ; n > 0 && err == nil; n-- {
		var m jetstream.Msg
		if m, err = consumer.Next(); err == nil {
			meta, _ := m.Metadata()
			seq, err = meta.Sequence.Stream, m.DoubleAck(t.Context())
		}
	}
	testutil.Must(t, err)
	return seq
}

// history returns a line for each stored transition. Those of timers include the time.
func (s *site) history(t *testing.T) map[string]bool {
	t.Helper()
	stream := s.stream(t, subject.StreamTransitions)
	consumer, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true})
	testutil.Must(t, err)
	batch, err := consumer.FetchNoWait(int(consumer.CachedInfo().NumPending) + 1)
	testutil.Must(t, err)
	lines := map[string]bool{}
	for m := range batch.Messages() {
		var tr struct {
			Type, Audience, Key, Cause, At string
			N, Version                     int
		}
		if err := json.Unmarshal(m.Data(), &tr); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(tr.Audience, "timer-") {
			tr.At = ""
		}
		lines[fmt.Sprintf("%s %s %s n=%d v%d %s %s", tr.Audience, tr.Key, tr.Type, tr.N, tr.Version, tr.Cause, tr.At)] = true
	}
	return lines
}

func (s *site) await(t *testing.T, prefix string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		lines := slices.Sorted(maps.Keys(s.history(t)))
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) }) {
			return fmt.Errorf("no transition %q among %d: %.500q\n%s", prefix, len(lines), strings.Join(lines, "; "), s.Err)
		}
		return nil
	})
}

func checksums(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if sums[path] = [sha256.Size]byte{}; err == nil && !e.IsDir() {
			sums[path] = sha256.Sum256([]byte(readFile(t, path)))
		}
		return err
	})
	testutil.Must(t, err)
	return sums
}
