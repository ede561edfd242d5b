package jsclient

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

// The prefixes of JetStream's API subjects for consumers. The names of the stream and the consumer follow.
const (
	APIConsumerCreate = "$JS.API.CONSUMER.CREATE."
	APIConsumerDelete = "$JS.API.CONSUMER.DELETE."
	APIConsumerInfo   = "$JS.API.CONSUMER.INFO."
	apiConsumerNext   = "$JS.API.CONSUMER.MSG.NEXT."
)

// The prefixes of JetStream's API subjects for streams. The stream's name follows.
const (
	apiMessageGet    = leader.Prefix
	apiMessageDelete = "$JS.API.STREAM.MSG.DELETE."
	apiStreamInfo    = "$JS.API.STREAM.INFO."
	apiStreamPurge   = "$JS.API.STREAM.PURGE."
	apiDirectGet     = "$JS.API.DIRECT.GET."
)

// Message is a message as the stream's leader returns it.
type Message leader.Message

// Header decodes the message's headers.
func (m *Message) Header() (nats.Header, error) {
	if len(m.Headers) == 0 {
		return nats.Header{}, nil
	}
	return nats.DecodeHeadersMsg(m.Headers)
}

type getReply struct {
	Error   *APIError `json:"error"`
	Message *Message  `json:"message"`
}

// Query selects one message: by sequence, the last on a subject, or the first on a subject from a sequence
// on.
type Query = leader.Query

// Get reads one message from the stream's leader, or nil if there is none. It resends a lost request.
func (c *Client) Get(ctx context.Context, stream string, q Query) (*Message, error) {
	return c.reads.Get(ctx, stream, q)
}

// Get is [Client.Get] with the requester's limit and timeout.
func (r *Requester) Get(ctx context.Context, stream string, q Query) (*Message, error) {
	return Await(ctx, func(done func(*Message, error)) { r.GetAsync(stream, q, done) })
}

// GetAsync is [Requester.Get] with a callback.
func (r *Requester) GetAsync(stream string, q Query, done func(*Message, error)) {
	body, err := json.Marshal(q)
	if err != nil {
		done(nil, err)
		return
	}
	r.Send(&nats.Msg{Subject: apiMessageGet + stream, Data: body}, func(m *nats.Msg, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		var reply getReply
		if err := json.Unmarshal(m.Data, &reply); err != nil {
			done(nil, fmt.Errorf("message of %s: %w", stream, err))
			return
		}
		switch {
		case reply.Error != nil && reply.Error.ErrCode == codeNoMessage:
			done(nil, nil)
		case reply.Error != nil:
			done(nil, reply.Error)
		default:
			done(reply.Message, nil)
		}
	})
}

// GetDirectAsync reads the last message on subj from any replica, which may lag. It passes nil to done if there is
// none.
func (r *Requester) GetDirectAsync(stream, subj string, done func(*nats.Msg, error)) {
	r.Send(&nats.Msg{Subject: apiDirectGet + stream + "." + subj}, func(m *nats.Msg, err error) {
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

// Call sends a JetStream API request and decodes the response into reply, unless that is nil. It returns an
// error response as an [APIError].
func (r *Requester) Call(ctx context.Context, subj string, body, reply any) error {
	data := []byte(nil)
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return fmt.Errorf("%s: %w", subj, err)
		}
	}
	m, err := r.Request(ctx, &nats.Msg{Subject: subj, Data: data})
	if err != nil {
		return fmt.Errorf("%s: %w", subj, err)
	}
	var head struct {
		Error *APIError `json:"error"`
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

// StreamState holds a stream's bounds, as reported by its leader.
type StreamState struct {
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	First    uint64 `json:"first_seq"`
	Last     uint64 `json:"last_seq"`
	Deleted  uint64 `json:"num_deleted"` // between first and last
	Subjects uint64 `json:"num_subjects"`
}

// StreamState reads a stream's bounds from its leader. It resends a lost request.
func (c *Client) StreamState(ctx context.Context, stream string) (StreamState, error) {
	return c.reads.StreamState(ctx, stream)
}

// StreamState is [Client.StreamState] with the requester's limit and timeout.
func (r *Requester) StreamState(ctx context.Context, stream string) (StreamState, error) {
	var reply struct {
		State StreamState `json:"state"`
	}
	err := r.Call(ctx, apiStreamInfo+stream, nil, &reply)
	return reply.State, err
}

// StreamInfo describes a stream.
type StreamInfo struct {
	Config json.RawMessage `json:"config"`
	State  StreamState     `json:"state"`
	At     time.Time       `json:"ts"` // of the response, by the server's clock
}

// StreamInfo reads a stream's description from its leader. It sends the request once.
func (c *Client) StreamInfo(ctx context.Context, stream string) (StreamInfo, error) {
	var info StreamInfo
	err := c.API.Call(ctx, apiStreamInfo+stream, nil, &info)
	return info, err
}

// Subjects lists a stream's subjects that match a filter, in order, as its leader has them. A response
// holds up to 100,000.
func (c *Client) Subjects(ctx context.Context, stream, filter string) (subjects []string, err error) {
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
		err := c.long.Call(ctx, apiStreamInfo+stream, map[string]any{"subjects_filter": filter, "offset": len(subjects)}, &r)
		if r.Cluster != nil && r.Cluster.Leader == "" { // any replica answers then, and it may lag
			return nil, fmt.Errorf("%s has no leader: %w", stream, jetstream.ErrNoStreamResponse)
		}
		subjects = append(subjects, slices.Sorted(maps.Keys(r.State.Subjects))...)
		if err != nil || len(r.State.Subjects) == 0 || len(subjects) >= r.Total {
			return subjects, err
		}
	}
}

// Purge removes the messages on subj (on all subjects if it is empty) below seq (without limit if it is 0),
// and returns their number.
func (c *Client) Purge(ctx context.Context, stream, subj string, seq uint64) (uint64, error) {
	body := jetstream.StreamPurgeRequest{Sequence: seq, Subject: subj}
	var r struct {
		Purged uint64 `json:"purged"`
	}
	err := c.API.Call(ctx, apiStreamPurge+stream, body, &r)
	return r.Purged, err
}

// EraseMessage removes one message, if it exists, and overwrites it on disk.
func (c *Client) EraseMessage(ctx context.Context, stream string, seq uint64) error {
	return c.DeleteMessage(ctx, stream, seq, true)
}

// DeleteMessage removes one message, if it is there. Overwriting it rewrites its file.
func (c *Client) DeleteMessage(ctx context.Context, stream string, seq uint64, overwrite bool) error {
	body := map[string]any{"seq": seq, "no_erase": !overwrite}
	err := c.API.Call(ctx, apiMessageDelete+stream, body, nil)
	if IsCode(err, codeNoSequence) || (IsCode(err, codeDeleteFailed) && isGone(err)) {
		return nil
	}
	return err
}

// isGone distinguishes a missing message from a failed deletion, for which the server uses the same code.
func isGone(err error) bool {
	return strings.Contains(err.Error(), "no message found") || strings.Contains(err.Error(), "deleted message")
}
