package partition

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

func TestSecondErasureKeepsTheChangesAfterIt(t *testing.T) {
	t.Parallel()
	const key = "u"
	m := New(Config{Partitions: 1})
	m.editor.active = ruleSetOf(t, 1, "")
	m.ruleSets.byRevision[0], m.ruleSets.byRevision[1] = ruleSetOf(t, 0, ""), m.editor.active
	m.cache.addErasing(&erasure{key: key, phase: deleting})
	e := m.cache.entries[key]
	m.cache.hold(e, heldInput{isQuery: true})
	m.eraser.onErased(Erased{Key: key})

	m.eraser.resume(e, &erasure{key: key, at: logPos{seq: 5}})
	m.cache.deliver(key, rules.Input{Kind: rules.RulesInput, Seq: 6, Rules: m.editor.active}, &flight{})
	m.cache.onSnapshotRead(SnapshotRead{Key: key})
	if len(e.held) != 1 {
		t.Errorf("got %d held inputs, want the change", len(e.held))
	}
}

// A step gives a key a snapshot, whose subject would keep the erased id.
func TestErasedKeyRestartsOnlyForItsOwnInput(t *testing.T) {
	t.Parallel()
	const key = "u"
	const tick, edit, event = rules.TickInput, rules.RulesInput, rules.EventInput
	type kinds = []rules.InputKind
	for name, c := range map[string]struct {
		queried    bool
		held, want kinds
	}{
		"deadlines":                 {held: kinds{tick, tick}},
		"a deadline behind a query": {queried: true, held: kinds{tick}},
		"an event":                  {held: kinds{tick, event, tick}, want: kinds{event, tick}},
		"a rule change":             {queried: true, held: kinds{tick, edit, tick}},
		"a change and an event":     {held: kinds{edit, event}, want: kinds{edit, event}},
	} {
		m := New(Config{Partitions: 1})
		m.editor.active = ruleSetOf(t, 1, "")
		m.ruleSets.byRevision[0], m.ruleSets.byRevision[1] = ruleSetOf(t, 0, ""), m.editor.active
		m.cache.addErasing(&erasure{key: key, phase: deleting})
		if c.queried {
			m.cache.hold(m.cache.entries[key], heldInput{isQuery: true})
		}
		f := &flight{inFlight: true, pending: 1}
		for i, kind := range c.held {
			m.cache.deliver(key, rules.Input{Kind: kind, Seq: uint64(i + 1), Rules: m.editor.active}, f)
		}
		m.eraser.onErased(Erased{Key: key})
		m.cache.onSnapshotRead(SnapshotRead{Key: key})

		var got kinds
		answered := false
		for _, effect := range m.out {
			switch effect := effect.(type) {
			case *Deliver:
				got = append(got, effect.Input.Kind)
			case Inspect:
				answered = true
			}
		}
		if !slices.Equal(got, c.want) || answered != c.queried {
			t.Errorf("%s: got steps %v and a response: %t; want %v and %t", name, got, answered, c.want, c.queried)
		}
		if waiting := f.pending - 1; m.cache.held != 0 || waiting != len(c.want) {
			t.Errorf("%s: %d inputs are held, and %d keep their message in flight; want 0 and %d", name, m.cache.held, waiting, len(c.want))
		}
	}
}
