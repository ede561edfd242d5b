package recorded

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Installation reads the logs, definitions and transitions of a live installation.
type Installation struct {
	Settings bus.Installation
	// InForce, if set, returns the already compiled rule set of an active revision, or nil.
	InForce func(revision uint64) *rules.RuleSet
	conn    *bus.Conn
	streams jetstream.JetStream
}

// Of returns a reader of conn's installation. The caller closes conn.
func Of(ctx context.Context, conn *bus.Conn) (*Installation, error) {
	r := &Installation{conn: conn}
	var err error
	if r.Settings, err = conn.Installation(ctx); err == nil {
		r.streams, err = jetstream.New(conn.NATS())
	}
	return r, err
}

// SessionConfig returns the installation's settings for every user's state.
func SessionConfig(in *bus.Installation) session.Config {
	return session.Config{Idle: in.Idle, Forget: in.ForgetKeys, NoActivity: in.NoActivity, LinkCalls: in.LinkCalls}
}

// Part describes a partition for a dry run over its log.
func (r *Installation) Part(p int, give dryrun.Give) dryrun.Part {
	return dryrun.Part{Number: p, Give: give, Routed: func(key membership.UserKey) error {
		return partition.Routed(key, p, r.Settings.Partitions)
	}}
}

// Log calls each for the current messages of a partition's log, in order. The callback may keep their bodies.
func (r *Installation) Log(ctx context.Context, p int, each func(*Message) error) error {
	return r.LogFrom(ctx, p, 0, each)
}

// LogFrom is [Installation.Log] for the messages stored at or after from, in Unix milliseconds.
func (r *Installation) LogFrom(ctx context.Context, p int, from int64, each func(*Message) error) error {
	return r.messages(ctx, p, streamRange{from: from}, each)
}

func (r *Installation) messages(ctx context.Context, p int, part streamRange, each func(*Message) error) error {
	gone, err := r.erasures(ctx, p)
	if err != nil {
		return err
	}
	d := decoder{gone: gone, taken: make(map[int]membership.Position)}
	for i := range part.earlier {
		if err := each(d.decode(&part.earlier[i])); err != nil {
			return err
		}
	}
	return r.read(ctx, subject.LogStream(p), part, func(m jetstream.Msg, meta *jetstream.MsgMetadata) error {
		_, kind, ok := subject.ParseLog(m.Subject())
		if !ok {
			return nil
		}
		stored := journal.Message{Kind: kind, At: meta.Timestamp.UnixMilli(), Sequence: meta.Sequence.Stream, Body: m.Data()}
		if strings.HasPrefix(m.Headers().Get("Content-Type"), "application/msgpack") {
			stored.Encoding = membership.MessagePack
		}
		return each(d.decode(&stored))
	})
}

// decoder reads a log's messages in order. As in a live partition, one that is unreadable, repeated or erased only
// advances time.
type decoder struct {
	gone  erasures
	taken map[int]membership.Position // each sender's last transfer
}

func (d *decoder) decode(m *journal.Message) *Message {
	in := &Message{Message: dryrun.Message{Kind: rules.TickInput, At: m.At, Seq: m.Sequence, Encoding: m.Encoding, Body: m.Body}}
	switch m.Kind {
	case subject.KindEvents:
		in.Kind = rules.EventInput
	case subject.KindTraits:
		in.Kind = rules.TraitsInput
	case subject.KindRules:
		in.Revision, _ = partition.DecodeRules(m.Body) // 0 if it is unreadable
	case subject.KindTransfers:
		d.decodeTransfer(in)
	default:
	}
	if d.gone.list.Drops(&partition.Message{Seq: in.Seq, Kind: m.Kind, Encoding: in.Encoding, Payload: m.Body}) {
		in.Kind, in.Body = rules.TickInput, nil
	}
	return in
}

func (d *decoder) decodeTransfer(in *Message) {
	t, err := partition.DecodeTransfer(in.Body)
	if err != nil || d.gone.dropsTransfer(t.Payload) {
		return
	}
	switch {
	case t.Recalled() > 0:
		in.Recalled, in.Span = t.Recalled(), t.Position.Order
	case t.Position.Compare(d.taken[t.Sender]) > 0:
		d.taken[t.Sender] = t.Position
		in.Given = Gift{t.Sender, t.Position}
	default:
		return
	}
	in.Kind, in.Body = rules.TransferInput, t.Payload
}

func (r *Installation) stream(ctx context.Context, name string) (jetstream.Stream, error) {
	stream, err := r.streams.Stream(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", name, err)
	}
	return stream, nil
}

// Transitions calls each for the stored transitions of the given audiences.
func (r *Installation) Transitions(ctx context.Context, audiences []membership.AudienceKey, each func(*membership.Published)) error {
	var filters []string
	for _, a := range audiences {
		filters = append(filters, subject.Transitions(string(a)), subject.ShadowTransitions(string(a)))
	}
	return r.read(ctx, subject.StreamTransitions, streamRange{filters: filters}, func(m jetstream.Msg, _ *jetstream.MsgMetadata) error {
		var p membership.Published
		if err := p.UnmarshalJSON(m.Data()); err != nil {
			return fmt.Errorf("%s: %w", m.Subject(), err)
		}
		each(&p)
		return nil
	})
}

// ErrEnough is returned by a callback to stop reading a stream.
var ErrEnough = errors.New("enough is read")

// streamRange selects the messages to read from a stream.
type streamRange struct {
	filters []string // subjects; empty means all
	from    int64    // Unix milliseconds; 0 is the beginning
	after   uint64   // a sequence, if not 0; it overrides from
	newest  bool     // only the newest message of each subject

	// For a [source]:
	earlier []journal.Message // precede the others
	last    uint64            // a sequence, if not 0
}

// read calls each for the selected messages that a stream has now, in order.
func (r *Installation) read(ctx context.Context, stream string, part streamRange, each func(jetstream.Msg, *jetstream.MsgMetadata) error) error {
	config := jetstream.OrderedConsumerConfig{FilterSubjects: part.filters}
	if part.from > 0 && part.after == 0 {
		from := time.UnixMilli(part.from)
		config.DeliverPolicy, config.OptStartTime = jetstream.DeliverByStartTimePolicy, &from
	}
	if part.after > 0 {
		config.DeliverPolicy, config.OptStartSeq = jetstream.DeliverByStartSequencePolicy, part.after+1
	}
	if part.newest {
		config.DeliverPolicy = jetstream.DeliverLastPerSubjectPolicy
	}
	consumer, err := r.streams.OrderedConsumer(ctx, stream, config)
	if err != nil {
		return fmt.Errorf("read %s: %w", stream, err)
	}
	defer r.release(consumer)
	if consumer.CachedInfo().NumPending == 0 {
		return nil
	}
	messages, err := consumer.Messages()
	if err != nil {
		return fmt.Errorf("read %s: %w", stream, err)
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return errors.Join(context.Cause(ctx), fmt.Errorf("read %s: %w", stream, err))
		}
		meta, err := m.Metadata()
		if err == nil {
			err = each(m, meta)
		}
		if err != nil || meta.NumPending == 0 {
			return err
		}
	}
}

// release deletes a consumer without waiting. The client library leaves it on the server for five minutes, where it
// counts against the stream's limit.
func (r *Installation) release(consumer jetstream.Consumer) {
	if info := consumer.CachedInfo(); info != nil {
		_ = r.conn.NATS().Publish(jetstream.DefaultAPIPrefix+"CONSUMER.DELETE."+info.Stream+"."+info.Name, nil) // otherwise it expires
	}
}

// erasures are the users who were erased from one partition.
type erasures struct {
	list   *partition.ErasureList
	legacy []partition.Nobody // erased by a release without the list
}

func (r *Installation) erasures(ctx context.Context, p int) (gone erasures, err error) {
	checkpoint, err := r.conn.Checkpoint(ctx, p)
	if err != nil {
		return gone, err
	}
	if checkpoint != nil {
		gone.legacy = checkpoint.Nobody
	}
	gone.list, err = r.conn.ErasureList(ctx, p)
	return gone, err
}

// dropsTransfer reports whether a transfer's recipient has been erased since its link.
func (e erasures) dropsTransfer(payload []byte) bool {
	t, err := rules.DecodeHead(payload)
	return err == nil && (t.Link.At <= partition.ErasedAt(e.legacy, t.To) || e.list.DropsTransfer(t, math.MaxUint64))
}
