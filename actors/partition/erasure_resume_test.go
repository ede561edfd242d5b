package partition

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

// TestResumedErasureKeepsLaterBackfill resumes an erasure during a backfill. The backfill loses the key's
// events before the erasure, and keeps those after it.
func TestResumedErasureKeepsLaterBackfill(t *testing.T) {
	const key = "u"
	set := ruleSetOf(t, 1, "{event: E, within: 7d}")
	place := logPos{seq: 5, logTime: 5000}
	for name, resume := range map[string]func(*Machine){
		"another owner's erasure": func(m *Machine) { m.cache.entry(key) },
		"an old snapshot is back": func(m *Machine) {
			clear(m.eraser.inherited)
			m.checkpoints.stored = Checkpoint{Seq: place.seq, LogTime: place.logTime}
			m.eraser.unlessErased(m.cache.entry(key), &Snapshot{AppliedAt: 3000, AppliedSeq: 3})
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := New(Config{Partitions: 1})
			m.editor.active, m.eraser.list = set, NewErasureList([][]byte{[]byte("secret")}, nil)
			m.backfiller.current = m.backfiller.newBackfill(rules.NewReplay(ruleSetOf(t, 0, ""), set), set, rules.Reach{Until: 9000})
			event := func(seq uint64, at int64) {
				m.log.read = logPos{seq: seq, logTime: at}
				m.backfiller.replayMessage(&Message{Seq: seq, Time: at * 1e6, Kind: EventMessage, Payload: []byte(`{"type":"track","event":"E","userId":"u"}`)}, 1)
			}
			event(3, 3000)
			m.eraser.onRecord(&ErasureRecord{Erase: []RecordedErasure{{m.eraser.list.hash(key), Place{m.life + 1, 1}}}}, &flight{at: place})
			event(7, 7000)
			resume(m)
			if m.eraser.byKey[key] == nil {
				t.Fatal("the erasure was not resumed")
			}
			var got []uint64
			for _, e := range m.out {
				switch e := e.(type) {
				case ReplayStep:
					got = append(got, e.Input.Seq)
				case ReplayDrop:
					got = nil
				}
			}
			if want := []uint64{7}; !slices.Equal(got, want) {
				t.Errorf("got messages %v in the backfill, want %v", got, want)
			}
		})
	}
}

// TestInheritedErasureKeepsLaterRules meets a key after a rule change that followed another
// owner's erasure of it. The key restarts under the changed rules.
func TestInheritedErasureKeepsLaterRules(t *testing.T) {
	const key = "u"
	set, err := rules.Compile(2, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := New(Config{Partitions: 1})
	m.eraser.list = NewErasureList([][]byte{[]byte("secret")}, nil)
	record := &ErasureRecord{Erase: []RecordedErasure{{m.eraser.list.hash(key), Place{m.life + 1, 1}}}}
	m.eraser.onRecord(record, &flight{at: logPos{seq: 5, logTime: 5000, revision: 1}})
	m.editor.active, m.ruleSets.byRevision[2] = set, set
	m.cache.deliver(key, rules.Input{Kind: rules.EventInput, At: 7000, Seq: 7}, &flight{})
	m.cache.entries[key].phase = erasing
	m.eraser.onErased(Erased{Key: key})
	m.out = nil
	m.cache.onSnapshotRead(SnapshotRead{Key: key})
	if !slices.ContainsFunc(m.out, func(e Effect) bool { a, ok := e.(Activate); return ok && a.Rules == set }) {
		t.Errorf("got %+v, want an activation under revision 2", m.out)
	}
}

// TestInheritedErasureFollowsDeferredChange reads another owner's erasure of an idle user whose rule change is
// deferred. The change must be stepped first: held behind the erasure, it would block the checkpoint that the
// erasure needs.
func TestInheritedErasureFollowsDeferredChange(t *testing.T) {
	const key = "u"
	m := New(Config{Partitions: 1})
	m.eraser.list = NewErasureList([][]byte{[]byte("secret")}, nil)
	e := &entry{key: key, phase: active, behind: []*change{{revision: 2, at: logPos{seq: 3, logTime: 3000}, f: &flight{}}}}
	m.cache.entries[key] = e
	m.cache.listOf(e).push(e)
	record := &ErasureRecord{Erase: []RecordedErasure{{m.eraser.list.hash(key), Place{m.life + 1, 1}}}}
	m.eraser.onRecord(record, &flight{at: logPos{seq: 5, logTime: 5000, revision: 2}})
	m.sweeper.catchUp(e)
	if e.erasure == nil || len(e.held) > 0 || len(e.delivered) != 1 {
		t.Errorf("erasure %v, %d inputs held and %d delivered; want an erasure and the change delivered", e.erasure, len(e.held), len(e.delivered))
	}
}

// TestReconciliationSkipsErasedKey reaches a listed key after its erasure has finished. A tick from before the
// erasure would accept a snapshot that a crash brought back, and any tick would store the erased id again.
func TestReconciliationSkipsErasedKey(t *testing.T) {
	const key = "u"
	at := func(seq uint64) logPos { return logPos{seq: seq, logTime: 5000} }
	const compared, marker, read = 4, 6, 9
	for _, c := range []struct {
		name     string
		erasure  uint64
		wantTick bool
	}{
		{"before the comparison, which may have seen later data", compared, true},
		{"between the comparison and the marker", marker - 1, false},
		{"at the marker", marker, false},
		{"after the marker", marker + 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := New(Config{Partitions: 1})
			m.editor.active, m.eraser.list = ruleSetOf(t, 0, ""), NewErasureList([][]byte{[]byte("secret")}, nil)
			r := &reconciliation{scan: 1}
			m.reconciler.current, m.log.read = r, at(compared)
			m.reconciler.onRegistersCompared(RegistersCompared{Scan: 1, Found: []Disagreement{{Key: key}}, Done: true})
			m.eraser.list.add(Tombstone{Hash: m.eraser.list.hash(key), Seq: c.erasure, LogTime: 5000, Request: Place{Life: 1, Number: 1}})
			r.f, m.log.read = &flight{at: at(marker)}, at(read)
			m.reconciler.startUser(r, &r.found[0])
			if got := m.cache.entries[key] != nil; got != c.wantTick {
				t.Errorf("erasure at %d: got a tick: %t, want %t", c.erasure, got, c.wantTick)
			}
		})
	}
}
