package memory

import (
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// Transition is one stored transition.
type Transition struct {
	membership.Published
	Sequence uint64
	Time     int64 // Unix nanoseconds
}

func (t *Transition) storedAt() int64 { return t.Time / int64(time.Millisecond) }

// register describes the transition as the last of its membership record.
func (t *Transition) register() partition.Register {
	return partition.Register{
		Audience: t.Audience, Shadow: t.Shadow, Sequence: t.Sequence, N: t.N, Kind: t.Kind,
		Position: t.Position, Cause: t.Cause, Details: records.Pack(&t.Transition, t.storedAt()),
	}
}

func registerOf(t *membership.Transition) partition.RegisterKey {
	return partition.RegisterKey{Audience: t.Audience, Key: t.Key, Shadow: t.Shadow}
}

// last returns a membership record's last transition, or nil.
func (b *Bus) last(key partition.RegisterKey) *Transition {
	i, held := b.stored.registers[key]
	if !held {
		return nil
	}
	return &b.stored.transitions[i]
}

// index rebuilds the index of each membership record's last transition.
func (b *Bus) index() {
	b.stored.registers = make(map[partition.RegisterKey]int)
	for i := range b.stored.transitions {
		b.stored.registers[registerOf(&b.stored.transitions[i].Transition)] = i
	}
}

// Publish stores a transition by compare-and-set on its membership record's last sequence.
func (b *Bus) Publish(p partition.Publish, done func(partition.Published)) {
	response := partition.Published{Register: p.Register, Attempt: p.Attempt, Outcome: partition.Refused}
	var last uint64
	if t := b.last(p.Register); t != nil {
		last = t.Sequence
	}
	if last == p.Expected {
		b.stored.sequence++
		stored := Transition{Published: membership.Published{Transition: *p.Transition, N: p.N}, Sequence: b.stored.sequence, Time: b.now()}
		b.stored.registers[p.Register] = len(b.stored.transitions)
		b.stored.transitions = append(b.stored.transitions, stored)
		response.Outcome, response.Seq = partition.Stored, stored.Sequence
		response.At = stored.storedAt()
	}
	done(response)
}

// ReadRegister returns a membership record's last transition.
func (b *Bus) ReadRegister(r partition.ReadRegister, done func(partition.RegisterRead)) {
	response := partition.RegisterRead{Register: r.Register, Attempt: r.Attempt}
	response.Last = partition.Register{Audience: r.Register.Audience, Shadow: r.Register.Shadow}
	if t := b.last(r.Register); t != nil {
		response.Last = t.register()
	}
	done(response)
}

// CheckTransition reports whether the transition is still at its sequence.
func (b *Bus) CheckTransition(c partition.CheckTransition, done func(partition.TransitionChecked)) {
	i := slices.IndexFunc(b.stored.transitions, func(t Transition) bool { return t.Sequence == c.Transition.Sequence })
	intact := i >= 0 && registerOf(&b.stored.transitions[i].Transition) == c.Transition.Register &&
		b.stored.transitions[i].Position == c.Transition.Position
	done(partition.TransitionChecked{Intact: intact, Removed: i < 0 && c.Transition.Sequence <= b.stored.sequence})
}

// Transitions returns every stored transition, in order. The caller must not modify them.
func (b *Bus) Transitions() []Transition { return slices.Clip(b.stored.transitions) }

// CompareRegisters reports the keys of p whose snapshots and membership records disagree, in batches sorted
// by key.
func (b *Bus) CompareRegisters(p int, c partition.CompareRegisters, each func(partition.RegistersCompared)) {
	comparison := partition.NewComparison()
	for _, t := range b.stored.transitions {
		token, err := subject.Encode(string(t.Key))
		if err == nil && subject.Partition(token, len(b.stored.logs)) == p {
			key := registerOf(&t.Transition)
			last := b.last(key).register()
			if !c.Details {
				last.Details = ""
			}
			comparison.Message(key, last)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(b.stored.snapshots[p])) {
		comparison.Snapshot(key, b.stored.snapshots[p][key].data)
	}
	for batch := range slices.Chunk(comparison.Found(), scanBatch) {
		each(partition.RegistersCompared{Scan: c.Scan, Found: batch})
	}
	each(partition.RegistersCompared{Scan: c.Scan, Missing: comparison.Missing(), Done: true})
}
