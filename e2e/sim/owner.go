package sim

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// owner is one partition machine on one node, with its queued inputs and pending requests.
type owner struct {
	w       *world
	node    *node
	p       int
	number  int
	machine *partition.Machine
	scratch *rules.Evaluator
	local   localCopy

	inbox      []partition.Input   // of the log, in order
	responses  [][]partition.Input // one ordered queue per request
	requests   []request           // in flight to the bus
	sessions   map[membership.UserKey]*session.Session
	mail       map[membership.UserKey][]partition.Effect
	mailed     []membership.UserKey // the keys with mail
	replay     *session.Replay
	ahead      bool            // the replay prepares a rule change that is not logged yet
	dropped    bool            // the replay has dropped an erased key
	saves      [2]backfillSave // the last two
	armed      int64
	reader     partition.Reader
	unwatch    func()
	caughtUp   bool
	gone       bool
	checkedAt  int                      // turn of the last checkpoint asked for
	erasing    map[partition.Erase]bool // erasures that it has requested, or named in a checkpoint
	rebuilding map[membership.UserKey]bool
	toErase    []membership.UserKey // keys that it was asked to erase

	predecessors int // the partition's owners that had ended when it began
}

// startOwner starts a machine for p on a node.
func (w *world) startOwner(n *node, p int) *owner {
	cfg := partition.Config{
		Partition: p, Partitions: partitions, Without: w.cfg.Without,
		SessionsMax: 2 + w.source.IntN(8), UndoneMax: 8 + w.source.IntN(60),
		SavesMax: 1 + w.source.IntN(6), LoadsMax: 1 + w.source.IntN(6), LeaveMax: 1 + w.source.IntN(4),
		ReplaysMax: 1 + w.source.IntN(replaysMax), Keep: logRetention, Reconcile: w.chance(40), Evaluation: w.evaluation,
		RoundTime:  audience.Millis(w.source.IntN(2) * w.source.IntN(5000)),
		RoundWorth: w.turn / 2 % 2 * 5, RoundWait: 30_000,
		RestAfter: audience.Millis(w.turn % 2 * 1000), RestMin: 1, RescanAfter: audience.Millis(w.turn % 3 * 1000),
		ErasureList: true, StoreBackfills: true, NoActivity: w.userConfig().NoActivity, Forget: w.userConfig().Forget,
		Unaffected: w.unaffected(), StagedErasure: true, Defer: true,
	}
	if w.turn%5 > 1 {
		trackMembers(&cfg)
	}
	o := &owner{
		w: w, node: n, p: p, number: len(w.owners), machine: partition.New(cfg), scratch: rules.NewEvaluator(),
		sessions: make(map[membership.UserKey]*session.Session), mail: make(map[membership.UserKey][]partition.Effect),
		armed: membership.Never, checkedAt: w.turn, erasing: make(map[partition.Erase]bool), rebuilding: make(map[membership.UserKey]bool),
	}
	o.predecessors = len(w.ended[p])
	for _, other := range w.owners {
		o.number = max(o.number, other.number+1)
	}
	w.owners = append(w.owners, o)
	w.trace.line(w.turn, "node %d begins %s", n.id, o)
	o.step(partition.Start{Now: w.clock(n)})
	o.unwatch = w.bus.Watch(func(in partition.RevisionAvailable) { o.respond(in) })
	return o
}

// trackMembers lets a machine list the members of each audience.
func trackMembers(cfg *partition.Config) {
	members := make(map[membership.AudienceKey][]membership.UserKey)
	cfg.Members = func(audience membership.AudienceKey) []membership.UserKey { return members[audience] }
	cfg.Moved = func(m partition.Move) {
		members[m.Audience] = slices.DeleteFunc(members[m.Audience], func(key membership.UserKey) bool { return key == m.Key })
		if m.Member {
			members[m.Audience] = append(members[m.Audience], m.Key)
		}
	}
}

func (o *owner) String() string { return fmt.Sprintf("p%d/%d", o.p, o.number) }

// end removes the owner. Its requests in flight may still reach the bus.
func (o *owner) end() {
	o.gone = true
	if o.reader != nil {
		o.reader.Stop()
	}
	o.unwatch()
	for _, r := range o.requests {
		if o.w.chance(50) {
			o.w.delayed = append(o.w.delayed, r)
		}
	}
	o.w.owners = without(o.w.owners, o)
	o.w.ended[o.p] = append(o.w.ended[o.p], o)
}

// respond queues responses of the bus.
func (o *owner) respond(ins ...partition.Input) {
	if !o.gone {
		o.responses = append(o.responses, ins)
	}
}

// step gives the machine one input and executes its effects.
func (o *owner) step(in partition.Input) {
	o.w.trace.input(o, in)
	if response, ok := in.(partition.BackfillResponse); ok && response.ID == o.saves[1].pending {
		o.saves[1].pending = 0
	}
	before, set := o.machine.Status(), o.machine.Rules()
	// Effects are valid only until the next Step, which may come before all are executed.
	effects := append([]partition.Effect(nil), o.machine.Step(in)...)
	if before.Sweeps == 0 {
		o.w.countUnscanned(set, o.machine.Rules(), effects)
	}
	for i, e := range effects {
		if d, ok := e.(*partition.Deliver); ok {
			kept := *d
			effects[i] = &kept
		}
	}
	for _, e := range effects {
		if t, gives := e.(partition.AppendTransfer); gives && t.Transfer.Recalled() == 0 && o.machine.Status().Replay.Revision > 0 {
			o.w.faults["signed in amid a change of rules"]++
		}
		if a, ok := e.(partition.Activate); ok && a.State != nil && o.machine.Status().Packed < before.Packed {
			o.w.faults["session unpacked"]++
		}
		o.w.trace.effect(o, e)
		o.execute(e)
	}
}

func (o *owner) execute(e partition.Effect) {
	switch e := e.(type) {
	case partition.Activate:
		o.rebuilt(e.Key)
		o.post(e.Key, e)
	case *partition.Deliver:
		o.post(e.Key, e)
	case partition.Capture:
		o.post(e.Key, e)
	case partition.Passivate:
		o.post(e.Key, e)
	case partition.Arm:
		o.armed = e.At
	case partition.Pause:
		o.w.faults["reading paused"]++
		o.reader.Pause()
	case partition.Resume:
		o.reader.Resume()
	case partition.Read:
		if o.reader != nil {
			o.w.faults["served messages skipped"]++
			o.reader.Stop()
		}
		o.reader = o.w.bus.Read(o.p, e, o.read)
	case partition.Caught:
		o.caughtUp = true
	case partition.Alarm:
		o.w.alarm(o, e)
	case partition.Drained:
		o.end()
	case partition.Superseded:
		o.w.fault("superseded")
		o.end()
	case partition.Rest:
		o.respond(partition.Rested{})
	case partition.ReplayBegin, partition.ReplayStep, partition.ReplayChange, partition.ReplaySkipped, partition.ReplayDrop, partition.ReplayEnd,
		partition.ReplayPack, partition.ReplayUnpack:
		o.replayed(e)
	case partition.Expedite:
		o.expedite(e)
	case partition.Dropped: // the stored results are checked instead
	case partition.LossNoticed: // every owner reconciles when the world heals
	case partition.Reconciled:
		if !e.Unavailable {
			w := o.w
			w.faults["registers compared"]++
		}
	case partition.Inspect, partition.Forgotten:
		o.countResponse(e)
	case partition.SaveCheckpoint:
		for _, x := range e.Checkpoint.Erasing {
			o.erasing[x] = true
		}
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	case partition.ReadRange:
		o.w.checkLiveWait(o, e)
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	case partition.SaveBackfill:
		o.saves = [2]backfillSave{o.saves[1], {e.Revision, o.machine.Status().Seq, e.ID}}
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	case partition.AppendRules:
		o.w.notePrepared(o, e)
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	case partition.EraseState:
		o.erasing[e.Erase] = true
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	default:
		o.requests = append(o.requests, request{owner: o, p: o.p, effect: e})
	}
}

// read queues an input from the log's reader.
func (o *owner) read(in partition.Input) {
	if m, ok := in.(*partition.Message); ok { // valid until this returns
		kept := *m
		in = &kept
	}
	o.inbox = append(o.inbox, in)
}

// post queues an effect for a user.
func (o *owner) post(key membership.UserKey, e partition.Effect) {
	if len(o.mail[key]) == 0 {
		o.mailed = append(o.mailed, key)
	}
	o.mail[key] = append(o.mail[key], e)
}

// work lets one user process the first effect in their mail.
func (o *owner) work(i int) {
	key := o.mailed[i]
	e := o.mail[key][0]
	if o.mail[key] = o.mail[key][1:]; len(o.mail[key]) == 0 {
		delete(o.mail, key)
		take(&o.mailed, i)
	}
	if in := o.runUser(e); in != nil {
		o.step(in)
	}
}
