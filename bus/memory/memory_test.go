package memory_test

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/bustest"
	"github.com/usher-audiences/usher/bus/memory"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestConformance(t *testing.T) {
	bustest.Run(t, func(*testing.T) *bustest.Fixture {
		b := newBus()
		return fixture(b, func(use func(*memory.Bus)) { use(b) })
	})
}

func TestSharedConformance(t *testing.T) {
	bustest.Run(t, func(*testing.T) *bustest.Fixture {
		s := memory.Share(newBus())
		return fixture(s, s.Do)
	})
}

func newBus() *memory.Bus {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()
	return memory.New(bustest.Partitions, func() int64 { now += 1000; return now })
}

// fixture returns the fixture of a bus that do gives access to.
func fixture(bus partition.Bus, do func(func(*memory.Bus))) *bustest.Fixture {
	return &bustest.Fixture{
		Bus: bus,
		Produce: func(p int, kind partition.MessageKind, enc membership.Encoding, payload []byte) (seq uint64) {
			do(func(b *memory.Bus) { seq = b.Append(p, kind, enc, payload) })
			return seq
		},
		Purge:  func(p int, below uint64) { do(func(b *memory.Bus) { b.Purge(p, below) }) },
		Retain: func(p int, before int64) { do(func(b *memory.Bus) { b.Retain(p, before) }) },
		ForgetKeys: func(p int, silent audience.Millis) (n int) {
			do(func(b *memory.Bus) { n = b.ForgetKeys(p, silent) })
			return n
		},
		Rejected: func(p int) (n int) {
			do(func(b *memory.Bus) { n = len(b.Rejected(p)) })
			return n
		},
		Damage: func(p int, key membership.UserKey) { do(func(b *memory.Bus) { b.Damage(p, key) }) },
		Define: func(docs ...*audience.Definition) (revision uint64) {
			var defs []audience.Versioned
			for _, d := range docs {
				defs = append(defs, audience.Versioned{Definition: d, Version: 1})
			}
			do(func(b *memory.Bus) { revision = b.Define(defs) })
			return revision
		},
		Mark: func() func() {
			var restore func()
			do(func(b *memory.Bus) { restore = b.Mark() })
			return func() { do(func(*memory.Bus) { restore() }) }
		},
	}
}

// TestAnswersAreInOrder checks that callbacks run before their call returns, and that a message appended
// during a delivery follows it.
func TestAnswersAreInOrder(t *testing.T) {
	b := memory.New(1, func() int64 { return 1 })
	var seqs []uint64
	b.Append(0, partition.TickMessage, membership.JSON, []byte("{}"))
	b.Read(0, partition.Read{Reading: 1}, func(in partition.Input) {
		m, isMessage := in.(*partition.Message)
		if !isMessage {
			return
		}
		seqs = append(seqs, m.Seq)
		if m.Seq < 4 {
			b.Append(0, partition.TickMessage, membership.JSON, []byte("{}"))
			seqs = append(seqs, 100+m.Seq)
		}
	})
	want := []uint64{1, 101, 2, 102, 3, 103, 4}
	if len(seqs) != len(want) {
		t.Fatalf("got %v, want %v", seqs, want)
	}
	for i := range want {
		if seqs[i] != want[i] {
			t.Fatalf("got %v, want %v", seqs, want)
		}
	}
}
