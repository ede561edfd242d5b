package recorded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/replay"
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
	logs    *journal.Journal

	takeover *logform.Cache
}

// Of returns a reader of conn's installation. The caller closes conn.
func Of(ctx context.Context, conn *bus.Conn) (*Installation, error) {
	r := &Installation{conn: conn, takeover: new(logform.Cache)}
	var err error
	if r.Settings, err = conn.Installation(ctx); err == nil {
		r.streams, err = jetstream.New(conn.NATS())
	}
	if err == nil {
		r.logs, err = journal.New(conn.NATS(), r.Settings.Partitions)
	}
	return r, err
}

// SessionConfig returns the installation's settings for every user's state.
func SessionConfig(in *bus.Installation) session.Config {
	return session.Config{
		Idle: in.Idle, Forget: in.ForgetKeys, LinkCalls: in.LinkCalls,
		NoActivity: in.NoActivity, NoActivityBefore: in.NoActivityBefore,
	}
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
	return r.source(p, bus.Range{})(ctx, from, func(m *replay.Message) error { return each(&Message{m.Message, Gift(m.Origin)}) })
}

// source reads a part of a partition's log, after some earlier messages.
func (r *Installation) source(p int, part bus.Range, earlier ...journal.Message) replay.Source {
	return func(ctx context.Context, since int64, each func(*replay.Message) error) error {
		d, err := r.decoder(ctx, p)
		if err != nil {
			return err
		}
		if err := r.takeover.Fetch(ctx, r.conn.NATS()); err != nil {
			return err
		}
		for _, m := range earlier {
			logged := partition.Message{Kind: m.Kind, Time: time.UnixMilli(m.At).UnixNano(), Seq: m.Sequence, Encoding: m.Encoding, Payload: m.Body}
			logged.PublishID, logged.WholeOnly = m.PublishID, m.WholeOnly
			if err := each(d.Decode(logged)); err != nil {
				return err
			}
		}
		part.Since = since
		return r.conn.Scan(ctx, subject.LogStream(p), part, func(m *jetstream.RawStreamMsg) error {
			return each(d.Decode(replay.Logged(m, r.takeover.End(p))))
		})
	}
}

// ofKinds reads a partition's messages of some kinds, or all without any.
func (r *Installation) ofKinds(p int, kinds ...subject.Kind) replay.Source {
	var part bus.Range
	for _, kind := range kinds {
		part.Filters = append(part.Filters, subject.Log(p, kind))
	}
	return r.source(p, part)
}

// decoder returns a decoder that knows a partition's erasures.
func (r *Installation) decoder(ctx context.Context, p int) (*replay.Decoder, error) {
	checkpoint, err := r.checkpoint(ctx, p)
	if err != nil {
		return nil, err
	}
	erased, err := r.conn.ErasureList(ctx, p)
	return &replay.Decoder{Erased: erased, Legacy: checkpoint.Nobody}, err
}

// ErasureList returns a partition's erasures as they are stored now.
func (r *Installation) ErasureList(ctx context.Context, p int) (*partition.ErasureList, error) {
	return r.conn.ErasureList(ctx, p)
}

// checkpoint returns a partition's checkpoint, which is zero if it has none.
func (r *Installation) checkpoint(ctx context.Context, p int) (*partition.Checkpoint, error) {
	c, err := r.conn.Checkpoint(ctx, p)
	return cmp.Or(c, &partition.Checkpoint{}), err
}

// lastOf returns the last message of a kind in a partition's log, or nil.
func (r *Installation) lastOf(ctx context.Context, p int, kind subject.Kind) (m *jetstream.RawStreamMsg, err error) {
	stream, err := r.streams.Stream(ctx, subject.LogStream(p))
	if err == nil {
		m, err = stream.GetLastMsgForSubject(ctx, subject.Log(p, kind))
	}
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, fmt.Errorf("read %s: %w", subject.LogStream(p), err)
	}
	return m, nil
}

// Transitions calls each for the stored transitions of the given audiences.
func (r *Installation) Transitions(ctx context.Context, audiences []membership.AudienceKey, each func(*membership.Published)) error {
	// With several filters, the server would hold the stream while it reads all files between two matches.
	return r.conn.Scan(ctx, subject.StreamTransitions, bus.Range{}, func(m *jetstream.RawStreamMsg) error {
		audience, _, _ := subject.ParseTransition(m.Subject)
		if len(audiences) > 0 && !slices.Contains(audiences, membership.AudienceKey(audience)) {
			return nil
		}
		var p membership.Published
		if err := p.UnmarshalJSON(m.Data); err != nil {
			return fmt.Errorf("%s: %w", m.Subject, err)
		}
		each(&p)
		return nil
	})
}

// ErrEnough is returned by a callback to stop reading a stream.
var ErrEnough = replay.ErrEnough
