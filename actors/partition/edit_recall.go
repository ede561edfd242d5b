package partition

import (
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A user's anonymous history is in the anonymous key's log, so a backfill of the user's log misses it. The
// owner that reads the anonymous key's log ahead of a change therefore copies that history into the user's
// log, as a recall transfer. Backfills read it there like any message, so every owner finds the same result,
// whatever the other log has purged since (rule 21).
//
// No log gets the change until all logs are read and their recalls stored (rule 23). A recall that still
// arrives later, from a merge at that very moment, is delivered to the user, whose new conditions merge it.
// It is not forwarded from there, so history from before the user's last rename is lost.
//
// A recall is stored after the merge's own history, so that a rename cannot send the two to different users.
// It may arrive twice, which is harmless for occurrences because a key keeps each only once. So it holds no
// totals. Nor does it hold anything from before the span, when the key may have belonged to another user.

// recallMark replaces the ingestion time in a recall's position.
const recallMark = -1

// Recalled returns the revision for whose backfill the transfer is a recall, or 0 if it is not one.
func (t *Transfer) Recalled() (revision uint64) {
	if t.Position.At != recallMark {
		return 0
	}
	return t.Position.Seq
}

// RecallPosition returns the position of a recall for one span of a revision's backfill.
func RecallPosition(revision uint64, span int) membership.Position {
	return membership.Position{At: recallMark, Seq: revision, Order: span}
}

// recalledFor is [Transfer.Recalled] for any log message.
func recalledFor(msg *Message) (revision uint64) {
	if msg.Kind != TransferMessage {
		return 0
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil {
		return 0
	}
	return t.Recalled()
}

// recallWait counts one revision's recalls that are not yet stored.
type recallWait struct {
	left int
	f    *flight // this log's rules message, which stays in flight until they are
}

func (bf *backfiller) onRecalled(in Recalled) {
	r := bf.current
	token, err := subject.Encode(string(in.To))
	if err != nil || r == nil || r.set.Revision() != in.Revision || bf.m.without(RuleRecall) {
		return
	}
	wait := bf.recalls[in.Revision]
	if wait == nil {
		wait = &recallWait{}
		bf.recalls[in.Revision] = wait
	}
	wait.left++
	wait.awaitedBy(r.f)
	bf.outgoing = append(bf.outgoing, pendingRecall{in.Seq, AppendTransfer{To: subject.Partition(token, bf.m.cfg.Partitions), Keep: bf.m.cfg.Keep, Transfer: Transfer{
		Sender: bf.m.cfg.Partition, Position: RecallPosition(in.Revision, in.Span), Payload: in.Payload,
	}}})
}

// pendingRecall is a recall to append, with the sequence of the message that caused it.
type pendingRecall struct {
	seq    uint64
	append AppendTransfer
}

// pumpRecalls appends recalls in order, each after the earlier transfers to the same log.
func (bf *backfiller) pumpRecalls() {
	for len(bf.outgoing) > 0 && !bf.overtakes(&bf.outgoing[0]) {
		bf.m.emit(bf.outgoing[0].append)
		bf.outgoing = bf.outgoing[1:]
	}
}

// dropSkipped cancels the backfill of a revision that the logs skip in favour of next (rule 27), with its unsent
// recalls. It reports whether any is still being appended: it must precede next, so that no user receives it.
func (bf *backfiller) dropSkipped(next uint64) (appending bool) {
	bf.cancel()
	active := bf.m.editor.active.Revision()
	skipped := func(revision uint64) bool { return active < revision && revision < next }
	bf.outgoing = slices.DeleteFunc(bf.outgoing, func(x pendingRecall) bool {
		revision := x.append.Transfer.Recalled()
		if skipped(revision) {
			bf.onRecallStored(revision)
		}
		return skipped(revision)
	})
	for revision := range bf.recalls { // a disjunction; the order does not matter
		appending = appending || skipped(revision)
	}
	return appending
}

// overtakes reports whether a message up to the recall's own has an unstored transfer to the same log, or may
// still cause one.
func (bf *backfiller) overtakes(x *pendingRecall) bool {
	for f := bf.m.log.inFlight.first; f != nil && f.at.seq <= x.seq; f = f.next {
		if f.mayTransfer > 0 {
			return true
		}
	}
	s := bf.m.merger.outboxes[x.append.To]
	return s != nil && len(s.queue) > 0 && s.queue[0].f.at.seq <= x.seq
}

// awaitedBy holds a rules message in flight until the recalls are stored.
func (r *recallWait) awaitedBy(f *flight) {
	if r != nil && r.f == nil && f != nil {
		r.f = f
		f.hold()
	}
}

func (bf *backfiller) onRecallStored(revision uint64) {
	wait := bf.recalls[revision]
	if wait == nil {
		return
	}
	wait.left--
	if wait.left == 0 {
		delete(bf.recalls, revision)
		bf.m.log.release(wait.f)
	}
}

// decodeRecorded decodes a transfer for a backfill under a rule set.
func decodeRecorded(set *rules.RuleSet, payload []byte) (*rules.Transfer, error) {
	t, err := DecodeTransfer(payload)
	if err != nil {
		return nil, err
	}
	return set.DecodeRecorded(t.Payload, t.Recalled(), t.Position.Order)
}
