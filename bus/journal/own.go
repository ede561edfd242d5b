package journal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Message is a message of a log as it was stored: one of a person's, or one that
// changes the rules.
type Message struct {
	Kind     subject.Kind
	At       int64 // log time, Unix milliseconds
	Sequence uint64
	Encoding membership.Encoding
	Body     []byte // of a transfer only what it carries
	// Recalled is the change of rules that a past was recalled for, 0 of others, and Span
	// which part of it.
	Recalled uint64
	Span     int
	// Name and MessageID are those of an event.
	Name, MessageID string
}

// Own is what a log has of one person, and the changes of the rules beside it, in
// order. It grows by [Journal.Read].
type Own struct {
	Key       membership.UserKey
	Partition int
	Messages  []Message
	Begins    int64  // log time where the log began; 0 if it was empty
	Whole     bool   // nothing had been removed there
	After     uint64 // messages up to this sequence are not wanted
	Size      int    // of the bodies, in bytes

	read  uint64 // sequence
	now   int64  // log time there
	taken map[int]membership.Position
}

// NewOwn returns what is known of a person before anything is read. It will have what lies
// after a sequence, whose log time is at; 0 is the beginning.
func (j *Journal) NewOwn(key membership.UserKey, after uint64, at int64) (*Own, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, err
	}
	return &Own{
		Key: key, Partition: subject.Partition(token, j.partitions), After: after, Whole: after > 0,
		read: after, now: at, taken: make(map[int]membership.Position),
	}, nil
}

// Reached is the sequence as far as the log was read for it.
func (o *Own) Reached() uint64 { return o.read }

// Trail is where a person's latest messages lie in the log, as the owner of the session
// knows it.
type Trail struct {
	Since uint64   // all from this sequence on are in it
	At    []uint64 // the latest last
	Read  uint64   // as far as the log had been read
}

// Follow adds what a trail leads to, without reading what lies between. It does nothing
// where the trail does not go back to what was read before, or to where the log begins.
func (j *Journal) Follow(ctx context.Context, o *Own, t Trail) error {
	stream, err := j.streams.Stream(ctx, subject.LogStream(o.Partition))
	if err != nil {
		return err
	}
	state := stream.CachedInfo().State
	from := max(o.read+1, state.FirstSeq)
	if t.Since > from || t.Read < from {
		return nil
	}
	found, err := j.changesOfRules(ctx, o.Partition, from, t.Read)
	if err != nil {
		return err
	}
	own, err := j.messages(ctx, stream, slices.DeleteFunc(slices.Clone(t.At), func(seq uint64) bool { return seq < from }))
	if err != nil {
		return err
	}
	gone := func(seq uint64) bool { return seq > o.read && seq < state.FirstSeq }
	if o.read == 0 || slices.ContainsFunc(t.At, gone) {
		o.Whole, o.Begins = state.FirstSeq <= 1, state.FirstTime.UnixMilli()
	}
	found = append(found, own...)
	slices.SortFunc(found, func(a, b *jetstream.RawStreamMsg) int { return cmp.Compare(a.Sequence, b.Sequence) })
	for _, m := range found {
		o.take(j, m, func([]byte) bool { return true })
	}
	o.read = max(o.read, t.Read)
	return nil
}

// changesOfRules reads those messages of a log that change the rules.
func (j *Journal) changesOfRules(ctx context.Context, p int, from, to uint64) ([]*jetstream.RawStreamMsg, error) {
	var all []*jetstream.RawStreamMsg
	for from <= to {
		messages, err := jetstreamext.GetBatch(ctx, j.streams, subject.LogStream(p), stretchMax,
			jetstreamext.GetBatchSubject(subject.Log(p, subject.KindRules)), jetstreamext.GetBatchSeq(from))
		if err != nil {
			return nil, err
		}
		some, err := collect(messages)
		if err != nil || len(some) == 0 {
			return all, err
		}
		from = some[len(some)-1].Sequence + 1
		all = append(all, slices.DeleteFunc(some, func(m *jetstream.RawStreamMsg) bool { return m.Sequence > to })...)
	}
	return all, ctx.Err()
}

// messages reads single messages of a log. Those that were removed are not there.
func (j *Journal) messages(ctx context.Context, stream jetstream.Stream, at []uint64) ([]*jetstream.RawStreamMsg, error) {
	found := make([]*jetstream.RawStreamMsg, len(at))
	err := together(len(at), singlesAtOnce, func(i int) (err error) {
		found[i], err = stream.GetMsg(ctx, at[i])
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil
		}
		return err
	})
	return slices.DeleteFunc(found, func(m *jetstream.RawStreamMsg) bool { return m == nil }), err
}

// Read adds what the log has got since, up to its end.
func (j *Journal) Read(ctx context.Context, o *Own) error {
	stream, err := j.streams.Stream(ctx, subject.LogStream(o.Partition))
	if err != nil {
		return err
	}
	state := stream.CachedInfo().State
	if o.read == 0 {
		o.Whole, o.read = state.FirstSeq <= 1, max(state.FirstSeq, 1)-1
	}
	may := mention(o.Key)
	for o.read < state.LastSeq {
		to := min(state.LastSeq, o.read+stretchMax)
		err := j.read(ctx, subject.LogStream(o.Partition), o.read+1, to, func(m *jetstream.RawStreamMsg) { o.take(j, m, may) })
		if err != nil {
			return err
		}
		o.read = to
	}
	return nil
}

func (o *Own) take(j *Journal, m *jetstream.RawStreamMsg, may func([]byte) bool) {
	if m.Sequence <= o.read {
		return
	}
	o.read, o.now = m.Sequence, max(o.now, m.Time.UnixMilli())
	if o.Begins == 0 {
		o.Begins = o.now
	}
	out := messageOf(m)
	if out.Kind != subject.KindRules && !may(m.Data) {
		return
	}
	out.At = o.now
	if o.owns(j, &out) {
		o.Messages, o.Size = append(o.Messages, out), o.Size+len(out.Body)
	}
}

func messageOf(m *jetstream.RawStreamMsg) Message {
	_, kind, _ := subject.ParseLog(m.Subject)
	out := Message{Kind: kind, At: m.Time.UnixMilli(), Sequence: m.Sequence, Body: m.Data}
	if strings.HasPrefix(m.Header.Get("Content-Type"), "application/msgpack") {
		out.Encoding = membership.MessagePack
	}
	return out
}

// Single returns the messages of a partition's log at some places, in their order. Those that
// were removed are not there.
func (j *Journal) Single(ctx context.Context, p int, at []uint64) ([]Message, error) {
	stream, err := j.streams.Stream(ctx, subject.LogStream(p))
	if err != nil {
		return nil, err
	}
	found, err := j.messages(ctx, stream, at)
	all := make([]Message, len(found))
	for i, m := range found {
		all[i] = messageOf(m)
	}
	return all, err
}

// owns tells whether a message is the person's, or changes the rules.
func (o *Own) owns(j *Journal, m *Message) bool {
	switch m.Kind {
	case subject.KindRules:
		return true
	case subject.KindEvents:
		ev, err := j.nothing.DecodeEvent(m.Body, m.Encoding)
		if err != nil || ev.Key != o.Key {
			return false
		}
		m.Name, m.MessageID = ev.Name, ev.MessageID
		return true
	case subject.KindTraits:
		u, err := rules.DecodeTraits(m.Body, m.Encoding)
		return err == nil && u.Key == o.Key
	case subject.KindTransfers:
		t, err := partition.DecodeTransfer(m.Body)
		if err != nil || t.Recalled() == 0 && t.Position.Compare(o.taken[t.Sender]) <= 0 {
			return false // some are stored twice
		}
		if m.Recalled = t.Recalled(); m.Recalled > 0 {
			m.Span = t.Position.Order
		} else {
			o.taken[t.Sender] = t.Position
		}
		given, err := rules.DecodeHead(t.Payload)
		m.Body = t.Payload
		return err == nil && given.To == o.Key
	default:
		return false
	}
}

// Name fills in what the events that count say of themselves, as far as the logs
// still have them. What is known of a person spares most of the reading; it may be
// nil.
func (j *Journal) Name(ctx context.Context, o *Own, x *membership.Explanation) error {
	var events []*membership.ExplainedEvent
	_ = x.EachEvent(func(ev *membership.ExplainedEvent) error { // it returns only the callback's errors
		events = append(events, ev)
		return nil
	})
	// Concurrently: an explanation of the present has one second, however many events it lists.
	err := together(len(events), singlesAtOnce, func(n int) error {
		ev := events[n]
		if ev.Partition < 0 { // imported
			return nil
		}
		if o != nil && ev.Partition == o.Partition {
			i, found := slices.BinarySearchFunc(o.Messages, ev.Sequence, func(m Message, seq uint64) int { return cmp.Compare(m.Sequence, seq) })
			if found {
				ev.Name, ev.MessageID = o.Messages[i].Name, o.Messages[i].MessageID
			}
			if found || ev.Sequence > o.After {
				return nil
			}
		}
		return j.read(ctx, subject.LogStream(ev.Partition), ev.Sequence, ev.Sequence, func(m *jetstream.RawStreamMsg) {
			if found := j.event(ev.Partition, m); found != nil {
				ev.Name, ev.MessageID = found.Name, found.MessageID
			}
		})
	})
	return cmp.Or(ctx.Err(), err) // rather than the same error of every read
}
