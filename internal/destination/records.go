package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// callTimeout bounds one request to NATS.
	callTimeout = 5 * time.Second
	// getTransition is answered by the stream's leader, so a read is never stale.
	getTransition = "$JS.API.STREAM.MSG.GET." + subject.StreamTransitions
)

// errReadDenied means that the credentials may not read single transitions.
var errReadDenied = errors.New("not permitted to publish to " + getTransition)

// query selects one stored transition: by sequence, the last on a subject, or
// the first on a subject from a sequence on.
type query struct {
	Seq  uint64 `json:"seq,omitempty"`
	Last string `json:"last_by_subj,omitempty"`
	Next string `json:"next_by_subj,omitempty"`
}

// reader returns a stored transition, or nil if there is none.
type reader func(context.Context, query) (*record, error)

func streamReader(nc *nats.Conn) reader {
	return func(ctx context.Context, q query) (*record, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		body, err := json.Marshal(q)
		if err != nil {
			return nil, err
		}
		m, err := nc.RequestWithContext(ctx, getTransition, body)
		if err == nil {
			return decodeStored(m.Data)
		}
		if last := nc.LastError(); errors.Is(last, nats.ErrPermissionViolation) && strings.Contains(last.Error(), getTransition) {
			err = errReadDenied
		}
		return nil, fmt.Errorf("read a membership record: %w", err)
	}
}

func decodeStored(data []byte) (*record, error) {
	var response struct {
		Error   *jetstream.APIError `json:"error"`
		Message struct {
			Subject string    `json:"subject"`
			Seq     uint64    `json:"seq"`
			Header  []byte    `json:"hdrs"`
			Data    []byte    `json:"data"`
			Time    time.Time `json:"time"`
		} `json:"message"`
	}
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, err
	}
	if e := response.Error; e != nil && e.ErrorCode == jetstream.JSErrCodeMessageNotFound {
		return nil, nil
	} else if e != nil {
		return nil, e
	}
	m := &response.Message
	header, _ := nats.DecodeHeadersMsg(m.Header) // nil if there is none
	// An unreadable message still supersedes the earlier ones, and fails when it is sent.
	r, _ := newRecord(m.Subject, m.Seq, m.Time, header, m.Data)
	return r, nil
}
