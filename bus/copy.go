package bus

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// Stored is a message as a stream holds it.
type Stored struct {
	Subject string
	Header  []byte // as it goes over the wire; nil if there is none
	Data    []byte
	Seq     uint64
	Time    int64 // Unix nanoseconds
}

// StreamState is what a stream's leader says of it.
type StreamState struct {
	Config   json.RawMessage // as the server has it
	Messages uint64
	Bytes    uint64
	First    uint64
	Last     uint64
}

// StreamState asks a stream's leader.
func (c *Conn) StreamState(ctx context.Context, stream string) (StreamState, error) {
	var r struct {
		Config json.RawMessage `json:"config"`
		State  struct {
			streamState
			Bytes uint64 `json:"bytes"`
		} `json:"state"`
	}
	err := c.persevere(ctx, c.cfg.Patience, "get the state of "+stream, func() error {
		return c.call(ctx, &c.gates.api, apiStreamInfo+stream, nil, &r)
	})
	return StreamState{Config: r.Config, Messages: r.State.Messages, Bytes: r.State.Bytes, First: r.State.First, Last: r.State.Last}, err
}

// roundsMax is how often a copy goes on to where the stream ends by then, before
// it asks for the subjects that it lacks.
const roundsMax = 3

// Copy gives each the messages of a stream in order, while it is being written.
// Of every subject it gives one that was the last at some instant after it began.
//
// A message that has gone before it was read has gone because of a later one. So
// the copy goes on to what was stored meanwhile, which is less each time, and
// then asks for each subject that it has not seen. The server's own snapshots
// end where the stream did when they began, and lack what was stored anew since;
// and what a consumer says of how much is left is wrong while that goes on.
func (c *Conn) Copy(ctx context.Context, stream string, each func(Stored) error) error {
	seed, seen, last := maphash.MakeSeed(), make(map[uint64]struct{}), uint64(0)
	for range roundsMax {
		state, err := c.StreamState(ctx, stream)
		if err != nil {
			return err
		}
		err = c.copy(ctx, stream, last, state.Last, func(m Stored) error {
			seen[maphash.String(seed, m.Subject)] = struct{}{}
			return each(m)
		})
		if err != nil {
			return err
		}
		last = state.Last
	}
	missing, err := c.missing(ctx, stream, last, func(subj string) bool {
		_, ok := seen[maphash.String(seed, subj)]
		return ok
	})
	for i := range missing {
		if err == nil {
			err = each(missing[i])
		}
	}
	return err
}

// missing returns the last message of each subject that was not seen, in order.
// They all lie after what was read.
func (c *Conn) missing(ctx context.Context, stream string, read uint64, seen func(subj string) bool) ([]Stored, error) {
	subjects, err := c.subjects(ctx, stream)
	if err != nil {
		return nil, fmt.Errorf("subjects of %s: %w", stream, err)
	}
	var found []Stored
	for subj := range subjects {
		if seen(subj) {
			continue
		}
		var m *storedMessage
		err := c.persevere(ctx, c.cfg.Patience, "read the last message of a subject", func() (err error) {
			m, err = c.getMessageWait(ctx, stream, getQuery{Last: subj})
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("message of %s: %w", stream, err)
		}
		if m != nil && m.Seq > read {
			found = append(found, Stored{Subject: m.Subject, Header: m.Headers, Data: m.Data, Seq: m.Seq, Time: m.Time.UnixNano()})
		}
	}
	slices.SortFunc(found, func(a, b Stored) int { return cmp.Compare(a.Seq, b.Seq) })
	return found, nil
}

// subjects returns those that a stream has messages on. The client would wait five
// seconds for the server to list them, which takes longer the more there are.
func (c *Conn) subjects(ctx context.Context, stream string) (subjects map[string]uint64, err error) {
	err = c.persevere(ctx, c.cfg.Patience, "list the subjects of "+stream, func() error {
		patient, cancel := context.WithTimeout(ctx, longLimit)
		defer cancel()
		s, err := c.js.Stream(patient, stream)
		if err != nil {
			return err
		}
		info, err := s.Info(patient, jetstream.WithSubjectFilter(">"))
		if err == nil {
			subjects = info.State.Subjects
		}
		return err
	})
	return subjects, err
}

// CopyTo gives each the messages of a stream in order up to the sequence end, where
// nothing is stored in the place of another.
func (c *Conn) CopyTo(ctx context.Context, stream string, end uint64, each func(Stored) error) error {
	return c.copy(ctx, stream, 0, end, each)
}

// CopyAfter is [Conn.CopyTo] for the messages after the sequence last.
func (c *Conn) CopyAfter(ctx context.Context, stream string, last, end uint64, each func(Stored) error) error {
	return c.copy(ctx, stream, last, end, each)
}

// sweepPart gives each the messages after *last and up to end, and advances *last. It stops
// after an empty message, which ends a server's responses to another account, so call it
// until *last stays or reaches end.
func (c *Conn) sweepPart(ctx context.Context, stream string, last *uint64, end uint64, each func(*nats.Msg, metadata) error) error {
	from := consumerConfig{Deliver: deliverFrom, StartSeq: *last + 1}
	return c.sweep(ctx, stream, from, end, func(m *nats.Msg, meta metadata) error {
		if meta.seq > end {
			return errEnough
		}
		if meta.seq <= *last {
			return nil
		}
		*last = meta.seq
		err := each(m, meta)
		if err == nil && (meta.seq == end || len(m.Data) == 0 && len(m.Header) == 0) {
			return errEnough
		}
		return err
	})
}

// copy gives each the messages after a sequence and up to another.
func (c *Conn) copy(ctx context.Context, stream string, last, end uint64, each func(Stored) error) error {
	if last >= end {
		return nil
	}
	part := func() error {
		return c.sweepPart(ctx, stream, &last, end, func(m *nats.Msg, meta metadata) error {
			return each(Stored{Subject: m.Subject, Header: wireHeader(m.Header), Data: m.Data, Seq: meta.seq, Time: meta.time})
		})
	}
	for {
		before := last
		if err := c.persevere(ctx, c.cfg.Patience, "copy "+stream, part); err != nil || last == before || last >= end {
			return err
		}
	}
}

// wireHeader writes headers as a client does.
func wireHeader(h nats.Header) []byte {
	if len(h) == 0 {
		return nil
	}
	var b bytes.Buffer
	b.WriteString("NATS/1.0\r\n")
	_ = http.Header(h).Write(&b) // a buffer takes everything
	b.WriteString("\r\n")
	return b.Bytes()
}

// Durables returns the durable consumers of a stream.
func (c *Conn) Durables(ctx context.Context, stream string) (found []*jetstream.ConsumerInfo, err error) {
	err = c.persevere(ctx, c.cfg.Patience, "list the consumers of "+stream, func() error {
		found, err = c.durables(ctx, stream)
		return err
	})
	return found, err
}

func (c *Conn) durables(ctx context.Context, stream string) ([]*jetstream.ConsumerInfo, error) {
	s, err := c.js.Stream(ctx, stream)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", stream, err)
	}
	var out []*jetstream.ConsumerInfo
	list := s.ListConsumers(ctx)
	for info := range list.Info() {
		if info.Config.Durable != "" {
			out = append(out, info)
		}
	}
	if err := list.Err(); err != nil {
		return nil, fmt.Errorf("consumers of %s: %w", stream, err)
	}
	return out, nil
}

// Streams is [Installation.Streams] for a new installation of so many partitions.
func Streams(partitions int) []string {
	return (&Installation{Partitions: partitions}).sharded().Streams()
}

// PossibleStreams returns every name that [Installation.Streams] may return, in that order.
func PossibleStreams() []string {
	return slices.Insert(largestInstallation().Streams(), 1, subject.Unsharded.Stream(0))
}

// Streams returns the names of the streams that the installation
// keeps its state in, in the order in which they are to be copied
// while it runs. Who works on what now is not among them.
//
// Each is read after those that speak of it. A session is saved only when its
// transitions are stored (rule 4), a checkpoint when its sessions are, and what
// the logs have beyond both is read again by whoever takes over. The logs name
// revisions of the definitions.
func (i *Installation) Streams() []string {
	names := slices.Concat([]string{bucketStream(subject.BucketCheckpoints)}, stateStreams(i), []string{subject.StreamTransitions})
	for p := range i.Partitions {
		names = append(names, subject.LogStream(p))
	}
	return append(names, bucketStream(subject.BucketDefinitions), bucketStream(subject.BucketKeys), subject.StreamRejected, subject.StreamStrays, subject.StreamParked, bucketStream(subject.BucketInstallation))
}
