package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// turnsMax bounds a run. One that does not settle fails.
const turnsMax = 400_000

// transfersMax exceeds the transfers of any run in which none cycles forever.
const transfersMax = 5_000

// run performs actions in random order until the run has enough messages and faults.
func (w *world) run() {
	for w.produced < messagesMin || w.faultCount() < faultsMin {
		w.turn++
		if w.cfg.Upgrade != UpgradeNever && w.evaluation == 0 && w.produced >= messagesMin/2 {
			if w.failed = w.upgrade(); w.failed != nil {
				return
			}
		}
		w.finalizeIfDue()
		w.loadIfDue()
		if w.cfg.Pages && w.chance(10) {
			w.query()
		}
		if w.turn == w.stopAt {
			w.stop()
		}
		switch n := w.source.IntN(1000); {
		case n < 25:
			w.produce()
		case n < 60:
			w.passTime()
		case n < 62:
			w.injectFault()
			w.lose()
		case n < 75:
			w.assignOwner()
		case n < 80:
			w.requestCheckpoint()
			w.purgeIdleKeys()
		case n < 200:
			w.sendDelayed()
		default:
			w.serve()
		}
		if w.turn > turnsMax || w.transfers > transfersMax {
			return
		}
	}
}

func (w *world) faultCount() int {
	n := 0
	for _, count := range w.faults {
		n += count
	}
	return n
}

// produce publishes a message, or publishes one again whose acknowledgement
// was lost.
func (w *world) produce() {
	if w.cfg.Addresses && w.chance(4) {
		w.writeToAddress()
	}
	var m generate.Message
	if n := len(w.retries); n > 0 && w.chance(40) {
		m = take(&w.retries, w.source.IntN(n))
	} else {
		m = w.next()
		w.produced++
		w.handOverOrder()
		if m.Fault != "" {
			w.faults["message: "+m.Fault]++
		}
	}
	p := partitionOf(m.Key)
	if w.chance(1) {
		p = (p + 1) % partitions
		w.faults["message: misrouted"]++
	}
	if w.chance(6) {
		w.fault("producer retries")
		w.retries = append(w.retries, m)
		if w.chance(50) {
			return
		}
	}
	kind := partition.EventMessage
	if m.Kind == subject.KindTraits {
		kind = partition.TraitsMessage
	}
	seq := w.bus.Append(p, kind, m.Encoding, m.Payload)
	w.keyAt[logPlace{p, seq}] = membership.UserKey(m.Key)
	w.noteMarker(p, &m)
	w.trace.line(w.turn, "p%d %d %s %s %q", p, seq, membership.FormatTime((w.now+w.server)/millisecond), kind, m.Payload)
}

// passTime advances the clock, often to the owners' next timer.
func (w *world) passTime() {
	before, next := w.now, membership.Never
	for _, o := range w.owners {
		if o.armed != membership.Never {
			next = min(next, o.armed*millisecond-o.node.offset)
		}
	}
	switch {
	case w.cfg.SignIns && w.chance(90) && w.changing(): // a rule change does not take long
		w.now += int64(w.source.IntN(1000)) * millisecond
	case next != membership.Never && next > w.now && next < w.now+3_600_000*millisecond && w.chance(50):
		w.now = next
	case w.chance(40):
		w.now += int64(w.source.IntN(3000)) * millisecond / 10
	default:
		w.now += w.source.Gap() * millisecond
	}
	if w.changeOverdue() {
		w.now = min(w.now, before+200*millisecond)
	}
	w.now += int64(w.source.IntN(1000))
	w.trace.line(w.turn, "it is %s", membership.FormatTime(w.milli()))
}

// assignOwner draws a partition, and starts an owner if it has none.
func (w *world) assignOwner() {
	p := w.source.IntN(partitions)
	if len(w.ownersOf(p)) == 0 {
		w.startOwner(w.unfrozenNode(), p)
	}
}

// unfrozenNode draws a node that is not frozen.
func (w *world) unfrozenNode() *node {
	n := w.nodes[w.source.IntN(nodes)]
	for w.frozen(n) {
		n = w.nodes[(n.id+1)%nodes]
	}
	return n
}

func (w *world) frozen(n *node) bool { return !w.healing && n.frozen > w.turn }

func (w *world) ownersOf(p int) []*owner {
	var out []*owner
	for _, o := range w.owners {
		if o.p == p {
			out = append(out, o)
		}
	}
	return out
}

func (w *world) requestCheckpoint() {
	if len(w.owners) == 0 {
		return
	}
	if o := w.owners[w.source.IntN(len(w.owners))]; !w.frozen(o.node) {
		o.step(partition.Clock{Now: w.clock(o.node)})
		o.step(partition.CheckpointDue{})
	}
}

// sendDelayed executes a request that is delayed, or whose owner is gone.
func (w *world) sendDelayed() {
	if len(w.delayed) == 0 {
		return
	}
	i := w.source.IntN(len(w.delayed))
	if w.delayed[i].notYet > w.turn && !w.healing {
		return
	}
	w.send(take(&w.delayed, i))
}

// serve lets one owner perform one action, and reports whether it had any.
func (w *world) serve() bool {
	if len(w.owners) == 0 {
		return false
	}
	o := w.owners[w.source.IntN(len(w.owners))]
	for range 4 {
		if o.move(w.source.IntN(5)) {
			return true
		}
	}
	return false
}

// move performs one action of a kind, and reports whether there was one.
func (o *owner) move(kind int) bool {
	w := o.w
	if kind == 0 {
		return o.sendOne()
	}
	if w.frozen(o.node) {
		return false
	}
	switch kind {
	case 1:
		return o.deliverResponse()
	case 2:
		if len(o.inbox) == 0 {
			return false
		}
		in := o.inbox[0]
		o.inbox = o.inbox[1:]
		o.step(in)
	case 3:
		if len(o.mailed) == 0 {
			return false
		}
		o.work(w.source.IntN(len(o.mailed)))
	default:
		return o.wake()
	}
	return true
}

// sendOne sends one request to the bus, or delays it.
func (o *owner) sendOne() bool {
	if len(o.requests) == 0 {
		return false
	}
	i := o.w.source.IntN(len(o.requests))
	if r := &o.requests[i]; !o.w.healing {
		if r.notYet > o.w.turn {
			return false
		}
		if _, load := r.effect.(partition.ReadSnapshot); load && r.notYet == 0 && o.w.chance(5) {
			o.w.fault("slow load")
			r.notYet = o.w.turn + o.w.source.IntN(1500)
			if r.notYet%2 == 0 { // the response is delayed, so it misses saves in the meantime
				o.viaCopy(r.effect, func(in partition.Input) { r.response = in })
			}
			return true
		}
		if _, search := r.effect.(partition.EraseLog); search && r.notYet == 0 && o.w.chance(50) {
			o.w.fault("slow search for erased messages")
			r.notYet = o.w.turn + o.w.source.IntN(6000)
			return true
		}
		if r.notYet == 0 && o.w.awaitsTurn(r.effect) {
			r.notYet = o.w.turn + o.w.source.IntN(1500)
			return true
		}
		if r.notYet == 0 && o.w.delaysTransfer(r.effect) {
			o.w.fault("transfer delayed")
			r.notYet = o.w.turn + o.w.source.IntN(8000)
			o.eraseOwnerInFlight()
			return true
		}
	}
	o.w.send(take(&o.requests, i))
	return true
}

// delaysTransfer draws whether a transfer is delayed, in every fourth run with merges. Rule changes and later
// calls may then overtake it. Copies are delayed in every run, but less often.
func (w *world) delaysTransfer(e partition.Effect) bool {
	t, gives := e.(partition.AppendTransfer)
	if gives && w.entities != nil && headOf(t.Transfer.Payload).Kind == rules.CopyTransfer {
		return w.chance(10)
	}
	return gives && t.Transfer.Recalled() == 0 && w.cfg.SignIns && w.cfg.Seed%4 == 1 && w.chance(50)
}

func (o *owner) deliverResponse() bool {
	if len(o.responses) == 0 {
		return false
	}
	i := o.w.source.IntN(len(o.responses))
	in := o.responses[i][0]
	if o.responses[i] = o.responses[i][1:]; len(o.responses[i]) == 0 {
		take(&o.responses, i)
	}
	o.step(in)
	return true
}

// wake fires the machine's timer if it is due.
func (o *owner) wake() bool {
	now := o.w.clock(o.node)
	if o.armed > now {
		return false
	}
	o.armed = membership.Never
	o.step(partition.Clock{Now: now})
	return true
}
