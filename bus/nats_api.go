package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// The JetStream API subjects that this package calls directly, because the client library has only blocking
// calls for them.
const (
	apiMessageGet     = leader.Prefix
	apiMessageDelete  = "$JS.API.STREAM.MSG.DELETE."
	apiStreamInfo     = "$JS.API.STREAM.INFO."
	apiStreamPurge    = "$JS.API.STREAM.PURGE."
	apiConsumerCreate = "$JS.API.CONSUMER.CREATE."
	apiConsumerDelete = "$JS.API.CONSUMER.DELETE."
	apiConsumerInfo   = "$JS.API.CONSUMER.INFO."
	apiConsumerNext   = "$JS.API.CONSUMER.MSG.NEXT."
	apiDirectGet      = "$JS.API.DIRECT.GET."
)

// JetStream's error codes that this package handles.
const (
	codeNoMessage      = 10037
	codeNoSequence     = 10043
	codeDeleteFailed   = 10057
	codeNoStream       = 10059
	codeWrongLast      = 10071
	codeConsumerExists = 10148 // with other settings
	codeConflict       = 10164 // another write to the subject is in flight
	codeNotMatching    = 10060 // the stream is not the expected one
)

// apiError is an error response of JetStream.
type apiError struct {
	Code        int    `json:"code"`
	ErrCode     int    `json:"err_code"`
	Description string `json:"description"`
}

// Error returns the server's description with its codes.
func (e *apiError) Error() string {
	return fmt.Sprintf("%s (code %d, error %d)", e.Description, e.Code, e.ErrCode)
}

func isCode(err error, code int) bool {
	var e *apiError
	return errors.As(err, &e) && e.ErrCode == code
}

// storedMessage is a message as the stream's leader returns it.
type storedMessage leader.Message

func (m *storedMessage) header() (nats.Header, error) {
	if len(m.Headers) == 0 {
		return nats.Header{}, nil
	}
	return nats.DecodeHeadersMsg(m.Headers)
}

type getReply struct {
	Error   *apiError      `json:"error"`
	Message *storedMessage `json:"message"`
}

// getQuery selects one message: by sequence, the last on a subject, or the first on a subject from a sequence
// on.
type getQuery = leader.Query

// getMessage reads one message from the stream's leader. It passes nil to done if there is none.
func (c *Conn) getMessage(stream string, q getQuery, done func(*storedMessage, error)) {
	c.getLimited(&c.limiters.api, stream, q, done)
}

func (c *Conn) getLimited(l *limiter, stream string, q getQuery, done func(*storedMessage, error)) {
	body, err := json.Marshal(q)
	if err != nil {
		done(nil, err)
		return
	}
	c.request(l, &nats.Msg{Subject: apiMessageGet + stream, Data: body}, func(m *nats.Msg, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		var r getReply
		if err := json.Unmarshal(m.Data, &r); err != nil {
			done(nil, fmt.Errorf("message of %s: %w", stream, err))
			return
		}
		switch {
		case r.Error != nil && r.Error.ErrCode == codeNoMessage:
			done(nil, nil)
		case r.Error != nil:
			done(nil, r.Error)
		default:
			done(r.Message, nil)
		}
	})
}

// getMessageWait is the blocking form of getMessage.
func (c *Conn) getMessageWait(ctx context.Context, stream string, q getQuery) (*storedMessage, error) {
	return c.getLimitedWait(ctx, &c.limiters.reads, stream, q)
}

// getLast reads the last message of a bucket's key from the leader, or nil. It may be a deletion marker.
func (c *Conn) getLast(ctx context.Context, bucket, key string) (*storedMessage, error) {
	return c.getMessageWait(ctx, bucketStream(bucket), getQuery{Last: bucketSubject(bucket, key)})
}

func (c *Conn) getLimitedWait(ctx context.Context, l *limiter, stream string, q getQuery) (*storedMessage, error) {
	return await(ctx, func(done func(*storedMessage, error)) { c.getLimited(l, stream, q, done) })
}

// call sends a JetStream API request and decodes the response into reply, unless that is nil. It returns an
// error response as an [apiError].
func (c *Conn) call(ctx context.Context, l *limiter, subj string, body, reply any) error {
	data := []byte(nil)
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return fmt.Errorf("%s: %w", subj, err)
		}
	}
	m, err := c.requestWait(ctx, l, &nats.Msg{Subject: subj, Data: data})
	if err != nil {
		return fmt.Errorf("%s: %w", subj, err)
	}
	var head struct {
		Error *apiError `json:"error"`
	}
	if err := json.Unmarshal(m.Data, &head); err != nil {
		return fmt.Errorf("%s: %w", subj, err)
	}
	if head.Error != nil {
		return fmt.Errorf("%s: %w", subj, head.Error)
	}
	if reply == nil {
		return nil
	}
	if err := json.Unmarshal(m.Data, reply); err != nil {
		return fmt.Errorf("%s: %w", subj, err)
	}
	return nil
}

// streamState holds a stream's bounds, as reported by its leader.
type streamState struct {
	Messages uint64 `json:"messages"`
	First    uint64 `json:"first_seq"`
	Last     uint64 `json:"last_seq"`
	Deleted  uint64 `json:"num_deleted"` // between first and last
	Subjects uint64 `json:"num_subjects"`
}

func (c *Conn) streamState(ctx context.Context, stream string) (streamState, error) {
	return c.streamStateLimited(ctx, &c.limiters.reads, stream)
}

func (c *Conn) streamStateLimited(ctx context.Context, l *limiter, stream string) (streamState, error) {
	var r struct {
		State streamState `json:"state"`
	}
	err := c.call(ctx, l, apiStreamInfo+stream, nil, &r)
	return r.State, err
}

// subjectsOf lists a stream's subjects that match a filter, in order, as its leader has them. A response
// holds up to 100,000.
func (c *Conn) subjectsOf(ctx context.Context, stream, filter string) (subjects []string, err error) {
	for {
		var r struct {
			Total   int `json:"total"`
			Cluster *struct {
				Leader string `json:"leader"`
			} `json:"cluster"`
			State struct {
				Subjects map[string]uint64 `json:"subjects"`
			} `json:"state"`
		}
		err := c.call(ctx, &c.limiters.long, apiStreamInfo+stream, map[string]any{"subjects_filter": filter, "offset": len(subjects)}, &r)
		if r.Cluster != nil && r.Cluster.Leader == "" { // any replica answers then, and it may lag
			return nil, fmt.Errorf("%s has no leader: %w", stream, jetstream.ErrNoStreamResponse)
		}
		subjects = append(subjects, slices.Sorted(maps.Keys(r.State.Subjects))...)
		if err != nil || len(r.State.Subjects) == 0 || len(subjects) >= r.Total {
			return subjects, err
		}
	}
}

// purge removes the messages on subj (on all subjects if it is empty) below seq (without limit if it is 0),
// and returns their number.
func (c *Conn) purge(ctx context.Context, stream, subj string, seq uint64) (uint64, error) {
	body := jetstream.StreamPurgeRequest{Sequence: seq, Subject: subj}
	var r struct {
		Purged uint64 `json:"purged"`
	}
	err := c.call(ctx, &c.limiters.api, apiStreamPurge+stream, body, &r)
	return r.Purged, err
}

// eraseMessage removes one message, if it exists, and overwrites it on disk.
func (c *Conn) eraseMessage(ctx context.Context, stream string, seq uint64) error {
	return c.deleteMessage(ctx, stream, seq, true)
}

// deleteMessage removes one message, if it is there. Overwriting it rewrites its file.
func (c *Conn) deleteMessage(ctx context.Context, stream string, seq uint64, overwrite bool) error {
	body := map[string]any{"seq": seq, "no_erase": !overwrite}
	err := c.call(ctx, &c.limiters.api, apiMessageDelete+stream, body, nil)
	if isCode(err, codeNoSequence) || (isCode(err, codeDeleteFailed) && isGone(err)) {
		return nil
	}
	return err
}

// isGone distinguishes a missing message from a failed deletion, for which the server uses the same code.
func isGone(err error) bool {
	return strings.Contains(err.Error(), "no message found") || strings.Contains(err.Error(), "deleted message")
}

// isMissing reports whether a bucket or stream does not exist.
func isMissing(err error) bool {
	return errors.Is(err, jetstream.ErrBucketNotFound) || errors.Is(err, jetstream.ErrStreamNotFound)
}

// Answer sends the response to a request. The error wraps [ErrNoInbox] if the reply subject is not an inbox:
// the requester chooses that subject and a node may publish almost anywhere, so a response could otherwise be
// directed into a stream. Nodes must send every response through Answer.
func Answer(request, response *nats.Msg) error {
	if !subject.IsInbox(request.Reply) {
		return fmt.Errorf("%w: %q", ErrNoInbox, request.Reply)
	}
	return request.RespondMsg(response)
}

// getDirect reads the last message on subj from any replica, which may lag. It passes nil to done if there is
// none.
func (c *Conn) getDirect(l *limiter, stream, subj string, done func(*nats.Msg, error)) {
	c.request(l, &nats.Msg{Subject: apiDirectGet + stream + "." + subj}, func(m *nats.Msg, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		switch status := m.Header.Get("Status"); status {
		case "":
			done(m, nil)
		case "404":
			done(nil, nil)
		default:
			done(nil, fmt.Errorf("%s: %s %s", subj, status, m.Header.Get("Description")))
		}
	})
}
