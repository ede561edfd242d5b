package bustest

import (
	"fmt"
	"math"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// everything returns a position after all data.
func everything() membership.Position {
	return membership.Position{At: membership.Never, Seq: math.MaxInt64}
}

func (t *tester) erase(p int, key membership.UserKey, before membership.Position) {
	t.Helper()
	e := partition.Erase{Key: key, Before: before}
	got := await(t, "the erasure", func(done func(partition.Erased)) { t.Bus.Erase(p, e, done) })
	if got.Key != key {
		t.Errorf("the answer is for key %q, want %q", got.Key, key)
	}
}

func erasesKey(t *tester) {
	packed, err := msgpack.Marshal(map[string]any{"anonymousId": "ada"})
	if err != nil {
		t.Fatal(err)
	}
	t.event(0, `{"userId":"ada","type":"track"}`)
	t.event(0, `{"userId":"bob","anonymousId":"ada"}`) // bob's
	t.Produce(0, partition.EventMessage, membership.MessagePack, packed)
	t.event(0, `{"anonymousId":"\u0061da"}`)
	t.Produce(0, partition.TraitsMessage, membership.JSON, []byte(`{"userId":"ada","traits":{}}`))
	t.event(0, `{"userId":"adam"}`)
	t.event(0, `{"broken lovelace@example.com`) // its owner is unknown
	ada := partition.RegisterKey{Audience: "vip", Key: "ada"}
	shadow := partition.RegisterKey{Audience: "vip", Key: "ada", Shadow: true}
	bob := partition.RegisterKey{Audience: "vip", Key: "bob"}
	first := t.mustPublish(ada, 0, 1, 100)
	t.mustPublish(ada, first, 2, 200)
	t.mustPublish(shadow, 0, 1, 100)
	t.mustPublish(bob, 0, 1, 100)
	t.save(0, "ada", snapshotData(1, 1), 0)
	t.save(0, "bob", snapshotData(1, 1), 0)

	for range 2 { // it is idempotent
		t.erase(0, "ada", everything())
		t.wantPayloads(t.read(0, partition.Read{Reading: 1}).wait(2), `{"userId":"bob","anonymousId":"ada"}`, `{"userId":"adam"}`)
		for _, r := range []partition.RegisterKey{ada, shadow} {
			if got := t.register(r); got.Sequence != 0 {
				t.Errorf("the erased register %+v holds %+v", r, got)
			}
		}
		if got := t.register(bob); got.N != 1 {
			t.Errorf("another key's register holds %+v", got)
		}
		if got := t.snapshot(0, "ada"); got.Data != nil || got.Revision != 0 {
			t.Errorf("the erased snapshot reads as %d bytes at revision %d", len(got.Data), got.Revision)
		}
		if heads, n := t.scan(0); n != 1 || heads["bob"].Key != "bob" {
			t.Errorf("a scan tells %v, want bob's alone", heads)
		}
	}
	t.mustPublish(ada, 0, 1, 300)
	if got := t.save(0, "ada", snapshotData(1, 1), 0); got.Outcome != partition.Stored {
		t.Errorf("saving the erased key again ended with outcome %d", got.Outcome)
	}
}

// erasesNumber checks the erasure of an id that was sent as a number.
func erasesNumber(t *tester) {
	packed, err := msgpack.Marshal(map[string]any{"userId": 4200})
	if err != nil {
		t.Fatal(err)
	}
	t.event(0, `{"userId":4200}`)
	t.event(0, `{"userId":4.2e3}`)
	t.Produce(0, partition.EventMessage, membership.MessagePack, packed)
	t.event(0, `{"userId":42,"n":4200}`)
	t.erase(0, "4200", everything())
	t.wantPayloads(t.read(0, partition.Read{Reading: 1}).wait(1), `{"userId":42,"n":4200}`)
}

// erasesBefore checks that data at or after the position stays.
func erasesBefore(t *tester) {
	for n := range 3 {
		t.event(0, fmt.Sprintf(`{"userId":"ada","n":%d}`, n))
	}
	all := t.read(0, partition.Read{Reading: 1}).wait(3)
	ada := partition.RegisterKey{Audience: "vip", Key: "ada"}
	bot := partition.RegisterKey{Audience: "bot", Key: "ada"}
	last := t.mustPublish(ada, t.mustPublish(ada, 0, 1, 100), 2, 200)
	t.mustPublish(bot, 0, 1, 100)
	t.save(0, "ada", snapshotData(1, 1), 0) // at 1-2
	for _, step := range []struct {
		before    membership.Position
		n         uint64
		bot, snap bool
	}{
		{membership.Position{At: 1, Seq: 2}, 2, true, true},
		{membership.Position{At: 200, Seq: all[1].Seq}, 2, false, false},
	} {
		t.erase(0, "ada", step.before)
		if got := t.register(ada); got.Sequence != last || got.N != step.n {
			t.Errorf("before %s: the register holds %+v", step.before, got)
		}
		if got := t.register(bot); got.Sequence > 0 != step.bot {
			t.Errorf("before %s: the other register holds %+v, want any %t", step.before, got, step.bot)
		}
		if got := t.snapshot(0, "ada"); got.Data != nil != step.snap {
			t.Errorf("before %s: the snapshot has %d bytes, want any %t", step.before, len(got.Data), step.snap)
		}
	}
	t.wantPayloads(t.read(0, partition.Read{Reading: 2}).wait(2), `{"userId":"ada","n":1}`, `{"userId":"ada","n":2}`)
}

// missingCursorIsReported checks that an erased cursor message is reported as not intact. The partition
// decides whether that is data loss.
func missingCursorIsReported(t *tester) {
	t.event(0, `{"userId":"bob"}`)
	t.event(0, `{"userId":"ada"}`)
	t.event(0, `{"userId":"bob","n":2}`)
	all := t.read(0, partition.Read{Reading: 1}).wait(3)
	t.erase(0, "ada", everything())
	rec := t.read(0, partition.Read{Reading: 2, After: cursorAt(&all[1])})
	if got := rec.first(); got.Intact || got.Last != all[2].Seq {
		t.Errorf("opened at an erased message with %+v, want not intact, last %d", got, all[2].Seq)
	}
	t.wantPayloads(rec.wait(1), `{"userId":"bob","n":2}`)
}

// erasureListIsStored checks that tombstones are read back in their partition, and that exactly the dropped
// messages of a range are deleted. A bus without erasure lists passes.
func erasureListIsStored(t *tester) {
	bus, ok := t.Bus.(partition.ErasureBus)
	if !ok {
		return
	}
	read := func(p int) partition.ErasuresRead {
		return await(t, "the erasure list", func(done func(partition.ErasuresRead)) { bus.ReadErasures(p, done) })
	}
	const old, recent = `{"userId":"ada","event":"E","timestamp":"2020-01-01T00:00:00Z"}`, `{"userId":"ada","event":"E"}`
	const other = `{"userId":"bob","event":"E","timestamp":"2020-01-01T00:00:00Z"}`
	for _, payload := range []string{old, old, other, recent} {
		t.event(0, payload)
	}
	t.Produce(0, partition.TraitsMessage, membership.JSON, []byte(`{"userId":"ada","traits":{}}`))
	t.event(0, old)
	all := t.read(0, partition.Read{Reading: 1}).wait(6)

	hash := partition.NewErasureList(read(0).Secrets, nil).Hashes("ada")[0]
	stored := []partition.Tombstone{{Hash: hash, Seq: all[1].Seq, Time: 1_700_000_000_000, LogTime: 1_700_000_000_000}}
	await(t, "the tombstones", func(done func(partition.TombstonesStored)) {
		bus.StoreTombstones(0, partition.StoreTombstones{Tombstones: stored}, done)
	})
	if got, apart := read(0).Tombstones, read(1).Tombstones; !slices.Equal(got, stored) || len(apart) > 0 {
		t.Errorf("got %v and %v in another partition, want %v and none", got, apart, stored)
	}
	await(t, "the deletion", func(done func(partition.DroppedDeleted)) {
		bus.DeleteDropped(0, partition.DeleteDropped{From: all[0].Seq, Below: all[5].Seq}, done)
	})
	t.wantPayloads(t.read(0, partition.Read{Reading: 2}).wait(4), old, other, recent, old)
}
