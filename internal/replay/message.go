package replay

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Origin identifies a transfer: the sending partition, and the position there that caused it.
type Origin struct {
	Sender int
	At     membership.Position
}

// Message is a decoded message of a log.
type Message struct {
	dryrun.Message
	Origin Origin // of a transfer
}

// Key returns the user to whom the message is addressed, or "".
func (m *Message) Key() (key membership.UserKey) {
	if m.Kind == rules.EventInput || m.Kind == rules.TraitsInput {
		key, _ = rules.SenderOf(m.Body)
	} else if t := m.Transfer(); t != nil {
		key = t.To
	}
	return key
}

// Transfer returns the head of a transfer, or nil for another message.
func (m *Message) Transfer() *rules.Transfer {
	if m.Kind != rules.TransferInput {
		return nil
	}
	t, _ := rules.DecodeHead(m.Body) // nil if it is unreadable
	return t
}

// Response returns the head of a transfer that responds to a link, with or without a history, or nil.
func (m *Message) Response() *rules.Transfer {
	t := m.Transfer()
	if t == nil || m.Recalled > 0 {
		return nil
	}
	if t.Kind != rules.HistoryTransfer && t.Kind != rules.ResponseTransfer {
		return nil
	}
	return t
}

// Logged converts a stored message of a log, which has the earlier rules up to legacy.
func Logged(m *jetstream.RawStreamMsg, legacy logform.End) partition.Message {
	_, kind, _ := subject.ParseLog(m.Subject)
	out := partition.Message{Kind: kind, Time: m.Time.UnixNano(), Seq: m.Sequence, Payload: m.Data}
	out.Encoding, out.PublishID = legacy.Read(out.Seq, out.Time, m.Header, m.Data)
	out.WholeOnly = legacy.WholeOnly(out.Seq, out.Time)
	return out
}

// Decoder decodes a log's messages in order. As in a live partition, one that is unreadable, repeated or erased only
// advances time. The zero value knows of no erasure.
type Decoder struct {
	Erased *partition.ErasureList
	Legacy []partition.Nobody // erased by a release without the list

	taken map[int]membership.Position // each sender's last transfer
}

// Decode decodes the next message.
func (d *Decoder) Decode(m partition.Message) *Message {
	in := &Message{Message: dryrun.Message{Kind: rules.TickInput, At: m.Time / int64(time.Millisecond), Seq: m.Seq, Encoding: m.Encoding, Body: m.Payload}}
	in.PublishID, in.WholeOnly = m.PublishID, m.WholeOnly
	switch m.Kind {
	case subject.KindEvents:
		in.Kind = rules.EventInput
	case subject.KindTraits:
		in.Kind = rules.TraitsInput
	case subject.KindRules:
		in.Revision, _ = partition.DecodeRules(m.Payload) // 0 if it is unreadable
	case subject.KindTransfers:
		d.decodeTransfer(in)
	default:
	}
	if d.Erased.Drops(&m) {
		in.Kind, in.Body = rules.TickInput, nil
	}
	return in
}

func (d *Decoder) decodeTransfer(in *Message) {
	t, err := partition.DecodeTransfer(in.Body)
	if err != nil || d.DropsTransfer(t.Payload) {
		return
	}
	if d.taken == nil {
		d.taken = make(map[int]membership.Position)
	}
	switch {
	case t.Recalled() > 0:
		in.Recalled, in.Span = t.Recalled(), t.Position.Order
	case t.Position.Compare(d.taken[t.Sender]) > 0:
		d.taken[t.Sender] = t.Position
		in.Origin = Origin{t.Sender, t.Position}
	default:
		return
	}
	in.Kind, in.Body = rules.TransferInput, t.Payload
}

// DropsTransfer reports whether a transfer's recipient has been erased since its link, or is an address, which
// no replay may take for a user.
func (d *Decoder) DropsTransfer(payload []byte) bool {
	t, err := rules.DecodeHead(payload)
	return err == nil && (address.IsKey(t.To) || t.Link.At <= partition.ErasedAt(d.Legacy, t.To) || d.Erased.DropsTransfer(t, math.MaxUint64))
}

// ErrEnough is returned by a callback to stop reading.
var ErrEnough = errors.New("enough is read")

// Source reads messages of one log in order, until each returns an error. It may skip those before since, in Unix
// milliseconds.
type Source func(ctx context.Context, since int64, each func(*Message) error) error

// Read calls the source, and treats [ErrEnough] as a success.
func (s Source) Read(ctx context.Context, since int64, each func(*Message) error) error {
	if err := s(ctx, since, each); !errors.Is(err, ErrEnough) {
		return err
	}
	return nil
}

// Of omits the messages of the users who are not wanted.
func (s Source) Of(wanted func(membership.UserKey) bool) Source {
	if wanted == nil {
		return s
	}
	return func(ctx context.Context, since int64, each func(*Message) error) error {
		return s(ctx, since, func(m *Message) error {
			if key := m.Key(); key == "" || wanted(key) {
				return each(m)
			}
			return nil
		})
	}
}

// Below returns the messages below a sequence, for a backfill.
func (s Source) Below(ctx context.Context, seq uint64) dryrun.Past {
	return func(since int64, each func(dryrun.Message)) error {
		return s.Read(ctx, since, func(m *Message) error {
			if m.Seq >= seq {
				return ErrEnough
			}
			each(m.Message)
			return nil
		})
	}
}

// FirstRevision returns the revision that the source's first rule change replaces, or newest if it has none.
func (s Source) FirstRevision(ctx context.Context, newest uint64) (uint64, error) {
	revision := newest
	err := s.Read(ctx, 0, func(m *Message) error {
		if m.Revision == 0 {
			return nil
		}
		revision, _ = partition.RevisionBefore(m.Body)
		return ErrEnough
	})
	return revision, err
}
