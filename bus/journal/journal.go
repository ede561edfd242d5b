package journal

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// stretchMax bounds the messages that are read at once.
	stretchMax = 500
	// answerMax bounds how long a person's events are looked for: what is found by
	// then is told.
	answerMax = 250 * time.Millisecond
	// bodiesMax bounds the bodies in one answer, which is one message of NATS.
	bodiesMax = 384 << 10
)

// Journal reads the logs of an installation. It is safe for concurrent use.
type Journal struct {
	streams    jetstream.JetStream
	partitions int
	nothing    *rules.RuleSet // reads of an event what it is, and no values
	census     *census
}

// New returns a journal that reads over a connection which somebody else closes.
func New(nc *nats.Conn, partitions int) (*Journal, error) {
	streams, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	nothing, err := rules.Compile(0, nil)
	return &Journal{streams, partitions, nothing, newCensus()}, err
}

// Event is one event or trait update as it was recorded.
type Event struct {
	Partition int    `json:"partition"`
	Sequence  uint64 `json:"sequence"` // in the partition's log
	// At is when it reached the log, and Occurred when it happened, which is not
	// later. Both are Unix milliseconds.
	At        int64              `json:"at"`
	Occurred  int64              `json:"occurred"`
	Key       membership.UserKey `json:"key"`
	Type      string             `json:"type"` // track, page, screen, identify, group, alias; or traits for a trait update
	Name      string             `json:"name,omitempty"`
	MessageID string             `json:"messageId,omitempty"`
	Body      json.RawMessage    `json:"body" raw:"object"` // as it came; what came as MessagePack is JSON here
}

// read gives the messages of a stream from a sequence up to another, at most
// [stretchMax] of them; those that were removed are not there.
func (j *Journal) read(ctx context.Context, stream string, from, to uint64, each func(*jetstream.RawStreamMsg)) error {
	most := min(stretchMax, to-from+1)
	messages, err := jetstreamext.GetBatch(ctx, j.streams, stream, int(most), jetstreamext.GetBatchSeq(from))
	if err != nil {
		return err
	}
	for m, err := range messages {
		switch {
		case errors.Is(err, jetstreamext.ErrNoMessages):
			return nil
		case err != nil:
			return err
		case m.Sequence <= to: // the rest is read nevertheless, since it is on its way
			each(m)
		}
	}
	return ctx.Err()
}

// event reads what a message of a log says of itself. It is nil for one that is
// neither an event nor a trait update, or could not be used.
func (j *Journal) event(partition int, m *jetstream.RawStreamMsg) *Event {
	_, kind, _ := subject.ParseLog(m.Subject)
	encoding := membership.JSON
	if strings.HasPrefix(m.Header.Get("Content-Type"), "application/msgpack") {
		encoding = membership.MessagePack
	}
	out := &Event{Partition: partition, Sequence: m.Sequence, At: m.Time.UnixMilli()}
	var occurred int64 // Never if it does not say
	switch kind {
	case subject.KindEvents:
		ev, err := j.nothing.DecodeEvent(m.Data, encoding)
		if err != nil {
			return nil
		}
		out.Key, out.Type, out.Name, out.MessageID, occurred = ev.Key, audience.CallTypes()[ev.Call], ev.Name, ev.MessageID, ev.Timestamp
	case subject.KindTraits:
		u, err := rules.DecodeTraits(m.Data, encoding)
		if err != nil {
			return nil
		}
		out.Key, out.Type, occurred = u.Key, "traits", u.Timestamp
	default:
		return nil
	}
	if out.Occurred = out.At; occurred != membership.Never {
		out.Occurred = min(occurred, out.At)
	}
	text, err := rules.JSONText(m.Data, encoding)
	if err != nil {
		return nil
	}
	out.Body = json.RawMessage(text)
	return out
}

// last is the sequence of the last event or trait update of a log, 0 if there is
// none.
func (j *Journal) last(ctx context.Context, partition int) (uint64, error) {
	messages, err := jetstreamext.GetLastMsgsFor(ctx, j.streams, subject.LogStream(partition),
		[]string{subject.Log(partition, subject.KindEvents), subject.Log(partition, subject.KindTraits)})
	if err != nil {
		return 0, err
	}
	all, err := collect(messages)
	last := uint64(0)
	for _, m := range all {
		last = max(last, m.Sequence)
	}
	return last, errors.Join(err, ctx.Err())
}

// collect takes all that the server gives; nothing is no error.
func collect(messages iter.Seq2[*jetstream.RawStreamMsg, error]) ([]*jetstream.RawStreamMsg, error) {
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

// atOnce is how many logs, or registers, are read at a time, and singlesAtOnce how many single
// messages: with few of them on their way, who waits waits for the way.
const atOnce, singlesAtOnce = 8, 128

// together calls each with 0 to n-1, so many at a time, and joins the errors.
func together(n, atOnce int, each func(i int) error) error {
	var reading sync.WaitGroup
	errs := make([]error, n)
	slots := make(chan struct{}, atOnce)
	for i := range n {
		slots <- struct{}{}
		reading.Go(func() {
			defer func() { <-slots }()
			errs[i] = each(i)
		})
	}
	reading.Wait()
	return errors.Join(errs...)
}
