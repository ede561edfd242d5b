package memory

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// logStream is one partition's log. Sequences count from 1 and may have gaps
// where messages were erased or purged.
type logStream struct {
	messages []partition.Message
	last     uint64
}

// erase removes the messages of a key before a sequence.
func (l *logStream) erase(key membership.UserKey, before uint64) {
	l.messages = slices.DeleteFunc(slices.Clone(l.messages), func(m partition.Message) bool {
		return m.Seq < before && belongs(&m, key)
	})
}

// belongs reports whether a message is the key's, or has no readable key.
func belongs(m *partition.Message, key membership.UserKey) bool {
	if m.Kind == partition.TransferMessage {
		return partition.GivenTo(m.Payload) == key
	}
	if m.Kind != partition.EventMessage && m.Kind != partition.TraitsMessage {
		return false
	}
	owner, err := rules.KeyOf(m.Payload, m.Encoding)
	return err != nil || owner == key
}

// first is the sequence of the first message, or of the next if there is
// none.
func (l *logStream) first() uint64 {
	if len(l.messages) == 0 {
		return l.last + 1
	}
	return l.messages[0].Seq
}

// holds reports whether the message at the cursor is unchanged.
func (l *logStream) holds(c partition.Cursor) bool {
	i := l.after(c.Seq)
	return i > 0 && l.messages[i-1].Seq == c.Seq && l.messages[i-1].Time == c.Time
}

// after is the index of the first message after a sequence.
func (l *logStream) after(seq uint64) int {
	return sort.Search(len(l.messages), func(i int) bool { return l.messages[i].Seq > seq })
}

// afterTime is the index of the first message stored after an instant.
func (l *logStream) afterTime(t int64) int {
	i := slices.IndexFunc(l.messages, func(m partition.Message) bool { return m.Time > t })
	if i < 0 {
		return len(l.messages)
	}
	return i
}

// Append stores a message in p's log and delivers it to the readers.
func (b *Bus) Append(p int, kind partition.MessageKind, enc membership.Encoding, payload []byte) uint64 {
	l := &b.stored.logs[p]
	l.last++
	l.messages = append(l.messages, partition.Message{
		Seq: l.last, Time: b.now(), Kind: kind, Encoding: enc, Payload: slices.Clone(payload),
	})
	last := l.last
	for _, r := range slices.Clone(b.readers) {
		if r.p == p {
			r.deliverAll()
		}
	}
	return last
}

// rangeBatch is the number of messages per batch of a range.
const rangeBatch = 16

// ReadRange returns a batch of p's log.
func (b *Bus) ReadRange(p int, r partition.ReadRange, done func(partition.RangeRead)) {
	l := &b.stored.logs[p]
	from := l.after(r.After)
	if r.After == 0 {
		from = l.afterTime((r.Since+1)*1_000_000 - 1)
	}
	in := partition.RangeRead{Range: r.Range, First: l.first(), Done: true}
	for _, m := range l.messages[from:max(from, l.after(r.Below-1))] {
		if len(in.Messages) == rangeBatch {
			in.Done = false
			break
		}
		in.Messages = append(in.Messages, m)
	}
	done(in)
}

// AppendTick appends a tick.
func (b *Bus) AppendTick(p int, t partition.AppendTick, done func(partition.TickAppended)) {
	b.Append(p, partition.TickMessage, membership.JSON, partition.EncodeTick(t))
	done(partition.TickAppended{Place: t.Place, Outcome: partition.Stored})
}

// AppendTransfer appends a batch of transfers, after the revisions that their sender has.
func (b *Bus) AppendTransfer(t partition.AppendTransfer, done func(partition.TransferStored)) {
	for last := b.revisionOf(t.To); last < t.Revision; last = b.successor(last) {
		next := b.successor(last)
		b.AppendRules(t.To, partition.AppendRules{Revision: next, Skips: next - last - 1, Keep: t.Keep}, func(partition.RulesAppended) {})
	}
	b.Append(t.To, partition.TransferMessage, membership.MessagePack, partition.EncodeTransfer(&t.Transfer))
	for i := range t.Following {
		b.Append(t.To, partition.TransferMessage, membership.MessagePack, partition.EncodeTransfer(&t.Following[i]))
	}
	done(partition.TransferStored{To: t.To, Position: t.Transfer.Position, Following: len(t.Following)})
}

// waitingRevision is a revision that waits for the owners of the other partitions.
type waitingRevision struct {
	p     int
	rules partition.AppendRules
	done  func(partition.RulesAppended)
}

// appendTogether appends the revisions that all partitions have requested or already have.
func (b *Bus) appendTogether() {
	least := uint64(math.MaxUint64)
	for p := range b.stored.logs {
		least = min(least, max(b.stored.prepared[p], b.revisionOf(p)))
	}
	var left []waitingRevision
	waiting := b.waiting
	b.waiting = nil
	for _, a := range waiting {
		if a.rules.Revision > least {
			left = append(left, a)
			continue
		}
		a.rules.Together = false
		b.AppendRules(a.p, a.rules, a.done)
	}
	b.waiting = append(left, b.waiting...)
}

// revisionOf returns the newest revision in a partition's log or checkpoint.
func (b *Bus) revisionOf(p int) (last uint64) {
	if c := b.stored.checkpoints[p]; c != nil {
		last = c.Revision
	}
	for _, m := range b.stored.logs[p].messages {
		if m.Kind == partition.RulesMessage {
			revision, _ := partition.DecodeRules(m.Payload)
			last = max(last, revision)
		}
	}
	return last
}

// PendingSince returns when the oldest revision that some log still lacks was stored, in Unix milliseconds, or 0
// if there is none.
func (b *Bus) PendingSince() int64 {
	least := uint64(len(b.stored.defined))
	for p := range b.stored.logs {
		least = min(least, b.revisionOf(p))
	}
	return b.definedAt(b.successor(least))
}

// AppendRules appends a revision, unless the logs skip it.
func (b *Bus) AppendRules(p int, r partition.AppendRules, done func(partition.RulesAppended)) {
	if r.Together {
		b.stored.prepared[p] = max(b.stored.prepared[p], r.Revision)
		b.waiting = append(b.waiting, waitingRevision{p, r, done})
		b.appendTogether()
		return
	}
	after := r.Revision - r.Skips - 1
	b.stored.successors[after] = b.successor(after)
	if b.successor(after) != r.Revision {
		done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Refused, Successor: b.successor(after)})
		return
	}
	r.Defined, r.Fixed = b.definedAt(r.Revision), true
	b.Append(p, partition.RulesMessage, membership.JSON, partition.EncodeAppendRules(r, ""))
	done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Stored})
}

// Reject stores an invalid message, once per sequence.
func (b *Bus) Reject(p int, r partition.Reject, done func(partition.RejectStored)) {
	if _, stored := b.stored.rejected[p][r.Seq]; !stored {
		b.stored.rejected[p][r.Seq] = r
	}
	done(partition.RejectStored{Seq: r.Seq})
}

// Rejected returns p's rejected messages, by sequence.
func (b *Bus) Rejected(p int) []partition.Reject {
	return slices.SortedFunc(maps.Values(b.stored.rejected[p]), func(x, y partition.Reject) int { return cmp.Compare(x.Seq, y.Seq) })
}

// Log returns the messages of p's log. The caller must not modify them.
func (b *Bus) Log(p int) []partition.Message { return slices.Clip(b.stored.logs[p].messages) }

// Purge removes the messages of p's log below a sequence.
func (b *Bus) Purge(p int, below uint64) {
	l := &b.stored.logs[p]
	l.messages = slices.Clone(l.messages[l.after(below-1):])
}

// Retain removes the messages of p's log that were stored before an instant (Unix nanoseconds), precede the
// checkpoint, and are not needed by a later rule change.
func (b *Bus) Retain(p int, before int64) {
	l, c := &b.stored.logs[p], b.stored.checkpoints[p]
	if c == nil || c.Seq == 0 {
		return
	}
	var pending []partition.Message
	for _, m := range l.messages[l.after(c.Seq):] {
		if m.Kind == partition.RulesMessage {
			pending = append(pending, m)
		}
	}
	if defined := b.definedAt(c.Revision + 1); defined > 0 {
		before -= max(b.now()-defined*1_000_000, 0)
	}
	before = partition.PurgeBefore(before, pending)
	below := c.Seq
	if i := slices.IndexFunc(l.messages, func(m partition.Message) bool { return m.Time >= before }); i >= 0 {
		below = min(below, l.messages[i].Seq)
	}
	b.Purge(p, below)
}

// reader reads one log. It has no buffer: while it is paused, messages stay in the log.
type reader struct {
	bus     *Bus
	p       int
	reading int
	at      partition.Cursor // last delivered
	deliver func(partition.Input)
	paused  bool
	busy    bool
}

// Read delivers LogOpened and the messages after the cursor.
func (b *Bus) Read(p int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	rd := &reader{bus: b, p: p, reading: r.Reading, at: r.After, deliver: deliver, busy: true}
	b.readers = append(b.readers, rd)
	rd.open()
	rd.busy = false
	rd.deliverAll()
	return rd
}

// open verifies the cursor against the log, and delivers LogOpened.
func (r *reader) open() {
	l := &r.bus.stored.logs[r.p]
	intact := r.at.Seq == 0 || l.holds(r.at)
	if !intact {
		r.at.Seq = 0
		if i := l.afterTime(r.at.Time); i > 0 {
			r.at.Seq = l.messages[i-1].Seq
		}
	}
	r.deliver(partition.LogOpened{Reading: r.reading, First: l.first(), Last: l.last, Intact: intact})
}

// deliverAll delivers the pending messages. It does not recurse when a delivery causes another append.
func (r *reader) deliverAll() {
	if r.busy {
		return
	}
	r.busy = true
	defer func() { r.busy = false }()
	for more := true; more && !r.paused; {
		more = r.deliverNext()
	}
}

// deliverNext delivers the next message, if there is one.
func (r *reader) deliverNext() bool {
	l := &r.bus.stored.logs[r.p]
	i := l.after(r.at.Seq)
	if i == len(l.messages) {
		return false
	}
	m := l.messages[i]
	m.Reading = r.reading
	r.at = partition.Cursor{Seq: m.Seq, Time: m.Time}
	r.deliver(&m)
	return true
}

// Pause stops the delivery until Resume.
func (r *reader) Pause() { r.paused = true }

// Resume ends a Pause.
func (r *reader) Resume() {
	r.paused = false
	r.deliverAll()
}

// End is the log's last sequence.
func (r *reader) End() uint64 { return r.bus.stored.logs[r.p].last }

// Stop stops the reader.
func (r *reader) Stop() {
	r.paused = true
	r.bus.readers = slices.DeleteFunc(r.bus.readers, func(other *reader) bool { return other == r })
}
