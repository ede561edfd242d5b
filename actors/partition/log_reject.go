package partition

import (
	"errors"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// rejection is a rejected message that is being stored.
type rejection struct {
	f *flight
	e *entry // the user whose step rejected it; nil if it was never delivered
}

// rejectInvalid rejects an invalid event or trait update, unless it is an erased key's. If it is only too large and
// withdraws a consent, its user's step rejects the rest.
func (lr *logReader) rejectInvalid(f *flight, err error) {
	active := lr.m.editor.active
	tr := f.message.Oversized(active)
	withdrawsConsent := tr != nil && active.Withdrawals(tr) != nil
	if withdrawsConsent && lr.m.routed(tr.Key) == nil {
		lr.deliverTraits(f, tr)
		return
	}
	if lr.m.eraser.list.Drops(&f.message) {
		lr.m.eraser.discard(f)
		return
	}
	lr.reject(f, err)
}

// rejectStepped rejects all or part of a message that a user has stepped. The user is not saved until the
// rejection is stored (rule 4), because a replay would skip the message and lose the rejection.
func (lr *logReader) rejectStepped(e *entry, f *flight, r *membership.Rejection) {
	lr.reject(f, r)
	lr.rejects[f.at.seq] = rejection{f: f, e: e}
	lr.m.publisher.expectAck(e)
}

// reject stores the flight's message as rejected, and holds the flight until then.
func (lr *logReader) reject(f *flight, err error) {
	var r *membership.Rejection
	if !errors.As(err, &r) {
		r = &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: err.Error()}
	}
	if _, again := lr.rejects[f.at.seq]; again {
		return
	}
	f.hold()
	lr.rejects[f.at.seq] = rejection{f: f}
	lr.m.emit(Reject{
		Seq: f.at.seq, Kind: f.message.Kind, Payload: f.message.Payload,
		Reason: r.Reason, Detail: r.Detail,
	})
}

// onRejectStored releases the message, and the user's save, that waited for a rejection.
func (lr *logReader) onRejectStored(in RejectStored) {
	r := lr.rejects[in.Seq]
	delete(lr.rejects, in.Seq)
	if r.e != nil {
		lr.m.publisher.ack(r.e)
		lr.m.cache.proceed(r.e)
	}
	lr.release(r.f)
}

// Oversized is [rules.RuleSet.DecodeOversized] for a message whose withdrawals may count. It returns nil for any other.
func (m *Message) Oversized(set *rules.RuleSet) *rules.TraitUpdate {
	fromProducer := m.Kind == EventMessage || m.Kind == TraitsMessage
	if m.WholeOnly || !fromProducer {
		return nil
	}
	kind := rules.EventInput
	if m.Kind == TraitsMessage {
		kind = rules.TraitsInput
	}
	return set.DecodeOversized(kind, m.Payload, m.Encoding, m.PublishID)
}
