package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// request is one effect in flight to the bus. If its owner is nil or gone, it is executed without a response.
type request struct {
	owner    *owner
	p        int
	effect   partition.Effect
	notYet   int             // it is delayed until this turn
	response partition.Input // set if it was already executed, and only the response is delayed
}

// fate is the outcome of a write.
type fate uint8

const (
	carriedOut fate = iota
	refused         // by the server, for a reason other than a conflict
	storedInDoubt
	lostInDoubt
	lateInDoubt // executed much later
)

// fate draws the outcome of a write. Faults are off while the world heals.
func (w *world) fate() fate {
	if w.healing || !w.chance(12) {
		return carriedOut
	}
	return []fate{refused, storedInDoubt, lostInDoubt, lateInDoubt}[w.source.IntN(4)]
}

// send executes a request, subject to its fate.
func (w *world) send(r request) {
	w.trace.request(w.turn, r)
	o := r.owner
	if o == nil || o.gone {
		if s, ok := r.effect.(partition.SaveBackfill); ok { // its owner may have died at any record
			s.Records = s.Records[:w.turn%(len(s.Records)+1)]
			r.effect = s
		}
		w.execute(r.p, r.effect, func(partition.Input) {})
		return
	}
	if r.response != nil {
		o.respond(r.response)
		return
	}
	o.local.onSending(r.effect)
	doubt := inDoubt(r.effect)
	if doubt == nil {
		o.viaCopy(r.effect, o.collect())
		w.duplicateTransfer(r)
		return
	}
	switch fate := w.fate(); fate {
	case carriedOut:
		o.viaCopy(r.effect, o.collect())
	case refused:
		if no := refusal(r.effect); no != nil {
			w.fault("write refused")
			o.respond(no)
			return
		}
		o.viaCopy(r.effect, o.collect())
	case storedInDoubt:
		w.fault("acknowledgement lost, stored")
		w.execute(r.p, r.effect, func(partition.Input) {})
		o.respond(doubt)
	case lostInDoubt:
		w.fault("acknowledgement lost, not stored")
		o.respond(doubt)
	case lateInDoubt:
		w.fault("write delayed")
		w.delayed = append(w.delayed, request{p: r.p, effect: r.effect, notYet: w.turn + w.source.IntN(2000)})
		o.respond(doubt)
	}
}

// turnOf returns the turn for which the bus may delay a request, and whose request it is.
func turnOf(e partition.Effect) (membership.UserKey, partition.Turn) {
	switch e := e.(type) {
	case partition.Publish:
		return e.Register.Key, e.Turn
	case partition.ReadRegister:
		return e.Register.Key, e.Turn
	}
	return "", partition.NoTurn
}

// awaitsTurn draws whether a request waits for its turn. Fewer of the live ones concern old records.
func (w *world) awaitsTurn(e partition.Effect) bool {
	switch _, turn := turnOf(e); {
	case turn == partition.LastTurn && w.chance(50):
		w.fault("transition deferred")
	case turn != partition.NoTurn && w.chance(10):
		w.fault("transition waits for its turn")
	default:
		return false
	}
	return true
}

// expedite shortens or ends the wait of a key's requests.
func (o *owner) expedite(e partition.Expedite) {
	for i := range o.requests {
		r := &o.requests[i]
		if key, turn := turnOf(r.effect); turn > e.Turn && key == e.Key {
			o.w.faults["transition expedited"]++
			left := max(0, r.notYet-o.w.turn)
			r.notYet = o.w.turn + left*int(e.Turn)/int(turn)
		}
	}
}

// collect returns a function that queues one request's responses for the owner, in order.
func (o *owner) collect() func(partition.Input) {
	at := -1
	return func(in partition.Input) {
		if at < 0 {
			at = len(o.responses)
			o.respond(in)
			return
		}
		o.responses[at] = append(o.responses[at], in)
	}
}

// inDoubt returns the response for an unknown outcome, or nil for a request that the bus retries until it
// succeeds.
func inDoubt(e partition.Effect) partition.Input {
	switch e := e.(type) {
	case partition.Publish:
		return partition.Published{Register: e.Register, Attempt: e.Attempt, Outcome: partition.Doubt}
	case partition.SaveSnapshot:
		return partition.SnapshotSaved{Key: e.Key, Outcome: partition.Doubt}
	case partition.SaveCheckpoint:
		return partition.CheckpointSaved{Outcome: partition.Doubt}
	case partition.AppendTick:
		return partition.TickAppended{Place: e.Place, Outcome: partition.Doubt}
	case partition.AppendRules:
		return partition.RulesAppended{Revision: e.Revision, Outcome: partition.Doubt}
	}
	return nil
}

// refusal returns the response for a refused write, or nil for a request that is never refused.
func refusal(e partition.Effect) partition.Input {
	switch e := e.(type) {
	case partition.Publish:
		return partition.Published{Register: e.Register, Attempt: e.Attempt, Outcome: partition.Refused}
	case partition.SaveSnapshot:
		return partition.SnapshotSaved{Key: e.Key, Outcome: partition.Refused}
	}
	return nil
}

// execute gives an effect to the bus.
func (w *world) execute(p int, e partition.Effect, done func(partition.Input)) {
	b := w.bus
	switch e := e.(type) {
	case partition.Publish:
		b.Publish(e, func(in partition.Published) { done(in) })
	case partition.ReadRegister:
		b.ReadRegister(e, func(in partition.RegisterRead) { done(in) })
	case partition.CheckTransition:
		b.CheckTransition(e, func(in partition.TransitionChecked) { done(in) })
	case partition.ReadSnapshot:
		b.ReadSnapshot(p, e, func(in partition.SnapshotRead) { done(in) })
	case partition.SaveSnapshot:
		b.SaveSnapshot(p, e, func(in partition.SnapshotSaved) { done(in) })
	case partition.ScanSnapshots:
		w.noteScan(p)
		b.ScanSnapshots(p, e, func(in partition.SnapshotsScanned) { done(in) })
	case partition.CompareRegisters:
		b.CompareRegisters(p, e, func(in partition.RegistersCompared) { done(in) })
	case partition.ReadCheckpoint:
		b.ReadCheckpoint(p, func(in partition.CheckpointRead) { done(in) })
	case partition.SaveCheckpoint:
		b.SaveCheckpoint(p, e, func(in partition.CheckpointSaved) { done(in) })
		w.overwritten(p)
	case partition.ReadRuleSet:
		b.ReadRuleSet(e, func(in partition.RuleSetRead) { done(in) })
	case partition.AppendTick:
		b.AppendTick(p, e, func(in partition.TickAppended) { done(in) })
	case partition.AppendTransfer:
		if w.turn%4 == 0 { // a bus may store only the start of a batch
			e.Following = e.Following[:len(e.Following)/2]
		}
		w.transfers += 1 + len(e.Following)
		b.AppendTransfer(e, func(in partition.TransferStored) { done(in) })
	case partition.AppendRules:
		w.changes++
		b.AppendRules(p, e, func(in partition.RulesAppended) { done(in) })
	case partition.ReadRange:
		b.ReadRange(p, e, func(in partition.RangeRead) { done(in) })
	case partition.ReadBackfill:
		w.readBackfill(p, e, done)
	case partition.SaveBackfill:
		b.SaveBackfill(p, e, func(in partition.BackfillResponse) { done(in) })
	case partition.EraseState:
		w.erase(p, e.Erase)
		b.EraseState(p, e, func(in partition.Erased) { done(in) })
	case partition.EraseLog:
		w.eraseLog(p, e, func(in partition.LogErased) { done(in) })
		if w.turn%2 == 0 {
			w.losePurges()
		}
	case partition.ReadErasures:
		b.ReadErasures(p, func(in partition.ErasuresRead) { done(in) })
	case partition.StoreTombstones:
		b.StoreTombstones(p, e, func(in partition.TombstonesStored) { done(in) })
	case partition.DeleteDropped:
		w.deleteDropped(p, e, func(in partition.DroppedDeleted) { done(in) })
	case partition.Reject:
		b.Reject(p, e, func(in partition.RejectStored) { done(in) })
	default:
		panic(fmt.Sprintf("sim: unknown effect %T", e))
	}
}
