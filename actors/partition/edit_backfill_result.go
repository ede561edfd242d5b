package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A finished backfill has some keys' results in memory, and the others' in its store. A user whose page is not
// in memory gets the change once that page is read. Their later inputs wait behind it, as they would in the
// mailbox of a slow actor, and nobody else waits.

// unpacker is the part of a [Replayed] result that turns a state from [ReplayPacked] into a key's backfill.
type unpacker interface {
	OfPacked(key membership.UserKey, state []byte) (*rules.Backfill, error)
}

// resultPage returns the page that holds a key's result, or nil if the store has none.
func (bf *backfiller) resultPage(r *backfill, key membership.UserKey) *storedPage {
	if r == nil || r.keys[key] != nil {
		return nil
	}
	if p, wanted := bf.locate(r, key); wanted {
		return p
	}
	return nil
}

// addResult completes the delivery of a rule change with its key's stored backfill. If a record must be read
// first, it returns false and calls retry afterwards.
func (bf *backfiller) addResult(r *backfill, d *Deliver, retry func()) bool {
	if r.store.awaitIndex(d.Key, retry) {
		return false
	}
	p := bf.resultPage(r, d.Key)
	if r.store.awaitPage(p, retry) {
		return false
	}
	if p != nil {
		d.Input.Backfill = bf.storedResult(r, p, d.Key)
	}
	return true
}

// storedResult returns a key's backfill from a page in memory.
func (bf *backfiller) storedResult(r *backfill, p *storedPage, key membership.UserKey) *rules.Backfill {
	state, found := p.find(key)
	if !found {
		return nil
	}
	b, err := r.result.(unpacker).OfPacked(key, state.data)
	if err != nil {
		bf.m.emit(Alarm{Kind: BackfillShort, Key: key, Seq: r.f.at.seq, Detail: err.Error()})
	}
	return b
}

// queuedEffect is an effect on a user's actor that waits for a record, or follows one that does.
type queuedEffect struct {
	effect   Effect
	backfill *backfill // of the effect's rule change; nil if there is none
}

// deliver emits an input for a user's actor, and adds a rule change's stored backfill.
func (ed *editor) deliver(e *entry, in rules.Input, f *flight) {
	var q queuedEffect
	if in.Kind == rules.RulesInput {
		for _, c := range ed.changes {
			if c.f == f && f.inFlight {
				q.backfill = c.stored
			}
		}
	}
	if q.backfill == nil && ed.queued[e] == nil {
		ed.m.emitDeliver(e, in)
		return
	}
	q.effect = &Deliver{Key: e.key, Input: in, Transient: !e.visitor}
	ed.enqueue(e, q)
}

// enqueue emits an effect on a user's actor after the earlier ones.
func (ed *editor) enqueue(e *entry, q queuedEffect) {
	ed.queued[e] = append(ed.queued[e], q)
	if len(ed.queued[e]) == 1 {
		ed.emitQueued(e)
	}
}

func (ed *editor) emitQueued(e *entry) {
	for queue := ed.queued[e]; len(queue) > 0; queue = queue[1:] {
		q := queue[0]
		if q.backfill != nil && !ed.m.backfiller.addResult(q.backfill, q.effect.(*Deliver), func() { ed.emitQueued(e) }) {
			ed.queued[e] = queue
			return
		}
		ed.m.emit(q.effect)
	}
	delete(ed.queued, e)
}

// queuePage gives a sweep the users of the next page that holds results, so that each page is read once.
func (sw *sweeper) queuePage(s *sweep) {
	r := s.change.stored
	for ; len(s.pages) > 0 && s.keys.Len() == 0 && !s.fetching; s.pages = s.pages[1:] {
		p := s.pages[0]
		if p.wanted == 0 {
			continue
		}
		if r.store.awaitPage(p, func() { s.fetching = false }) {
			s.fetching = true
			return
		}
		for state := range p.states() {
			if key := membership.UserKey(state.key); !state.dormant && sw.m.backfiller.resultPage(r, key) == p {
				s.keys.Push(string(key))
			}
		}
		s.paged -= p.wanted
	}
}
