package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// runUser executes a machine's effect on a user state, as the user actor does. It returns the response, or
// nil.
func (o *owner) runUser(e partition.Effect) partition.Input {
	switch e := e.(type) {
	case partition.Activate:
		return o.activate(e)
	case *partition.Deliver:
		return o.deliver(e)
	case partition.Capture:
		s := o.sessions[e.Key]
		at, seq := s.Applied()
		next, silent := s.Schedule(o.scratch)
		if next != s.Next() {
			o.w.faults["deadline omitted"]++
		}
		captured := partition.Captured{
			Key: e.Key, State: s.Encode(nil), AppliedAt: at, AppliedSeq: seq,
			Next: next, Silent: silent, Revision: s.Rules().Revision(),
		}
		if e.Memberships {
			captured.Memberships = s.Memberships()
		}
		return captured
	case partition.Passivate:
		delete(o.sessions, e.Key)
		return partition.Passivated(e)
	}
	panic(fmt.Sprintf("sim: %T is not for a session", e))
}

func (o *owner) activate(e partition.Activate) partition.Input {
	if o.sessions[e.Key] != nil {
		panic(fmt.Sprintf("sim: %s: the session %q is active already", o, e.Key))
	}
	if e.State == nil {
		o.sessions[e.Key] = session.New(e.Key, e.Rules, o.w.userConfig())
		return nil
	}
	loaded, err := session.DecodeUnaffected(e.Key, e.State, e.Rules, o.w.userConfig())
	if err == nil {
		o.sessions[e.Key] = loaded
		if loaded.Lags() {
			o.w.checkSkipped(o.p, e)
		}
	}
	return partition.Activated{Key: e.Key, Err: err}
}

// deliver steps a user state. It makes the step of a marked message panic by removing its event.
func (o *owner) deliver(e *partition.Deliver) partition.Input {
	s := o.sessions[e.Key]
	in := e.Input
	if panicInjected(in) {
		o.w.fault("panic in a step")
		in.Event = nil
	}
	heard, revision := s.LastRenewal(), s.Rules().Revision()
	out, err := s.Step(o.scratch, in)
	if out.Expired != 0 && o.w.expiresEarly(revision, out.Expired-heard) {
		o.w.faults["blank visitor expired"]++
	}
	answer := &partition.Stepped{Key: e.Key, Skipped: out.Skipped, Next: out.Next, Transitions: slices.Clone(out.Transitions), Transfers: out.Transfers, Left: out.Left, Erase: out.Erase}
	answer.Extent = s.Extent(&in)
	if err != nil {
		if !errors.As(err, &answer.Rejection) {
			panic(fmt.Sprintf("sim: step of %q: %v is not a rejection", e.Key, err))
		}
		answer.Next, answer.Transitions, answer.Transfers = s.Next(), nil, nil
		if (in.Event != nil || in.Kind != rules.EventInput) && answer.Rejection.Reason != membership.ReasonReservedKey {
			panic(fmt.Sprintf("sim: step of %q: %v", e.Key, err))
		}
	}
	o.w.noteStep(o.p, e.Key, in, out)
	if out.Skipped {
		o.w.faults["input replayed"]++
	}
	return answer
}

// replayed executes a machine's replay effects, as the partition actor does.
func (o *owner) replayed(e partition.Effect) {
	switch e := e.(type) {
	case partition.ReplayBegin:
		o.w.faults["log replayed"]++
		o.replay, o.ahead = session.NewReplay(e.Plan, e.Reach, o.w.userConfig()), o.machine.Status().Replay.Ahead
		o.dropped = false
		o.w.backfillsBegun[preparation{o.p, o.replay.Revision()}] = e
		o.w.noteBackfill(o)
	case partition.ReplayStep:
		in := e.Input
		o.w.replayedAt[replayedMessage{preparation{o.p, o.replay.Revision()}, in.Seq}] = in.At
		if panicInjected(in) {
			in.Event = nil
		}
		for _, given := range o.replay.Step(e.Key, in) {
			o.w.faults["past recalled"]++
			// Before the replay ends, as the partition actor does.
			o.step(partition.Recalled{Revision: o.replay.Revision(), Seq: e.Input.Seq, Span: given.Span, EncodedTransfer: given.EncodedTransfer})
		}
	case partition.ReplayChange:
		o.replay.Change(e.Revision, e.At, e.Seq)
	case partition.ReplaySkipped:
		o.w.faults["unrelated events skipped"]++
		o.replay.Skipped(e.Key, e.At, e.MessageIDs)
	case partition.ReplayPack:
		packed := partition.ReplayPacked{ID: e.ID}
		for _, key := range e.Keys {
			packed.Promising = append(packed.Promising, o.replay.Promising(key))
		}
		packed.States, packed.Found = o.replay.Pack(e.Keys)
		o.respond(packed)
	case partition.ReplayUnpack:
		o.w.faults["backfill exceeds its memory"]++
		if err := o.replay.Unpack(e.Key, e.State); err != nil {
			panic(fmt.Sprintf("sim: %v", err))
		}
	case partition.ReplayDrop:
		o.replay.Drop(e.Key)
		o.dropped = true
	case partition.ReplayEnd:
		if o.ahead {
			o.w.faults["log replayed ahead of a change"]++
		}
		o.respond(partition.Replayed{Backfill: o.replay.End(e.At, e.Seq)})
	}
}

// panicInjected reports whether an event's step must panic.
func panicInjected(in rules.Input) bool {
	return in.Kind == rules.EventInput && strings.HasPrefix(in.Event.MessageID, generate.PanicPrefix)
}
