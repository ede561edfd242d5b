package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Message is a stored log message: a user's, or a rule change.
type Message struct {
	Kind     subject.Kind
	At       int64 // ingestion time, Unix milliseconds
	Sequence uint64
	Encoding membership.Encoding
	Body     []byte // for a transfer, only its payload
	// Recalled is the rule change for which this transfer backfills anonymous history, or 0 for other
	// messages. Span is the part of that backfill.
	Recalled uint64
	Span     int
	// Name and MessageID are those of an event.
	Name, MessageID string
	// PublishID is the Nats-Msg-Id header, if it counts: see [rules.Event.SetPublishID].
	PublishID string
	// WholeOnly is set for a message from before evaluation 21: see [rules.Input.WholeOnly].
	WholeOnly bool
}

// Own is one user's history: their messages and the rule changes from a log, in order. [Journal.Read] extends
// it.
type Own struct {
	Key       membership.UserKey
	Partition int
	Messages  []Message
	Begins    int64  // ingestion time of the log's start; 0 if it was empty
	First     uint64 // sequence of the log's start
	Whole     bool   // no earlier message had been removed
	After     uint64 // messages up to this sequence are not wanted
	Size      int    // of the bodies, in bytes

	read    uint64 // sequence
	now     int64  // ingestion time at read
	decoder replay.Decoder
	decoded []replay.Message // as Messages
}

// NewOwn returns an empty history of a user. It will hold the messages after the sequence after, whose
// ingestion time is at; 0 starts at the beginning.
func (j *Journal) NewOwn(key membership.UserKey, after uint64, at int64) (*Own, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, err
	}
	return &Own{
		Key: key, Partition: subject.Partition(token, j.partitions), After: after, Whole: after > 0,
		read: after, now: at,
	}, nil
}

// Reached returns the sequence up to which the log has been read.
func (o *Own) Reached() uint64 { return o.read }

// Each is the history as a source for a replay.
func (o *Own) Each(_ context.Context, _ int64, each func(*replay.Message) error) error {
	for _, m := range o.decoded {
		if err := each(&m); err != nil {
			return err
		}
	}
	return nil
}

// Horizon returns the start of a partition's log. An empty log starts now.
func (j *Journal) Horizon(ctx context.Context, p int) (rules.Horizon, error) {
	stream, err := j.streams.Stream(ctx, subject.LogStream(p))
	if err != nil {
		return rules.Horizon{}, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
	}
	log := stream.CachedInfo().State
	if log.Msgs == 0 {
		return rules.Horizon{Partition: p, At: time.Now().UnixMilli(), Seq: log.LastSeq + 1}, nil
	}
	return rules.Horizon{Partition: p, At: log.FirstTime.UnixMilli(), Seq: log.FirstSeq}, nil
}

// Trail lists the log sequences of a user's latest messages, as their user state records them.
type Trail struct {
	Since uint64   // the trail is complete from this sequence on
	At    []uint64 // the latest last
	Read  uint64   // the sequence up to which the owner had read the log
	// Merged says that other ids were merged into the user. The trail lacks the history that they send for a backfill.
	Merged bool
}

// Follow adds the messages of a trail to a history, without reading those in between. It does nothing unless
// the trail reaches back to the history's end or the log's start.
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
	found, err := j.ofKind(ctx, o, subject.KindRules, jetstreamext.GetBatchSeq(from), t.Read)
	if err == nil && t.Merged {
		found, err = j.withBackfills(ctx, o, found)
	}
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
		o.First = state.FirstSeq
	}
	found = append(found, own...)
	slices.SortFunc(found, func(a, b *jetstream.RawStreamMsg) int { return cmp.Compare(a.Sequence, b.Sequence) })
	for _, m := range found {
		o.add(j, m, func([]byte) bool { return true })
	}
	o.read = max(o.read, t.Read)
	return nil
}

// clockSkewMax is how far the clock that dates the definitions may be ahead of a log's.
const clockSkewMax = 5 * time.Minute

// withBackfills adds to some rule changes the user's transfers since each one's definitions were stored.
func (j *Journal) withBackfills(ctx context.Context, o *Own, changes []*jetstream.RawStreamMsg) ([]*jetstream.RawStreamMsg, error) {
	all := slices.Clone(changes)
	for i, m := range changes {
		stored := time.UnixMilli(partition.DecodeReach(m.Data, m.Time.UnixMilli()).Until).Add(-clockSkewMax)
		start := jetstreamext.GetBatchStartTime(stored)
		if i > 0 && changes[i-1].Time.After(stored) {
			start = jetstreamext.GetBatchSeq(changes[i-1].Sequence)
		}
		transfers, err := j.ofKind(ctx, o, subject.KindTransfers, start, m.Sequence)
		if err != nil {
			return nil, err
		}
		all = append(all, transfers...)
	}
	return all, nil
}

// ofKind reads a log's rule changes, or its messages of another kind that may be the user's, up to a sequence.
func (j *Journal) ofKind(ctx context.Context, o *Own, kind subject.Kind, start jetstreamext.GetBatchOpt, to uint64) ([]*jetstream.RawStreamMsg, error) {
	var all []*jetstream.RawStreamMsg
	may, filter := mayMention(o.Key), jetstreamext.GetBatchSubject(subject.Log(o.Partition, kind))
	for last := uint64(0); last < to; start = jetstreamext.GetBatchSeq(last + 1) {
		some, err := collect(jetstreamext.GetBatch(ctx, j.streams, subject.LogStream(o.Partition), batchMax, filter, start))
		if err != nil || len(some) == 0 {
			return all, err
		}
		for _, m := range some {
			last = m.Sequence
			if last <= to && (kind == subject.KindRules || may(m.Data)) {
				all = append(all, m)
			}
		}
	}
	return all, ctx.Err()
}

// messages reads single messages of a log, and omits deleted ones.
func (j *Journal) messages(ctx context.Context, stream jetstream.Stream, at []uint64) ([]*jetstream.RawStreamMsg, error) {
	if err := j.takeover.Fetch(ctx, j.streams.Conn()); err != nil {
		return nil, err
	}
	found, err := parallel.Map(len(at), singlesAtOnce, func(i int) (*jetstream.RawStreamMsg, error) { return getMessage(ctx, stream, at[i]) })
	return slices.DeleteFunc(found, func(m *jetstream.RawStreamMsg) bool { return m == nil }), err
}

// getMessage reads one message of a log. It returns nil for a deleted one.
func getMessage(ctx context.Context, stream jetstream.Stream, seq uint64) (*jetstream.RawStreamMsg, error) {
	m, err := stream.GetMsg(ctx, seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	return m, err
}

// Read extends a history to the end of the log.
func (j *Journal) Read(ctx context.Context, o *Own) error {
	stream, err := j.streams.Stream(ctx, subject.LogStream(o.Partition))
	if err != nil {
		return err
	}
	state := stream.CachedInfo().State
	if o.read == 0 {
		o.Whole, o.read = state.FirstSeq <= 1, max(state.FirstSeq, 1)-1
		o.First = state.FirstSeq
	}
	may := mayMention(o.Key)
	err = j.read(ctx, subject.LogStream(o.Partition), o.read+1, state.LastSeq, func(m *jetstream.RawStreamMsg) { o.add(j, m, may) })
	if err == nil {
		o.read = max(o.read, state.LastSeq)
	}
	return err
}

func (o *Own) add(j *Journal, m *jetstream.RawStreamMsg, may func([]byte) bool) {
	if m.Sequence <= o.read {
		return
	}
	o.read, o.now = m.Sequence, max(o.now, m.Time.UnixMilli())
	if o.Begins == 0 {
		o.Begins = o.now
	}
	logged := replay.Logged(m, j.takeover.End(o.Partition))
	if logged.Kind != subject.KindRules && !may(m.Data) {
		return
	}
	in := o.decoder.Decode(logged)
	in.At = o.now
	var parsed dryrun.Decoded
	parsed.Decode(j.decoder, in.Message)
	key, event := parsed.Key(), parsed.Event()
	if in.Kind == rules.TransferInput {
		if t, err := j.decoder.DecodeRecorded(in.Body, 0, 0); err == nil {
			key, event = t.To, t.Event
		}
	}
	if logged.Kind != subject.KindRules && key != o.Key {
		return
	}
	out := Message{Kind: logged.Kind, At: in.At, Sequence: in.Seq, Encoding: in.Encoding, Body: in.Body, Recalled: in.Recalled, Span: in.Span}
	out.PublishID, out.WholeOnly = in.PublishID, in.WholeOnly
	if event != nil {
		out.Name, out.MessageID = event.Name, event.MessageID
	}
	o.Messages = append(o.Messages, out)
	o.decoded = append(o.decoded, *in)
	o.Size += len(out.Body)
}

// Single returns the messages at the given sequences of a partition's log, in that order. It omits deleted
// ones.
func (j *Journal) Single(ctx context.Context, p int, at []uint64) ([]Message, error) {
	stream, err := j.streams.Stream(ctx, subject.LogStream(p))
	if err != nil {
		return nil, err
	}
	found, err := j.messages(ctx, stream, at)
	all := make([]Message, len(found))
	for i, m := range found {
		logged := replay.Logged(m, j.takeover.End(p))
		all[i] = Message{Kind: logged.Kind, At: m.Time.UnixMilli(), Sequence: m.Sequence, Encoding: logged.Encoding, Body: m.Data}
		all[i].PublishID, all[i].WholeOnly = logged.PublishID, logged.WholeOnly
	}
	return all, err
}

// Name fills in the names and message ids of an explanation's events, as far as the logs still have them. The
// user's history o saves most of the reads; it may be nil.
func (j *Journal) Name(ctx context.Context, o *Own, x *membership.Explanation) error {
	var events []*membership.ExplainedEvent
	_ = x.EachEvent(func(ev *membership.ExplainedEvent) error { // it returns only the callback's errors
		events = append(events, ev)
		return nil
	})
	// Concurrently: an explanation of the present has one second, however many events it lists.
	err := parallel.Each(len(events), singlesAtOnce, func(n int) error {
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
			if found := j.received(ev.Partition, m); found != nil {
				ev.Name, ev.MessageID = found.Name, found.MessageID
			}
		})
	})
	return cmp.Or(ctx.Err(), err) // rather than the same error of every read
}
