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

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Stored is a message in a stream.
type Stored struct {
	Subject string
	Header  []byte // in wire format; nil if there is none
	Data    []byte
	Seq     uint64
	Time    int64 // Unix nanoseconds
}

// StreamState is a stream's state, as reported by its leader.
type StreamState struct {
	Config   json.RawMessage // the server's JSON
	Messages uint64
	Bytes    uint64
	First    uint64
	Last     uint64
}

// StreamState reads a stream's state from its leader.
func (c *Conn) StreamState(ctx context.Context, stream string) (StreamState, error) {
	info, err := retried(ctx, c, "get the state of "+stream, func() (jsclient.StreamInfo, error) {
		return c.client.StreamInfo(ctx, stream)
	})
	state := info.State
	return StreamState{Config: info.Config, Messages: state.Messages, Bytes: state.Bytes, First: state.First, Last: state.Last}, err
}

// copyRounds is how often Copy catches up with the stream's end before it fetches the missing subjects one by
// one.
const copyRounds = 3

// Copy passes a stream's messages to each, in order, while the stream is being written. For every subject it
// includes a message that was the latest at some time after the call began.
//
// A message disappears before it is read only if a later one replaced it. So Copy continues through the newer
// messages, which are fewer in each round, and then fetches every subject that it has not seen. The server's
// own snapshots would not do: they stop at the stream's original end, and so lack the subjects rewritten
// since. A consumer's pending count is also wrong during writes.
func (c *Conn) Copy(ctx context.Context, stream string, each func(Stored) error) error {
	seed := maphash.MakeSeed()
	seen := make(map[uint64]struct{})
	var last uint64
	for range copyRounds {
		state, err := c.StreamState(ctx, stream)
		if err != nil {
			return err
		}
		err = c.CopyAfter(ctx, stream, last, state.Last, func(m Stored) error {
			seen[maphash.String(seed, m.Subject)] = struct{}{}
			return each(m)
		})
		if err != nil {
			return err
		}
		last = state.Last
	}
	missing, err := c.unseenMessages(ctx, stream, last, func(subj string) bool {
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

// unseenMessages returns the last message of each unseen subject, in stream order. All of them follow the
// sequence read.
func (c *Conn) unseenMessages(ctx context.Context, stream string, read uint64, seen func(subj string) bool) ([]Stored, error) {
	subjects, err := c.listSubjects(ctx, stream, ">")
	if err != nil {
		return nil, fmt.Errorf("subjects of %s: %w", stream, err)
	}
	var found []Stored
	for _, subj := range subjects {
		if seen(subj) {
			continue
		}
		m, err := retried(ctx, c, "read the last message of a subject", func() (*jsclient.Message, error) {
			return c.client.Get(ctx, stream, jsclient.Query{Last: subj})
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

// listSubjects is [Conn.subjectsOf] with retries. It returns each subject once, although pages overlap during writes.
func (c *Conn) listSubjects(ctx context.Context, stream, filter string) ([]string, error) {
	subjects, err := retried(ctx, c, "list the subjects of "+stream, func() ([]string, error) {
		return c.client.Subjects(ctx, stream, filter)
	})
	slices.Sort(subjects)
	return slices.Compact(subjects), err
}

// CopyTo passes a stream's messages up to the sequence end to each, in order. Use it for streams whose
// messages do not replace each other.
func (c *Conn) CopyTo(ctx context.Context, stream string, end uint64, each func(Stored) error) error {
	return c.CopyAfter(ctx, stream, 0, end, each)
}

// CopyAfter is [Conn.CopyTo] for the messages after the sequence last.
func (c *Conn) CopyAfter(ctx context.Context, stream string, last, end uint64, each func(Stored) error) error {
	s := jsclient.Scan{Stream: stream, After: last, End: end, Resume: jsclient.ResumeWithin(ctx, c.log, c.cfg.Patience, "copy "+stream)}
	return c.client.Scan(ctx, &s, func(m *nats.Msg, meta jsclient.Metadata) error {
		return each(Stored{Subject: m.Subject, Header: wireHeader(m.Header), Data: m.Data, Seq: meta.Seq, Time: meta.Time})
	})
}

// wireHeader encodes headers in the wire format.
func wireHeader(h nats.Header) []byte {
	if len(h) == 0 {
		return nil
	}
	var b bytes.Buffer
	b.WriteString("NATS/1.0\r\n")
	_ = http.Header(h).Write(&b) // writing to a buffer cannot fail
	b.WriteString("\r\n")
	return b.Bytes()
}

// Durables returns the durable consumers of a stream.
func (c *Conn) Durables(ctx context.Context, stream string) ([]*jetstream.ConsumerInfo, error) {
	return retried(ctx, c, "list the consumers of "+stream, func() ([]*jetstream.ConsumerInfo, error) {
		s, err := c.js.Stream(ctx, stream)
		if err != nil {
			return nil, fmt.Errorf("stream %s: %w", stream, err)
		}
		return durablesOf(ctx, s)
	})
}

func durablesOf(ctx context.Context, s jetstream.Stream) ([]*jetstream.ConsumerInfo, error) {
	var out []*jetstream.ConsumerInfo
	list := s.ListConsumers(ctx)
	for info := range list.Info() {
		if info.Config.Durable != "" {
			out = append(out, info)
		}
	}
	if err := list.Err(); err != nil {
		return nil, fmt.Errorf("consumers of %s: %w", s.CachedInfo().Config.Name, err)
	}
	return out, nil
}

// Streams is [Installation.Streams] for a new installation with that many partitions.
func Streams(partitions int) []string {
	return (&Installation{Partitions: partitions}).sharded().Streams()
}

// PossibleStreams returns every name that [Installation.Streams] may return, in that order.
func PossibleStreams() []string {
	return slices.Insert(largestInstallation().Streams(), 1, subject.Unsharded.Stream(0))
}

// Streams returns the streams that hold the installation's state, in the order in which a live backup must
// copy them. The buckets of nodes and partition owners are not included.
//
// Each stream follows those that refer to it. A user is saved only after their transitions are stored (rule
// 4), and a checkpoint only after its users are saved. The next owner replays the logs beyond both. The logs
// refer to revisions of the definitions.
func (i *Installation) Streams() []string {
	names := slices.Concat([]string{bucketStream(subject.BucketCheckpoints)}, stateStreams(i), []string{subject.StreamTransitions})
	for p := range i.Partitions {
		names = append(names, subject.LogStream(p))
	}
	return append(names, bucketStream(subject.BucketDefinitions), bucketStream(subject.BucketKeys), subject.StreamRejected, subject.StreamStrays, subject.StreamParked, bucketStream(subject.BucketInstallation))
}

// EachTransition visits the stored transitions after one sequence and up to another, in order and
// without their headers, until visit returns false. It creates a temporary consumer.
func (c *Conn) EachTransition(ctx context.Context, after, last uint64, visit func(Stored) bool) error {
	return c.eachTransition(ctx, nil, after, last, visit)
}

// EachTransitionOf is [Conn.EachTransition] for all that one audience has stored so far.
func (c *Conn) EachTransitionOf(ctx context.Context, audience membership.AudienceKey, visit func(Stored) bool) error {
	state, err := c.StreamState(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	return c.eachTransition(ctx, []string{subject.Transitions(string(audience))}, 0, state.Last, visit)
}

func (c *Conn) eachTransition(ctx context.Context, filters []string, after, last uint64, visit func(Stored) bool) error {
	from := jsclient.ConsumerConfig{StartSeq: after + 1, Filters: filters, Long: filters != nil}
	return c.client.ReadTo(ctx, subject.StreamTransitions, from, last, func(m *nats.Msg, meta jsclient.Metadata) error {
		if !visit(Stored{Subject: m.Subject, Data: m.Data, Seq: meta.Seq, Time: meta.Time}) {
			return jsclient.ErrEnough
		}
		return nil
	})
}
