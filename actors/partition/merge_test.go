package partition

import (
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestStuckTransfersRaiseAnAlarm blocks a log for several checkpoint intervals. That raises one alarm, and
// another if it is blocked again later.
func TestStuckTransfersRaiseAnAlarm(t *testing.T) {
	m := New(Config{Partitions: 2})
	m.merger.outboxes[1] = &outbox{appending: 1, queue: []outgoing{{f: &flight{}, e: &entry{}}, {f: &flight{}, e: &entry{}}}}
	alarms := func(intervals int) (n int) {
		for range intervals {
			for _, e := range m.Step(CheckpointDue{}) {
				if a, ok := e.(Alarm); ok && a.Kind == TransfersStuck {
					n++
				}
			}
		}
		return n
	}
	if got := alarms(stuckRounds - 1); got != 0 {
		t.Errorf("before it is long: got %d alarms, want none", got)
	}
	if got := alarms(10); got != 1 {
		t.Errorf("got %d alarms, want 1", got)
	}
	m.Step(TransferStored{To: 1})
	m.merger.outboxes[1].appending = 1 // the next append has started
	if got := alarms(10); got != 1 {
		t.Errorf("stuck again: got %d alarms, want 1", got)
	}
}

// TestAcceptedListKeepsEarlierPositions checks that later transfers and compactions leave the list of an
// earlier log position as it was, since a checkpoint may still store it.
func TestAcceptedListKeepsEarlierPositions(t *testing.T) {
	const senders = 3
	transfer := func(i int) *Transfer {
		return &Transfer{Sender: i % senders, Position: membership.Position{Seq: uint64(i)}}
	}
	lists := []acceptedList{nil}
	for i := range 4 * acceptedSpare {
		lists = append(lists, lists[i].with(transfer(i)))
	}
	for n, l := range lists {
		for i := range lists {
			if got := l.has(transfer(i)); got != (i < n) {
				t.Fatalf("after %d transfers, number %d is accepted: %t", n, i, got)
			}
		}
		if got := len(l.set()); got != min(n, senders) || len(l) > 2*senders+acceptedSpare {
			t.Fatalf("after %d transfers: %d senders in %d entries", n, got, len(l))
		}
	}
}

// TestRebuildTakesWhatWasTaken checks that a rebuild, like the live run, accepts a transfer that arrived
// after the record of its recipient's erasure had expired.
func TestRebuildTakesWhatWasTaken(t *testing.T) {
	const key, erased, keep = "u", 1000, 5000
	set, err := rules.Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	link := rules.Transfer{Kind: rules.LinkTransfer, To: key, From: "v", Link: rules.Link{User: "v", At: erased - 1}}
	message := Message{Seq: 7, Kind: TransferMessage, Payload: EncodeTransfer(&Transfer{Payload: set.AppendTransfer(nil, &link)})}
	for _, c := range []struct {
		at   int64 // of the transfer, Unix milliseconds
		want int
	}{{erased + keep - 1, 0}, {erased + keep, 1}} {
		m := New(Config{Partitions: 1, Keep: keep})
		m.editor.active, m.eraser.unlisted = set, []Nobody{{unlistedHash(key), erased}}
		m.rebuilder.current = &rebuild{e: &entry{key: key}, phase: readingLog}
		message.Time = c.at * 1_000_000
		m.rebuilder.collect(RangeRead{Messages: []Message{message}, Done: true})
		if got := len(m.rebuilder.current.recorded); got != c.want {
			t.Errorf("at %d: got %d messages of the key, want %d", c.at, got, c.want)
		}
	}
}

// TestChangeReadsNoLinkFromBeforeErasure backfills a key whose erasure is finished or in progress. A link
// from before the erasure must be skipped, or the key's later events would go to another user.
func TestChangeReadsNoLinkFromBeforeErasure(t *testing.T) {
	const key, erased = "u", 1000
	set, err := rules.Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	place := logPos{seq: 5, logTime: erased}
	over := func(m *Machine) { m.eraser.unlisted = []Nobody{{unlistedHash(key), erased}} }
	underWay := func(m *Machine) { m.backfiller.onErasure(&erasure{key: key, at: place}) }
	for _, c := range []struct {
		name   string
		erase  func(*Machine)
		linked int64 // time of the identity merge
		want   int
	}{
		{"before one that is over", over, erased, 0}, {"after it", over, erased + 1, 1},
		{"before one under way", underWay, erased, 0}, {"after it", underWay, erased + 1, 1},
		{"never erased", func(*Machine) {}, erased, 1},
	} {
		m := New(Config{Partitions: 1})
		m.backfiller.current = m.backfiller.newBackfill(&rules.Replay{Set: set, Spans: []audience.Millis{rules.Everything}}, set, rules.Reach{Until: 2 * erased})
		c.erase(m)
		link := rules.Transfer{Kind: rules.LinkTransfer, To: key, From: "v", Link: rules.Link{User: "v", At: c.linked}}
		m.backfiller.replayMessage(&Message{
			Seq: 7, Time: 2 * erased * 1_000_000, Kind: TransferMessage,
			Payload: EncodeTransfer(&Transfer{Payload: set.AppendTransfer(nil, &link)}),
		}, 1)
		if got := len(m.out); got != c.want {
			t.Errorf("%s: got %d steps, want %d", c.name, got, c.want)
		}
	}
}

// TestChangePassesOverOldTransfers checks that a backfill skips a transfer that was caused before its span.
// That is a duplicate, whose link is older than its place in the log suggests.
func TestChangePassesOverOldTransfers(t *testing.T) {
	const key, now, span = "u", 10_000_000, 1000
	set, err := rules.Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	reach := rules.Reach{Until: now}
	link := rules.Transfer{Kind: rules.LinkTransfer, To: key, From: "v", Link: rules.Link{User: "v", At: 1}}
	for given, want := range map[int64]int{reach.Before(span): 0, reach.Before(span) + 1: 1} {
		m := New(Config{Partitions: 1})
		m.backfiller.current = m.backfiller.newBackfill(&rules.Replay{Set: set, Spans: []audience.Millis{span}}, set, reach)
		m.backfiller.replayMessage(&Message{
			Seq: 7, Time: now * 1_000_000, Kind: TransferMessage,
			Payload: EncodeTransfer(&Transfer{Position: membership.Position{At: given}, Payload: set.AppendTransfer(nil, &link)}),
		}, 1)
		if got := len(m.out); got != want {
			t.Errorf("given at %d: got %d steps, want %d", given, got, want)
		}
	}
}

// TestCaughtUpWithTransfers checks that an unstepped input keeps a new owner from being ready, and that a
// transfer waiting for another log does not.
func TestCaughtUpWithTransfers(t *testing.T) {
	for _, c := range []struct {
		name           string
		pending, given int
		want           bool
	}{{"a transfer", 1, 1, true}, {"a transfer and a transition", 2, 1, false}, {"a step", 1, 0, false}} {
		m := New(Config{Partitions: 2})
		m.log.read.seq = 9
		m.log.inFlight.push(&flight{before: logPos{seq: 4}, at: logPos{seq: 5}, pending: c.pending, transfers: c.given})
		if got := m.log.doneUpTo(9); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
