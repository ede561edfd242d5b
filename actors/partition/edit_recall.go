package partition

import (
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// What somebody did before signing in stands in the log of that id, and so does not reach
// the new conditions of the user by reading the user's. Whoever reads the id's log ahead of
// a change of rules finds it there, and recalls it: it goes into the user's log as a
// transfer of its own kind. There it is read for that change like all that was recorded, so
// whoever reads it finds the same, whatever was purged from the other log since.
//
// No log is given the change before all of them have been read and what was recalled is
// stored (see [AppendRules]). What comes later all the same, of somebody who signs in at that
// very moment, is given to the user's session, whose new conditions join it. But it goes no
// further there: what happened before the user was last renamed is lost.
//
// It comes after what the sign-in itself gave, so that no call that renames the user leads
// the two apart, and it may come twice: of an occurrence each key has but one. So it holds no
// totals; and nothing from before the reading, since the key may have been somebody else's then.

// recallMark stands in a recalled transfer's position where others have their log time.
const recallMark = -1

// Recalled tells for which change of rules a transfer was recalled, 0 for others.
func (t *Transfer) Recalled() (revision uint64) {
	if t.Position.At != recallMark {
		return 0
	}
	return t.Position.Seq
}

// RecallPosition is what stands in a transfer that was recalled for a change of rules, for
// the sessions of a span.
func RecallPosition(revision uint64, span int) membership.Position {
	return membership.Position{At: recallMark, Seq: revision, Order: span}
}

// recalledFor tells for which change of rules a message was recalled, 0 for others.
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

// recallWait are on their way into logs, for one change of rules.
type recallWait struct {
	left int
	f    *flight // the change in this log, which is not done before they are stored
}

func (bf *backfiller) onRecalled(in Recalled) {
	r := bf.current
	token, err := subject.Encode(string(in.To))
	if err != nil || r == nil || r.set.Revision() != in.Revision || bf.m.without(RuleRecall) {
		return
	}
	of := bf.recalls[in.Revision]
	if of == nil {
		of = &recallWait{}
		bf.recalls[in.Revision] = of
	}
	of.left++
	of.awaitedBy(r.f)
	bf.outgoing = append(bf.outgoing, pendingRecall{in.Seq, AppendTransfer{To: subject.Partition(token, bf.m.cfg.Partitions), Keep: bf.m.cfg.Keep, Transfer: Transfer{
		Sender: bf.m.cfg.Partition, Position: RecallPosition(in.Revision, in.Span), Payload: in.Payload,
	}}})
}

// pendingRecall is a transfer that was recalled, with the message from which it follows.
type pendingRecall struct {
	seq    uint64
	append AppendTransfer
}

// pumpRecalls appends what was recalled, none ahead of what the same log was given before.
func (bf *backfiller) pumpRecalls() {
	for len(bf.outgoing) > 0 && !bf.overtakes(&bf.outgoing[0]) {
		bf.m.emit(bf.outgoing[0].append)
		bf.outgoing = bf.outgoing[1:]
	}
}

// overtakes reports whether a message at or before that of a finding has given its log
// something that is not stored there, or still may.
func (bf *backfiller) overtakes(x *pendingRecall) bool {
	for f := bf.m.log.inFlight.first; f != nil && f.at.seq <= x.seq; f = f.next {
		if f.mayTransfer > 0 {
			return true
		}
	}
	s := bf.m.merger.outboxes[x.append.To]
	return s != nil && len(s.queue) > 0 && s.queue[0].f.at.seq <= x.seq
}

// awaitedBy has a change of rules wait for what is on its way.
func (r *recallWait) awaitedBy(f *flight) {
	if r != nil && r.f == nil && f != nil {
		r.f = f
		f.hold()
	}
}

func (bf *backfiller) onRecallStored(revision uint64) {
	of := bf.recalls[revision]
	if of == nil {
		return
	}
	if of.left--; of.left == 0 {
		delete(bf.recalls, revision)
		bf.m.log.release(of.f)
	}
}

// decodeRecorded reads what a transfer tells a replay under a rule set.
func decodeRecorded(set *rules.RuleSet, payload []byte) (*rules.Transfer, error) {
	t, err := DecodeTransfer(payload)
	if err != nil {
		return nil, err
	}
	return set.DecodeRecorded(t.Payload, t.Recalled(), t.Position.Order)
}
