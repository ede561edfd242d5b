package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// batchMax bounds the messages that are read at once.
	batchMax = 500
	// searchTimeout bounds the search for a user's events. The response has those found by then.
	searchTimeout = 250 * time.Millisecond
	// bodiesMax bounds the bodies in a response, which is one NATS message.
	bodiesMax = 384 << 10
)

// Journal reads the logs of an installation. It is safe for concurrent use.
type Journal struct {
	streams    jetstream.JetStream
	partitions int
	decoder    *rules.RuleSet // an empty rule set, which decodes an event's envelope but no properties
	census     *census
	takeover   logform.Cache // fetched by each method that reads messages from a log
}

// New returns a journal that reads over nc. The caller closes the connection.
func New(nc *nats.Conn, partitions int) (*Journal, error) {
	streams, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	decoder, err := rules.Compile(0, nil)
	return &Journal{streams: streams, partitions: partitions, decoder: decoder, census: newCensus()}, err
}

// Event is one event or trait update as it was recorded.
type Event struct {
	Partition int    `json:"partition"`
	Sequence  uint64 `json:"sequence"` // in the partition's log
	// At is the ingestion time and Occurred the event time, which is never later. Both are Unix milliseconds.
	At        int64              `json:"at"`
	Occurred  int64              `json:"occurred"`
	Key       membership.UserKey `json:"key"`
	Type      string             `json:"type"` // track, page, screen, identify, group, alias; or traits for a trait update
	Name      string             `json:"name,omitempty"`
	MessageID string             `json:"messageId,omitempty"`
	Body      json.RawMessage    `json:"body" raw:"object"` // as received, with MessagePack converted to JSON
	// Ignored says, in a timeline, which of its traits did not count.
	Ignored string `json:"ignored,omitempty"`
	// RetryID is [rules.Event.RetryID].
	RetryID string `json:"-"`
	// Duplicate says, in a timeline, that it was dropped because it repeats an earlier event of the same page.
	Duplicate bool `json:"duplicate,omitempty"`

	ids eventIDs
}

// read passes a stream's messages from one sequence up to another to each. It skips deleted ones.
func (j *Journal) read(ctx context.Context, stream string, from, to uint64, each func(*jetstream.RawStreamMsg)) error {
	if err := j.takeover.Fetch(ctx, j.streams.Conn()); err != nil {
		return err
	}
	for ; from <= to && ctx.Err() == nil; from += batchMax {
		size := min(batchMax, to-from+1)
		batch, err := collect(jetstreamext.GetBatch(ctx, j.streams, stream, int(size), jetstreamext.GetBatchSeq(from)))
		if err != nil {
			return err
		}
		for _, m := range batch {
			if m.Sequence < from+size {
				each(m)
			}
		}
	}
	return ctx.Err()
}

// CopiedEvent returns the JSON of the event that a transfer copies to an entity, or nil for any other transfer.
// The decoder may be any rule set.
func CopiedEvent(decoder *rules.RuleSet, transfer []byte) []byte {
	envelope, err := partition.DecodeTransfer(transfer)
	if err != nil {
		return nil
	}
	t, err := decoder.DecodeRecorded(envelope.Payload, 0, 0)
	if err != nil || t.Kind != rules.CopyTransfer {
		return nil
	}
	return []byte(t.Body())
}

// received is [Journal.event] for the history of one key, which includes an entity's copies.
func (j *Journal) received(p int, m *jetstream.RawStreamMsg) *Event {
	if _, kind, _ := subject.ParseLog(m.Subject); kind != subject.KindTransfers {
		return j.event(p, m)
	}
	copied := j.event(p, &jetstream.RawStreamMsg{
		Subject: subject.Log(p, subject.KindEvents), Sequence: m.Sequence, Time: m.Time, Data: CopiedEvent(j.decoder, m.Data),
	})
	if copied != nil {
		copied.ids.retry = "" // the copies of different users may share it
	}
	return copied
}

// receivedOnce returns [Journal.received] for one pass over a log. It skips a transfer that the pass has already
// met, because a sender repeats those whose acknowledgement it misses.
func (j *Journal) receivedOnce() func(p int, m *jetstream.RawStreamMsg) *Event {
	met := make(map[replay.Origin]bool)
	return func(p int, m *jetstream.RawStreamMsg) *Event {
		if _, kind, _ := subject.ParseLog(m.Subject); kind == subject.KindTransfers {
			t, err := partition.DecodeTransfer(m.Data)
			if err != nil {
				return nil
			}
			origin := replay.Origin{Sender: t.Sender, At: t.Position}
			if met[origin] {
				return nil
			}
			met[origin] = true
		}
		return j.received(p, m)
	}
}

// event decodes a log message. It returns nil for an invalid one, and for any that is neither an event nor a
// trait update.
func (j *Journal) event(partition int, m *jetstream.RawStreamMsg) *Event {
	logged := replay.Logged(m, j.takeover.End(partition))
	kind, encoding := logged.Kind, logged.Encoding
	out := &Event{Partition: partition, Sequence: m.Sequence, At: m.Time.UnixMilli()}
	var occurred int64 // Never without a timestamp
	switch kind {
	case subject.KindEvents:
		ev, err := j.decoder.DecodeEvent(m.Data, encoding)
		if err != nil {
			return nil
		}
		out.Key = ev.Key
		out.Type = audience.CallTypes()[ev.Call]
		out.Name = ev.Name
		out.MessageID = ev.MessageID
		occurred = ev.Timestamp
		ev.SetPublishID(logged.PublishID, m.Data)
		out.RetryID = ev.RetryID()
		if ev.Import == nil {
			out.ids = eventIDs{retry: out.RetryID, dedup: ev.DedupID}
		}
	case subject.KindTraits:
		u, err := rules.DecodeTraits(m.Data, encoding)
		if err != nil {
			return nil
		}
		out.Key = u.Key
		out.Type = "traits"
		occurred = u.Timestamp
	default:
		return nil
	}
	out.Occurred = out.At
	if occurred != membership.Never {
		out.Occurred = min(occurred, out.At)
	}
	text, err := rules.JSONText(m.Data, encoding)
	if err != nil {
		return nil
	}
	out.Body = json.RawMessage(text)
	return out
}

// last returns the sequence of a log's last event or trait update, or 0. With copies, a transfer counts too.
func (j *Journal) last(ctx context.Context, partition int, copies bool) (uint64, error) {
	subjects := []string{subject.Log(partition, subject.KindEvents), subject.Log(partition, subject.KindTraits)}
	if copies {
		subjects = append(subjects, subject.Log(partition, subject.KindTransfers))
	}
	all, err := collect(jetstreamext.GetLastMsgsFor(ctx, j.streams, subject.LogStream(partition), subjects))
	last := uint64(0)
	for _, m := range all {
		last = max(last, m.Sequence)
	}
	return last, cmp.Or(err, ctx.Err())
}

// collect gathers the messages from the results of a batch request. An empty batch is no error.
func collect(messages iter.Seq2[*jetstream.RawStreamMsg, error], err error) ([]*jetstream.RawStreamMsg, error) {
	if err != nil {
		return nil, err
	}
	var all []*jetstream.RawStreamMsg
	for m, err := range messages {
		if errors.Is(err, jetstreamext.ErrNoMessages) {
			break
		}
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// atOnce is how many logs are read concurrently, and singlesAtOnce how many single
// messages. With fewer of those in flight, round trips would dominate.
const atOnce, singlesAtOnce = 8, 128
