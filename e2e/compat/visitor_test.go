//go:build compat

package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// A checkout sets three deadlines. The first two pass before the upgrade, and the last usually after it.
const visitorDefinitions = `{audience: checking-out, when: {event: Checkout, within: 1s}}
---
{audience: hesitant, when: {sequence: [{event: Checkout}, {absent: Paid, for: 2s}], lasts: 1d}}
---
{audience: abandoned, when: {sequence: [{event: Checkout}, {absent: Paid, for: 12s}], lasts: 1d}}
---
{audience: seen, when: {event: Viewed, within: lifetime}}
---
{audience: curious, when: {event: Glanced, count: 2, within: 1h}}
---
{audience: collector, when: {event: Added, count: 2, within: lifetime}}
`

// leavers are anonymous visitors who check out. Each is in another partition, because any later message in a log
// fires its due deadlines.
var leavers = []string{"visitor-b", "visitor-a"}

// TestVisitorDeadlines stops a release whose logs refuse ticks, so that no deadline can fire. This build must fire
// each once, at its time and with its cause, and must not move the expiry of an idle or a blank visitor.
func TestVisitorDeadlines(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release18, func(t *testing.T, r *release) {
		current.path(t) // build before the deadlines are set
		data, backup := t.TempDir(), filepath.Join(t.TempDir(), "release.zip")
		old := serveData(t, r.binary, data)
		populateVisitors(t, old)
		old.stop(t)
		run(t, r.binary, "backup", backup, "--stopped", copyData(t, data)) // so that it has the snapshots

		continueFrom(t, data, backup, func(t *testing.T, data string, _ bool) {
			stored := openCopy(t, data)
			due, expiry := storedDeadlines(t, stored)
			n := serveData(t, current, data)
			awaitMembers(t, connect(t, n), "abandoned", "visitor-a visitor-b")
			n.stop(t)

			// A restart fires nothing again. The views come after whatever it would fire.
			n = serveData(t, current, data)
			defer n.stop(t)
			c, conn := connect(t, n), connectBus(t, n.nats)
			for _, key := range leavers {
				publish(t, c, usher.Event{AnonymousID: key, Event: "Viewed"})
			}
			awaitMembers(t, c, "seen", "idle visitor-a visitor-b")
			for key, want := range due {
				wantCheckoutTransitions(t, conn, key, want)
			}
			if got := snapshotHeads(t, conn)["idle"]; got.Next != expiry || got.Evaluation != rules.EvaluationVersion {
				t.Errorf("the idle visitor: got %+v, want the expiry %d under evaluation %d", got, expiry, rules.EvaluationVersion)
			}
			if r.evaluation >= release19.evaluation {
				wantBlankExpiry(t, stored, conn)
			}
			publish(t, c, usher.Event{AnonymousID: "blank", Event: "Glanced"})
			awaitMembers(t, c, "curious", "blank")
		})
	})
}

// populateVisitors returns once the first two deadlines of each leaver are overdue.
func populateVisitors(t *testing.T, n *node) {
	t.Helper()
	n.apply(t, visitorDefinitions)
	c := connect(t, n)
	publish(t, c, usher.Event{AnonymousID: "idle", Event: "Viewed"})
	publish(t, c, usher.Event{AnonymousID: "blank", Event: "Glanced"}, usher.Event{AnonymousID: "kept", Event: "Added"})
	refuseInLogs(t, connectBus(t, n.nats), subject.KindTick)
	for p, key := range leavers {
		if got := subject.Partition(subject.Token(key), 2); got != p {
			t.Fatalf("partition of %s: got %d, want %d", key, got, p)
		}
		publish(t, c, usher.Event{AnonymousID: key, Event: "Checkout"})
	}
	overdue := time.Now().Add(2 * time.Second)
	awaitMembers(t, c, "checking-out", "visitor-a visitor-b")
	awaitClock(t, overdue)
}

func describe(audience usher.AudienceKey, kind usher.TransitionType, cause usher.Cause, at time.Time) string {
	return fmt.Sprintf("%s %s by %s at %d", kind, audience, cause, at.UnixMilli())
}

// storedDeadlines checks that the release has saved each leaver's deadlines and fired none. It returns all
// transitions that each checkout must cause, and the instant at which the idle visitor expires.
func storedDeadlines(t *testing.T, conn *bus.Conn) (due map[string][]string, expiry int64) {
	t.Helper()
	heads := snapshotHeads(t, conn)
	due = make(map[string][]string)
	for _, key := range leavers {
		stored := transitionsOf(t, conn, key)
		if len(stored) != 1 {
			t.Fatalf("transitions of %s by the release: got %+v, want one entry", key, stored)
		}
		entry := stored[0].transition
		if got, want := heads[key].Next, entry.ExpiresAt.UnixMilli(); got != want {
			t.Fatalf("saved deadline of %s: got %d, want %d", key, got, want)
		}
		due[key] = []string{
			describe("checking-out", usher.Entered, entry.Cause, entry.At),
			describe("checking-out", usher.Exited, usher.CauseWindow, entry.ExpiresAt),
			describe("hesitant", usher.Entered, usher.CauseWindow, entry.At.Add(2*time.Second)),
			describe("abandoned", usher.Entered, usher.CauseWindow, entry.At.Add(12*time.Second)),
		}
	}
	idle := heads["idle"]
	if want := idle.Applied.At + int64(rules.ForgetAnonymousDefault); idle.Next != want {
		t.Fatalf("saved deadline of the idle visitor: got %d, want the expiry %d", idle.Next, want)
	}
	return due, idle.Next
}

// wantCheckoutTransitions checks a key's transitions that follow from its checkout, and that none was stored early.
func wantCheckoutTransitions(t *testing.T, conn *bus.Conn, key string, want []string) {
	t.Helper()
	var got []string
	for _, s := range transitionsOf(t, conn, key) {
		tr := s.transition
		if tr.Audience == "seen" {
			continue
		}
		got = append(got, describe(tr.Audience, tr.Type, tr.Cause, tr.At))
		if s.stored.Before(tr.At) {
			t.Errorf("%s in %s: got a transition at %v, want none before %v", key, tr.Audience, s.stored, tr.At)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("transitions of %s: got %q, want %q", key, got, want)
	}
}

// wantBlankExpiry checks that the release expires a blank visitor early, and that this build moves no such expiry.
func wantBlankExpiry(t *testing.T, released, upgraded *bus.Conn) {
	t.Helper()
	const leadMin = 24 * 24 * time.Hour // the default retentions are 5 and 30 days
	lead := storedSnapshot(t, released, "kept").Silent - storedSnapshot(t, released, "blank").Silent
	if lead < leadMin.Milliseconds() {
		t.Fatalf("the release expires the blank visitor %d ms before the other, want at least %v", lead, leadMin)
	}
	for _, key := range []string{"blank", "kept"} {
		want, got := storedSnapshot(t, released, key), storedSnapshot(t, upgraded, key)
		if got.Silent != want.Silent || got.Next != want.Next || got.Evaluation != rules.EvaluationVersion {
			t.Errorf("the %s visitor: got %+v, want the instants of %+v under this evaluation", key, got, want)
		}
	}
}

func storedSnapshot(t *testing.T, conn *bus.Conn, key string) (snapshot *partition.Snapshot) {
	t.Helper()
	_, ends, err := conn.CountSnapshots(t.Context())
	testutil.Must(t, err)
	testutil.Must(t, conn.EachSnapshot(t.Context(), ends, func(of usher.UserKey, data []byte) (err error) {
		if string(of) == key {
			snapshot, err = partition.DecodeSnapshot(slices.Clone(data))
		}
		return err
	}))
	if snapshot == nil {
		t.Fatalf("got no snapshot of %s, want one", key)
	}
	return snapshot
}
