package partition

import (
	"fmt"
	"math"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// merger carries identity merges between partitions.
//
// A user and their anonymous key usually belong to different partitions, and no step may read another
// partition. So they exchange transfers, which are messages in the recipient's log. The user's step
// sends a link to the anonymous key, whose step sends back its history. Package rules decides the
// contents; each transfer travels like this:
//
//  1. A step returns it, and enqueue puts it in the outbox of the recipient's partition. Its identity
//     is this partition and the position of the message that caused it, so a replay sends the same.
//  2. pump appends an outbox's transfers in position order, one batch at a time (rule 15), after the
//     revisions that the sender had (rule 22).
//  3. Until onStored, the causing message stays in flight and the sender's snapshot is not written
//     (rule 16). After a crash, the next owner therefore sends the transfer again.
//  4. In the recipient's partition, receive drops a transfer at or before the last position accepted
//     from its sender (rule 14), and delivers any other like an event. Checkpoints hold those positions.
type merger struct {
	m *Machine

	outboxes map[int]*outbox // by recipient partition
	waiting  []int           // sorted: the partitions whose outbox has transfers, and no batch under way
	unstored int             // transfers in all outboxes
	stuck    int             // outboxes that are stuck
}

// outgoing is a transfer that is not yet stored, with the user and message that caused it.
type outgoing struct {
	transfer Transfer
	revision uint64
	e        *entry
	captures uint32 // e.captures at the time of the step
	f        *flight
}

// outbox holds the transfers to one partition, in position order.
type outbox struct {
	queue     []outgoing
	appending int // the length of the batch that is being appended
	rounds    int // checkpoint intervals since that append began
}

// The bounds of a batch of transfers. It exceeds batchBytesMax only if it has a single transfer.
const (
	batchMax      = 128
	batchBytesMax = 256 << 10
)

// enqueue queues the transfers of one step. A rebuild's transfers are skipped, because the original steps
// sent them.
func (mg *merger) enqueue(e *entry, f *flight, ts []rules.EncodedTransfer) {
	if e.phase == rebuilding {
		return
	}
	for i := range ts {
		token, err := subject.Encode(string(ts[i].To))
		if err != nil {
			continue // an invalid key has no log
		}
		to := subject.Partition(token, mg.m.cfg.Partitions)
		s := mg.outboxes[to]
		if s == nil {
			s = &outbox{}
			mg.outboxes[to] = s
		}
		out := outgoing{
			transfer: Transfer{Sender: mg.m.cfg.Partition, Position: membership.Position{At: f.at.logTime, Seq: f.at.seq, Order: i}, Payload: ts[i].Payload},
			revision: f.at.revision, e: e, captures: e.captures, f: f,
		}
		at := len(s.queue)
		for at > s.appending && out.transfer.Position.Compare(s.queue[at-1].transfer.Position) < 0 {
			at--
		}
		s.queue = slices.Insert(s.queue, at, out)
		if len(s.queue) == 1 {
			mg.markWaiting(to)
		}
		f.hold()
		f.transfers++
		mg.unstored++
		if !mg.m.without(RuleStoredFirst) {
			e.transfers++
		}
	}
}

func (mg *merger) markWaiting(to int) {
	at, _ := slices.BinarySearch(mg.waiting, to)
	mg.waiting = slices.Insert(mg.waiting, at, to)
}

// pump appends each outbox's next batch, once the previous one is stored (rule 15). No transfer waits for a
// batch to fill: batches form from the transfers that are queued during an append.
func (mg *merger) pump() {
	if len(mg.waiting) == 0 {
		return
	}
	stepped := mg.m.log.steppedUpTo()
	if mg.m.without(RuleInOrder) {
		stepped = math.MaxUint64
	}
	left := mg.waiting[:0]
	for _, to := range mg.waiting {
		s := mg.outboxes[to]
		s.appending = s.batchLen(stepped)
		if s.appending == 0 {
			left = append(left, to)
			continue
		}
		batch := AppendTransfer{To: to, Transfer: s.queue[0].transfer, Revision: s.queue[0].revision, Keep: mg.m.cfg.Keep}
		batch.Following = slices.Grow(batch.Following, s.appending-1)
		for i := 1; i < s.appending; i++ {
			batch.Following = append(batch.Following, s.queue[i].transfer)
		}
		if mg.m.without(RuleRulesFirst) {
			batch.Revision = 0
		}
		mg.m.emit(batch)
	}
	mg.waiting = left
}

// batchLen returns the length of the next batch. Its transfers have one revision, and no message before theirs
// can still cause another.
func (s *outbox) batchLen(stepped uint64) (n int) {
	for size := 0; n < min(len(s.queue), batchMax); n++ {
		out := &s.queue[n]
		size += len(out.transfer.Payload)
		startsNextBatch := n > 0 && (size > batchBytesMax || out.revision != s.queue[0].revision)
		if out.f.at.seq > stepped || startsNextBatch {
			break
		}
	}
	return n
}

func (mg *merger) onStored(in TransferStored) {
	if in.Position.At == recallMark {
		mg.m.backfiller.onRecallStored(in.Position.Seq)
		return
	}
	s := mg.outboxes[in.To]
	if s == nil || s.appending == 0 || s.queue[0].transfer.Position != in.Position {
		return
	}
	if s.stuck() {
		mg.stuck--
	}
	stored := s.queue[:min(1+in.Following, s.appending)]
	s.queue = s.queue[len(stored):]
	s.appending = 0
	s.rounds = 0
	if len(s.queue) > 0 {
		mg.markWaiting(in.To)
	}
	for i := range stored {
		mg.finish(&stored[i])
	}
	clear(stored)
}

// finish ends the waits for a transfer that is stored.
func (mg *merger) finish(out *outgoing) {
	mg.unstored--
	out.f.transfers--
	if !mg.m.without(RuleStoredFirst) {
		out.e.transfers--
		if out.captures != out.e.captures {
			out.e.capturedTransfers--
		}
	}
	mg.m.log.release(out.f)
	mg.m.cache.proceed(out.e)
}

// receive delivers a transfer from the log to its recipient, unless it is a duplicate (rule 14) or the
// recipient was erased (rule 19).
func (mg *merger) receive(f *flight) {
	t, err := DecodeTransfer(f.message.Payload)
	if err != nil {
		mg.m.log.reject(f, err)
		return
	}
	erased := !mg.m.without(RuleNobody) && mg.m.eraser.list.Drops(&f.message)
	if erased {
		mg.m.eraser.discard(f)
	}
	switch {
	case t.Recalled() > mg.m.editor.active.Revision():
		return // that revision's backfill will read it
	case t.Position.At == recallMark: // a recall or an erasure, which may repeat
	case mg.m.log.read.accepted.has(t) && !mg.m.without(RuleTakenOnce):
		return
	default:
		mg.m.log.setAccepted(f, t)
	}
	given, err := t.decode(mg.m.editor.active)
	if err == nil {
		err = mg.m.routed(given.To)
	}
	if err != nil {
		mg.m.log.reject(f, err)
		return
	}
	mg.m.log.indexUnder(&f.message, given.To)
	if erased || mg.m.eraser.followsErasedLink(given, f.at.logTime) {
		return
	}
	unclaimed := given.Sender.Key() != "" && given.Ingested > 0 && len(given.Counted) == 0 // a clerk or a stranger
	if given.Kind == rules.CopyTransfer && !unclaimed {
		mg.m.eraser.unblock(given.To, given.Event.Name, f)
	}
	mg.m.cache.deliver(given.To, rules.Input{Kind: rules.TransferInput, At: f.at.logTime, Seq: f.at.seq, Partition: mg.m.cfg.Partition, Transfer: given}, f)
}

// mayTransfer reports whether stepping an input of this kind can cause a transfer.
func mayTransfer(kind rules.InputKind) bool {
	return kind == rules.EventInput || kind == rules.TraitsInput || kind == rules.TransferInput
}

// stuckRounds is the number of checkpoint intervals that an append may take before it raises an alarm.
const stuckRounds = 3

func (s *outbox) stuck() bool { return s != nil && s.rounds >= stuckRounds }

// noteStuck raises an alarm for each log that accepts no transfers. A waiting transfer blocks its user's save
// and the checkpoint, and too many pause reading.
func (mg *merger) noteStuck() {
	for to := range mg.m.cfg.Partitions {
		s := mg.outboxes[to]
		if s == nil || s.appending == 0 {
			continue
		}
		s.rounds++
		if s.rounds == stuckRounds {
			mg.stuck++
			mg.m.emit(Alarm{Kind: TransfersStuck, Seq: s.queue[0].f.at.seq,
				Detail: fmt.Sprintf("the log of partition %d rejects transfers: %d are waiting and block this partition's checkpoint", to, len(s.queue))})
		}
	}
}
