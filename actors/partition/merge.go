package partition

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Transfer is a message in a partition's log by which a key of this or of
// another partition gives a key something. Sender and position name it: whoever
// steps the message from which it follows again writes the same.
type Transfer struct {
	Sender   int // the partition whose owner wrote it
	Position membership.Position
	Payload  []byte // see [rules.RuleSet.DecodeTransfer]
}

// AppendTransfer appends a transfer to the log of the partition To, until it is
// stored there: [TransferStored]. Before it that log has every revision that
// the sender's has, with how long its messages are kept.
type AppendTransfer struct {
	To       int
	Transfer Transfer
	Revision uint64
	Keep     audience.Millis
}

// TransferStored answers [AppendTransfer].
type TransferStored struct {
	To       int
	Position membership.Position
}

func (TransferStored) isInput()  {}
func (AppendTransfer) isEffect() {}

// EncodeTransfer writes the payload of a transfer message, as MessagePack.
func EncodeTransfer(t *Transfer) []byte {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	must(e.EncodeArrayLen(5))
	must(e.EncodeInt(int64(t.Sender)))
	must(e.EncodeInt(t.Position.At))
	must(e.EncodeUint(t.Position.Seq))
	must(e.EncodeInt(int64(t.Position.Order)))
	must(e.EncodeBytes(t.Payload))
	return b.Bytes()
}

// DecodeTransfer reads the payload of a transfer message. The error is a
// *[membership.Rejection].
func DecodeTransfer(payload []byte) (*Transfer, error) {
	d := decoder{Decoder: msgpack.NewDecoder(bytes.NewReader(payload))}
	if n := d.arrayLen(); n != 5 {
		d.fail(fmt.Errorf("%d fields, expected 5", n))
	}
	t := &Transfer{Sender: int(d.int())}
	t.Position = membership.Position{At: d.int(), Seq: d.uint(), Order: int(d.int())}
	t.Payload = d.bytes(len(payload))
	if d.err != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "transfer: " + d.err.Error()}
	}
	return t, nil
}

// decode reads what is given, for a session under a rule set.
func (t *Transfer) decode(set *rules.RuleSet) (*rules.Transfer, error) {
	given, err := set.DecodeTransfer(t.Payload)
	if err == nil {
		given.Recalled = t.Recalled() > 0
	}
	return given, err
}

// GivenTo returns to whom the payload of a transfer message gives something,
// empty if it cannot be read.
func GivenTo(payload []byte) membership.UserKey {
	t, err := DecodeTransfer(payload)
	if err != nil {
		return ""
	}
	given, err := rules.DecodeHead(t.Payload)
	if err != nil {
		return ""
	}
	return given.To
}

// Taken is the last transfer that a partition took from a sender.
type Taken struct {
	Sender   int
	Position membership.Position
}

// taken holds one for each sender, in their order. It is never changed in place,
// since every place in the log has its own.
type taken []Taken

func (ts taken) search(sender int) (int, bool) {
	return slices.BinarySearchFunc(ts, sender, func(t Taken, sender int) int { return t.Sender - sender })
}

// has reports whether a transfer was taken before.
func (ts taken) has(t *Transfer) bool {
	i, ok := ts.search(t.Sender)
	return ok && t.Position.Compare(ts[i].Position) <= 0
}

func (ts taken) with(t *Transfer) taken {
	i, ok := ts.search(t.Sender)
	out := make(taken, 0, len(ts)+1)
	out = append(append(out, ts[:i]...), Taken{t.Sender, t.Position})
	if ok {
		i++
	}
	return append(out, ts[i:]...)
}

// again reports whether a recorded message is a transfer that was taken before, and else
// takes it, in place: who reads the log again has taken of its own. One that was given at or
// before since, an instant before which nothing is read, was taken there, or is of no
// interest. What was recalled may come twice.
func (ts *taken) again(msg *Message, since int64) bool {
	if msg.Kind != TransferMessage {
		return false
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil || t.Recalled() > 0 {
		return err != nil
	}
	if t.Position.At <= since || ts.has(t) {
		return true
	}
	i, known := ts.search(t.Sender)
	if !known {
		*ts = slices.Insert(*ts, i, Taken{Sender: t.Sender})
	}
	(*ts)[i].Position = t.Position
	return false
}

// transferRead takes a transfer once, whoever writes it how often (rule 14).
func (m *Machine) transferRead(f *flight) {
	t, err := DecodeTransfer(f.message.Payload)
	if err != nil {
		m.reject(f, err)
		return
	}
	erased := m.cfg.Without&RuleNobody == 0 && m.list.Drops(&f.message)
	if erased {
		m.discard(f)
	}
	switch {
	case t.Recalled() > m.rules.Revision():
		return // the change reads it
	case t.Recalled() > 0:
	case m.read.taken.has(t) && m.cfg.Without&RuleTakenOnce == 0:
		return
	default:
		m.read.taken = m.read.taken.with(t)
		f.at.taken = m.read.taken
	}
	given, err := t.decode(m.rules)
	if err == nil {
		err = m.routed(given.To)
	}
	if err != nil {
		m.reject(f, err)
		return
	}
	if erased || m.leadsToNobody(given, f.at.logTime) {
		return
	}
	m.deliver(given.To, rules.Input{Kind: rules.TransferInput, At: f.at.logTime, Seq: f.at.seq, Transfer: given}, f)
}

// Nobody is a key that was erased: what it did until then, or was given of that
// time, is nobody's. The key itself is not kept.
type Nobody struct {
	Hash uint64 // FNV-1a of the key
	At   int64  // log time of the erasure's place, Unix milliseconds
}

func nobodyOf(key membership.UserKey) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // does not fail
	return h.Sum64()
}

// leadToNobody drops what is held for a key that was erased, and what will still
// come, of links from before (rule 19).
func (m *Machine) leadToNobody(e *entry, x *erasure) {
	if m.cfg.Without&RuleNobody != 0 {
		return
	}
	n := Nobody{nobodyOf(e.key), x.at.logTime}
	m.nobody = slices.DeleteFunc(slices.Clone(m.nobody), func(old Nobody) bool {
		return old.Hash == n.Hash || m.cfg.Keep > 0 && old.At <= m.read.logTime-int64(m.cfg.Keep)
	})
	if _, listed := m.list.Find(e.key, x.at.seq); listed {
		return // the erasure list drops such transfers
	}
	m.nobody = append(m.nobody, n)
	e.held = slices.DeleteFunc(e.held, func(h held) bool {
		if h.ask || h.input.Kind != rules.TransferInput || !m.leadsToNobody(h.input.Transfer, h.input.At) {
			return false
		}
		m.held--
		h.f.gives--
		m.release(h.f)
		return true
	})
}

// leadsToNobody reports whether a transfer goes by a link from before its key was
// erased.
func (m *Machine) leadsToNobody(t *rules.Transfer, now int64) bool {
	at := ErasedAt(m.nobody, t.To)
	return at > 0 && t.Link.At <= at && (m.cfg.Keep == 0 || at > now-int64(m.cfg.Keep))
}

// ErasedAt returns when a key was erased last, in Unix milliseconds; 0 for never.
func ErasedAt(erased []Nobody, key membership.UserKey) int64 {
	if len(erased) == 0 {
		return 0
	}
	hash := nobodyOf(key)
	if i := slices.IndexFunc(erased, func(n Nobody) bool { return n.Hash == hash }); i >= 0 {
		return erased[i].At
	}
	return 0
}

// outgoing is a transfer on its way into a log.
type outgoing struct {
	transfer Transfer
	revision uint64
	e        *entry
	f        *flight
}

// sender is what waits for one partition's log, in the order of positions.
type sender struct {
	queue    []outgoing
	underWay bool // the first
	rounds   int  // checkpoint intervals for which it has been
}

// stuckRounds is for how many checkpoint intervals a log may take no transfer
// before an alarm says so.
const stuckRounds = 3

func (s *sender) stuck() bool { return s != nil && s.underWay && s.rounds >= stuckRounds }

// noteStuck tells of logs that take no transfers. Who has one for them can save
// neither its key nor a checkpoint beyond it, and stops reading when too many
// wait.
func (m *Machine) noteStuck() {
	for to := range m.cfg.Partitions {
		s := m.senders[to]
		if s == nil || !s.underWay {
			continue
		}
		if s.rounds++; s.rounds == stuckRounds {
			m.emit(Alarm{Kind: TransfersStuck, Seq: s.queue[0].f.at.seq,
				Detail: fmt.Sprintf("the log of partition %d rejects transfers: %d are waiting and block this partition's checkpoint", to, len(s.queue))})
		}
	}
}

// give queues what a key gives others. A key that is being rebuilt gave it when
// it was stepped first.
func (m *Machine) give(e *entry, f *flight, ts []rules.EncodedTransfer) {
	if e.phase == rebuilding {
		return
	}
	for i := range ts {
		token, err := subject.Encode(string(ts[i].To))
		if err != nil {
			continue // no such key can have a log
		}
		to := subject.Partition(token, m.cfg.Partitions)
		s := m.senders[to]
		if s == nil {
			s = &sender{}
			m.senders[to] = s
		}
		out := outgoing{
			transfer: Transfer{Sender: m.cfg.Partition, Position: membership.Position{At: f.at.logTime, Seq: f.at.seq, Order: i}, Payload: ts[i].Payload},
			revision: f.at.revision, e: e, f: f,
		}
		at := len(s.queue)
		for at > 0 && out.transfer.Position.Compare(s.queue[at-1].transfer.Position) < 0 {
			at--
		}
		s.queue = slices.Insert(s.queue, at, out)
		f.hold()
		f.given++
		m.unacked++
		m.giving++
		if m.cfg.Without&RuleStoredFirst == 0 {
			e.gives++
		}
	}
}

// pumpTransfers writes the next transfer into each log (rule 15): after the one
// before it is stored, and when no message ahead of it can give another.
func (m *Machine) pumpTransfers() {
	if m.giving == 0 {
		return
	}
	stepped := m.stepped()
	for to := range m.cfg.Partitions {
		s := m.senders[to]
		if s == nil || s.underWay || len(s.queue) == 0 {
			continue
		}
		out := &s.queue[0]
		if out.f.at.seq > stepped && m.cfg.Without&RuleInOrder == 0 {
			continue
		}
		s.underWay = true
		if m.cfg.Without&RuleRulesFirst != 0 {
			out.revision = 0
		}
		m.emit(AppendTransfer{To: to, Transfer: out.transfer, Revision: out.revision, Keep: m.cfg.Keep})
	}
}

// stepped returns the last message at and before which none waits to be stepped
// that can give something.
func (m *Machine) stepped() uint64 {
	for f := m.undone.first; f != nil; f = f.next {
		if f.gives > 0 {
			return f.before.seq
		}
	}
	return m.read.seq
}

func (m *Machine) onTransferStored(in TransferStored) {
	if in.Position.At == recallMark {
		m.recallStored(in.Position.Seq)
		return
	}
	s := m.senders[in.To]
	if s == nil || !s.underWay || s.queue[0].transfer.Position != in.Position {
		return
	}
	out := s.queue[0]
	s.queue[0] = outgoing{}
	s.queue, s.underWay, s.rounds = s.queue[1:], false, 0
	m.giving--
	m.unacked--
	out.f.given--
	if m.cfg.Without&RuleStoredFirst == 0 {
		out.e.gives--
	}
	m.release(out.f)
	m.proceed(out.e)
}

// gives reports whether an input may make its key give something.
func gives(kind rules.InputKind) bool {
	return kind == rules.EventInput || kind == rules.TraitsInput || kind == rules.TransferInput
}
