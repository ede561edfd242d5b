package bustest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// readRange reads a range to its end in batches. It also returns the log's first sequence and the number of
// batches.
func (t *tester) readRange(p int, r partition.ReadRange) (got []partition.Message, first uint64, batches int) {
	t.Helper()
	for {
		r.Range++
		in := await(t, "the range", func(done func(partition.RangeRead)) { t.Bus.ReadRange(p, r, done) })
		batches++
		if in.Range != r.Range {
			t.Fatalf("the answer is to range %d, want %d", in.Range, r.Range)
		}
		got = append(got, in.Messages...)
		if in.Done {
			return got, in.First, batches
		}
		if len(in.Messages) == 0 {
			t.Fatal("a batch that is not the last is empty")
		}
		r.After = in.Messages[len(in.Messages)-1].Seq
	}
}

func rangeIsRead(t *tester) {
	t.event(0, "0")
	t.Produce(0, partition.TraitsMessage, membership.MessagePack, []byte{0x80})
	var want []string
	for n := range 5000 { // more than any batch holds
		want = append(want, fmt.Sprint(n))
		t.event(0, want[n])
	}
	last := t.event(0, "the end")
	t.event(0, "beyond it")
	t.event(1, "elsewhere")
	all := t.read(0, partition.Read{Reading: 1}).wait(5004)

	got, first, batches := t.readRange(0, partition.ReadRange{After: 2, Below: last})
	t.wantPayloads(got, want...)
	if first != 1 || batches < 2 {
		t.Errorf("the log begins at %d, in %d batches; want 1, in several", first, batches)
	}
	for i, m := range got {
		if m.Seq != all[i+2].Seq || m.Time != all[i+2].Time || m.Kind != all[i+2].Kind {
			t.Fatalf("message %d is %s %d at %d, want %s %d at %d", i, m.Kind, m.Seq, m.Time, all[i+2].Kind, all[i+2].Seq, all[i+2].Time)
		}
	}
	got, _, _ = t.readRange(0, partition.ReadRange{Below: 3})
	t.wantPayloads(got, "0", "\x80")
	if got[1].Kind != partition.TraitsMessage || got[1].Encoding != membership.MessagePack {
		t.Errorf("the second message is a %s in encoding %d", got[1].Kind, got[1].Encoding)
	}
	got, _, _ = t.readRange(0, partition.ReadRange{After: last - 1, Below: last})
	if len(got) != 0 {
		t.Errorf("an empty range has %d messages", len(got))
	}
}

// rangeOfLargeMessages checks that batches are also bounded in bytes, and that no message is lost.
func rangeOfLargeMessages(t *tester) {
	large := strings.Repeat("x", 30<<10)
	for range 600 {
		t.event(0, large)
	}
	last := t.event(0, "the end")
	got, _, batches := t.readRange(0, partition.ReadRange{Below: last})
	if len(got) != 600 || batches < 2 {
		t.Errorf("got %d messages in %d batches, want 600 in several", len(got), batches)
	}
}

func rangeOfPurgedLog(t *tester) {
	t.fill(0, 5)
	t.Purge(0, 3)
	got, first, _ := t.readRange(0, partition.ReadRange{Below: 5})
	t.wantPayloads(got, "2", "3")
	if first != 3 {
		t.Errorf("the log begins at %d, want 3", first)
	}
}

// rangeBeginsByTime checks that a range includes every message stored after its start time.
func rangeBeginsByTime(t *tester) {
	all := t.fill(0, 3000)
	last := t.event(0, "the end")
	for _, i := range []int{0, 1, 1500, 2999} {
		since := all[i].Time/1_000_000 - 1
		got, _, _ := t.readRange(0, partition.ReadRange{Since: since, Below: last})
		later := slices.IndexFunc(all, func(m partition.Message) bool { return m.Time/1_000_000 > since })
		if begins := 3000 - len(got); begins > later {
			t.Errorf("since %d the range begins with message %d, and message %d is later", since, begins, later)
		}
	}
}

// pendingRulesKeepTheLog checks that messages which a rule change may replay are not purged, however old,
// until the checkpoint has passed that change.
func pendingRulesKeepTheLog(t *tester) {
	const hour = 3_600_000
	first := t.event(0, "0")
	t.event(0, "1")
	revision := t.Define(definition("vip"))
	appended := func(keep audience.Millis) uint64 {
		t.appendRules(0, partition.AppendRules{Revision: revision, Keep: keep})
		all, _, _ := t.readRange(0, partition.ReadRange{Below: t.event(0, "after it")})
		change := all[len(all)-1]
		if got := partition.DecodeReach(change.Payload, change.Time/1_000_000).Keep; change.Kind != partition.RulesMessage || got != keep {
			t.Fatalf("the last message is a %s that keeps %s, want the revision, %s", change.Kind, got, keep)
		}
		return change.Seq
	}
	forEver := appended(0)
	within := appended(hour)
	all := t.read(0, partition.Read{Reading: 1}).wait(int(within) + 1)
	checkpoint := func(m *partition.Message) {
		c := partition.Checkpoint{Seq: m.Seq, Time: m.Time, LogTime: m.Time / 1_000_000, Revision: 0}
		t.saveCheckpoint(0, c, partition.Stored)
	}
	tomorrow := all[within-1].Time + 24*hour*1_000_000
	begins := func() uint64 {
		t.Retain(0, tomorrow)
		_, first, _ := t.readRange(0, partition.ReadRange{Below: within})
		return first
	}
	checkpoint(&all[1])
	if got := begins(); got != first {
		t.Errorf("with a revision to come that may read all of it, the log begins at %d, want %d", got, first)
	}
	checkpoint(&all[forEver-1])
	if got := begins(); got != first {
		t.Errorf("with a revision to come that may read an hour of it, the log begins at %d, want %d", got, first)
	}
	checkpoint(&all[within-1])
	if got := begins(); got != within {
		t.Errorf("once both are done the log begins at %d, want %d", got, within)
	}
}
