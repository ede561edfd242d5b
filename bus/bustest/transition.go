package bustest

import (
	"reflect"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

func register(key membership.UserKey) partition.RegisterKey {
	return partition.RegisterKey{Audience: "vip", Key: key}
}

func transition(r partition.RegisterKey, kind membership.TransitionKind, at int64) *membership.Transition {
	return &membership.Transition{
		Kind: kind, Audience: r.Audience, Shadow: r.Shadow, Key: r.Key, UserID: string(r.Key), Version: 1,
		Position: membership.Position{At: at, Seq: 9, Order: 1}, Cause: membership.CauseEvent, ExpiresAt: membership.Never,
		Because: []membership.Reason{{Condition: "event Pricing Viewed", Observed: 3, Needs: ">= 3", True: true}},
	}
}

// publish publishes transition number n: an entry if n is odd, else an exit.
func (t *tester) publish(r partition.RegisterKey, expected, n uint64, at int64) partition.Published {
	t.Helper()
	kind := membership.Entered
	if n%2 == 0 {
		kind = membership.Exited
	}
	p := partition.Publish{Register: r, Attempt: n, Expected: expected, N: n, Transition: transition(r, kind, at)}
	got := await(t, "the transition", func(done func(partition.Published)) { t.Bus.Publish(p, done) })
	if got.Register != r || got.Attempt != n {
		t.Fatalf("the answer is for %+v, attempt %d; want %+v, %d", got.Register, got.Attempt, r, n)
	}
	return got
}

// mustPublish is publish for a transition that must be stored.
func (t *tester) mustPublish(r partition.RegisterKey, expected, n uint64, at int64) uint64 {
	t.Helper()
	got := t.publish(r, expected, n, at)
	if got.Outcome != partition.Stored || got.Seq <= expected {
		t.Fatalf("published with outcome %d at sequence %d, want stored after %d", got.Outcome, got.Seq, expected)
	}
	return got.Seq
}

func (t *tester) register(r partition.RegisterKey) partition.Register {
	t.Helper()
	got := await(t, "the register", func(done func(partition.RegisterRead)) {
		t.Bus.ReadRegister(partition.ReadRegister{Register: r, Attempt: 3}, done)
	})
	if got.Register != r || got.Attempt != 3 {
		t.Fatalf("the answer is for %+v, attempt %d", got.Register, got.Attempt)
	}
	return got.Last
}

func registerIsCompareAndSet(t *tester) {
	keys := register("ada@example.org")
	first := t.mustPublish(keys, 0, 1, 100)
	if got := t.publish(keys, 0, 1, 101); got.Outcome != partition.Refused {
		t.Errorf("a second first transition ended with outcome %d, want refused", got.Outcome)
	}
	second := t.mustPublish(keys, first, 2, 200)
	if got := t.publish(keys, first, 2, 201); got.Outcome != partition.Refused {
		t.Errorf("a transition after the one before the last ended with outcome %d, want refused", got.Outcome)
	}
	if got := t.publish(keys, second+100, 3, 300); got.Outcome != partition.Refused {
		t.Errorf("a transition after one that does not exist ended with outcome %d, want refused", got.Outcome)
	}
	if got := t.register(keys); got.Sequence != second || got.N != 2 {
		t.Errorf("the register holds n %d at %d, want 2 at %d", got.N, got.Sequence, second)
	}
}

func registersAreApart(t *tester) {
	keys := register("ada@example.org")
	shadow := keys
	shadow.Shadow = true
	audience := keys
	audience.Audience = "vip-2"
	key := keys
	key.Key = "ada@example.org."
	for i, r := range []partition.RegisterKey{keys, shadow, audience, key} {
		t.mustPublish(r, 0, 1, int64(100+i))
	}
	for i, r := range []partition.RegisterKey{keys, shadow, audience, key} {
		if got := t.register(r); got.Position.At != int64(100+i) || got.Audience != r.Audience || got.Shadow != r.Shadow {
			t.Errorf("register %+v holds %+v, want what was published at %d", r, got, 100+i)
		}
	}
}

func registerReturnsLast(t *tester) {
	keys := register("ada@example.org")
	if got, want := t.register(keys), (partition.Register{Audience: keys.Audience}); got != want {
		t.Errorf("a new register holds %+v, want %+v", got, want)
	}
	seq := t.mustPublish(keys, 0, 1, 100)
	want := partition.Register{
		Audience: keys.Audience, Sequence: seq, N: 1, Kind: membership.Entered, Cause: membership.CauseEvent,
		Position: membership.Position{At: 100, Seq: 9, Order: 1},
	}
	got := t.register(keys)
	got.Details = "" // they are optional
	if got != want {
		t.Errorf("the register holds %+v, want %+v", got, want)
	}
}

func (t *tester) check(seq uint64, r partition.RegisterKey, at int64) partition.TransitionChecked {
	c := partition.CheckTransition{Transition: partition.StoredTransition{
		Sequence: seq, Register: r, Position: membership.Position{At: at, Seq: 9, Order: 1},
	}}
	return await(t, "the check", func(done func(partition.TransitionChecked)) { t.Bus.CheckTransition(c, done) })
}

func transitionIsChecked(t *tester) {
	keys := register("ada@example.org")
	other := register("bob")
	seq := t.mustPublish(keys, 0, 1, 100)
	t.mustPublish(other, 0, 1, 100)
	if !t.check(seq, keys, 100).Intact {
		t.Error("a stored transition is not intact")
	}
	for name, got := range map[string]bool{
		"at a sequence beyond the end": t.check(seq+10, keys, 100).Intact,
		"at another's sequence":        t.check(seq+1, keys, 100).Intact,
		"with another position":        t.check(seq, keys, 101).Intact,
	} {
		if got {
			t.Errorf("a transition %s is intact", name)
		}
	}
}

// removedIsNotLost checks that a deleted transition is distinguished from a lost one, even if it was the
// stream's last message.
func removedIsNotLost(t *tester) {
	keys := register("ada@example.org")
	bob := register("bob")
	first := t.mustPublish(bob, 0, 1, 100)
	last := t.mustPublish(keys, 0, 1, 100)
	t.erase(0, keys.Key, everything())
	for name, c := range map[string]struct {
		got, want partition.TransitionChecked
	}{
		"a removed transition":       {t.check(last, keys, 100), partition.TransitionChecked{Removed: true}},
		"one beyond the end":         {t.check(last+1, keys, 100), partition.TransitionChecked{}},
		"one where another's stands": {t.check(first, keys, 100), partition.TransitionChecked{}},
		"one that is there":          {t.check(first, bob, 100), partition.TransitionChecked{Intact: true}},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, c.got, c.want)
		}
	}
}

func transitionsLostTheirTail(t *tester) {
	keys := register("ada@example.org")
	first := t.mustPublish(keys, 0, 1, 100)
	restore := t.Mark()
	second := t.mustPublish(keys, first, 2, 200)
	restore()
	if t.check(second, keys, 200).Intact {
		t.Error("a lost transition is intact")
	}
	if got := t.register(keys); got.Sequence != first {
		t.Errorf("the register's last is at %d, want %d", got.Sequence, first)
	}
	other := register("bob")
	if got := t.mustPublish(other, 0, 1, 200); got != second {
		t.Fatalf("the next transition got sequence %d, want %d again", got, second)
	}
	if t.check(second, keys, 200).Intact {
		t.Error("a lost transition is intact when another stands in its place")
	}
	if !t.check(first, keys, 100).Intact {
		t.Error("a kept transition is not intact")
	}
}

// registersAreCompared has one key whose snapshot agrees with its membership records, and three where they
// disagree.
func registersAreCompared(t *tester) {
	var keys []membership.UserKey // of one partition
	for _, key := range []membership.UserKey{"a.1", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"} {
		if token, err := subject.Encode(string(key)); err == nil && subject.Partition(token, Partitions) == 1 {
			keys = append(keys, key)
		}
	}
	if len(keys) < 4 {
		t.Fatalf("only %q are in partition 1", keys)
	}
	member := func(key membership.UserKey, registers ...partition.Register) {
		t.save(1, key, partition.EncodeSnapshot(&partition.Snapshot{Registers: registers, State: []byte("state")}), 0)
	}
	entered := partition.Register{Audience: "vip", N: 1, Kind: membership.Entered}
	agreed, unstored, unheld, unknown := keys[0], keys[1], keys[2], keys[3]
	entered.Sequence = t.mustPublish(register(agreed), 0, 1, 100)
	member(agreed, entered)
	member(unstored, entered)
	t.mustPublish(register(unheld), 0, 1, 100)
	member(unheld)
	t.mustPublish(register(unknown), 0, 1, 100)

	want := map[membership.UserKey][]partition.RegisterKey{
		unstored: nil, unheld: {register(unheld)}, unknown: {register(unknown)},
	}
	if got := t.compared(1); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func (t *tester) compared(p int) map[membership.UserKey][]partition.RegisterKey {
	t.Helper()
	isLast := func(in partition.RegistersCompared) bool { return in.Done }
	batches := awaitBatches(t, "the comparison", isLast, func(each func(partition.RegistersCompared)) {
		t.Bus.CompareRegisters(p, partition.CompareRegisters{Scan: 7}, each)
	})
	found := make(map[membership.UserKey][]partition.RegisterKey)
	for _, in := range batches {
		if in.Scan != 7 {
			t.Errorf("the answer is for scan %d", in.Scan)
		}
		for _, d := range in.Found {
			found[d.Key] = d.Registers
		}
	}
	return found
}
