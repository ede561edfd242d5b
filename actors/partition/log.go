package partition

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// onMessage takes the next message of the log.
func (m *Machine) onMessage(msg Message) {
	if msg.Reading != m.reading || m.phase != running {
		return
	}
	if m.waits() {
		m.backlog.add(msg)
		return
	}
	if msg.Seq <= m.read.seq {
		return // delivered again
	}
	if m.gap(msg) {
		return
	}
	f := m.advance(msg)
	m.replay.follow(m, &msg)
	m.fireDue(f)
	switch msg.Kind {
	case EventMessage:
		m.event(f)
	case TraitsMessage:
		m.traits(f)
	case TickMessage:
		m.tickRead(f)
	case RulesMessage:
		m.rulesRead(f)
	case TransferMessage:
		m.transferRead(f)
	default:
		m.reject(f, &membership.Rejection{Reason: membership.ReasonUnknownType, Detail: fmt.Sprintf("message kind %q", msg.Kind)})
	}
	m.release(f)
}

// waits reports whether no message can be taken now: a change of rules is being
// put in force, something is missing from the log, or a key that is being erased
// holds a message that may give something. What comes behind that one could give
// nothing before it (rule 15), and no key that does be saved (rule 16), as the
// erasure has to have them.
func (m *Machine) waits() bool { return m.blocked != nil || m.suspicion != nil || m.barring > 0 }

// advance moves the reading place over msg and lists its flight, held once by
// the caller.
func (m *Machine) advance(msg Message) *flight {
	f := &flight{before: m.read, message: msg, pending: 1}
	ms := msg.Time / int64(time.Millisecond)
	if m.cfg.Without&RuleLogTime == 0 {
		ms = LogTime(m.read.logTime, &msg)
	}
	m.read.seq, m.read.raw, m.read.logTime = msg.Seq, msg.Time, ms
	f.at = m.read
	m.undone.push(f)
	return f
}

// fireDue delivers a tick to the keys that have a deadline at or before the
// flight's log time, earliest first, within the budget. It carries the sequence below
// the message's own, so that what the message itself brings to the key comes after.
func (m *Machine) fireDue(f *flight) {
	for range m.deadlineBudget() {
		key, ok := m.timers.due(f.at.logTime)
		if !ok {
			return
		}
		in := rules.Input{Kind: rules.TickInput, At: f.at.logTime, Seq: f.at.seq - 1}
		m.deliver(key, in, f)
	}
}

func (m *Machine) event(f *flight) {
	ev := m.newEvent()
	err := m.rules.DecodeEventInto(ev, f.message.Payload, f.message.Encoding)
	if err == nil {
		err = m.routed(ev.Key)
	}
	if err != nil {
		m.spareEvent(ev)
		m.refuse(f, err)
		return
	}
	if !m.admits(ev, f) {
		m.spareEvent(ev)
		m.discard(f)
		return
	}
	ev.Timestamp = Occurred(ev.Timestamp, f.at.logTime, &f.message)
	m.deliver(ev.Key, rules.Input{Kind: rules.EventInput, At: f.at.logTime, Seq: f.at.seq, Partition: m.cfg.Partition, Event: ev}, f)
}

// sparedMax is how many events are kept to be used again. Each keeps a message alive.
const sparedMax = 4

func (m *Machine) newEvent() *rules.Event {
	n := len(m.events)
	if n == 0 {
		return new(rules.Event)
	}
	ev := m.events[n-1]
	m.events = m.events[:n-1]
	return ev
}

// spareEvent keeps an event, if it is one, that nobody needs any more: a session
// keeps nothing of what it was stepped by.
func (m *Machine) spareEvent(ev *rules.Event) {
	if ev != nil && len(m.events) < sparedMax {
		m.events = append(m.events, ev)
	}
}

func (m *Machine) traits(f *flight) {
	tr, err := rules.DecodeTraits(f.message.Payload, f.message.Encoding)
	if err == nil {
		err = m.routed(tr.Key)
	}
	if err != nil {
		m.refuse(f, err)
		return
	}
	if m.list.dropsDated(&f.message, tr.Key, tr.Timestamp) {
		m.discard(f)
		return
	}
	tr.Timestamp = Occurred(tr.Timestamp, f.at.logTime, &f.message)
	m.deliver(tr.Key, rules.Input{Kind: rules.TraitsInput, At: f.at.logTime, Seq: f.at.seq, Partition: m.cfg.Partition, Traits: tr}, f)
}

func (m *Machine) routed(key membership.UserKey) error {
	return Routed(key, m.cfg.Partition, m.cfg.Partitions)
}

// Routed reports whether key belongs to a partition of so many. The error is a
// *[membership.Rejection].
func Routed(key membership.UserKey, partition, partitions int) error {
	token, err := subject.Encode(string(key))
	if err != nil {
		return &membership.Rejection{Reason: membership.ReasonNoKey, Detail: err.Error()}
	}
	if p := subject.Partition(token, partitions); p != partition {
		return &membership.Rejection{
			Reason: membership.ReasonMisrouted,
			Detail: fmt.Sprintf("key %q belongs to partition %d, the message is in %d: publish it on %s",
				key, p, partition, subject.Events(token)),
		}
	}
	return nil
}

// reject stores the flight's message as unusable; the flight waits for it.
func (m *Machine) reject(f *flight, err error) {
	var r *membership.Rejection
	if !errors.As(err, &r) {
		r = &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: err.Error()}
	}
	if _, again := m.rejects[f.at.seq]; again {
		return
	}
	f.hold()
	m.rejects[f.at.seq] = rejection{f: f}
	m.emit(Reject{Seq: f.at.seq, Kind: f.message.Kind, Reason: r.Reason, Detail: r.Detail, Payload: f.message.Payload})
}

// rejection is a message being stored as unusable.
type rejection struct {
	f *flight
	e *entry // whose step of it panicked; nil if it was never delivered
}

func (m *Machine) onRejectStored(in RejectStored) {
	f, e := m.rejects[in.Seq].f, m.rejects[in.Seq].e
	delete(m.rejects, in.Seq)
	if e != nil {
		e.unacked--
		m.unacked--
		m.proceed(e)
	}
	m.release(f)
}

// tickBody is the payload of a tick message.
type tickBody struct {
	At    int64 `json:"at"` // the deadline it was appended for, Unix milliseconds
	Place Place `json:"place,omitzero"`
	Now   int64 `json:"now,omitempty"`

	Erasures *ErasureRecord `json:"erasures,omitempty"`
}

// EncodeTick writes the payload of a tick message.
func EncodeTick(t AppendTick) []byte {
	b, _ := json.Marshal(tickBody(t)) // cannot fail: numbers and strings
	return b
}

// rulesBody is the payload of a rules message.
type rulesBody struct {
	Revision uint64          `json:"revision"`
	Digest   string          `json:"digest,omitempty"`
	Keep     audience.Millis `json:"keep,omitempty"`
	Defined  int64           `json:"defined,omitempty"`
}

// EncodeRules writes the payload of a rules message: the revision, and the
// digest of its manifest.
func EncodeRules(revision uint64, digest string) []byte {
	return EncodeAppendRules(AppendRules{Revision: revision}, digest)
}

// EncodeAppendRules is EncodeRules with how long the log keeps its messages, and when
// the definitions were stored.
func EncodeAppendRules(r AppendRules, digest string) []byte {
	b, _ := json.Marshal(rulesBody{r.Revision, digest, r.Keep, r.Defined}) // cannot fail: numbers and a string
	return b
}

// DecodeRules reads the revision that a rules message puts in force.
func DecodeRules(payload []byte) (revision uint64, err error) {
	var b rulesBody
	if err := json.Unmarshal(payload, &b); err != nil {
		return 0, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "rules message: " + err.Error()}
	}
	return b.Revision, nil
}
