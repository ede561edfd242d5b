// Package visible reads the record of what browsers may see, for gateways and for the queries that they send.
package visible

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/visibility"
)

// Reader reads the [visibility.Record]. Concurrent callers share a request, so it has at most one in flight.
type Reader struct {
	ctx      context.Context // of the requests, which no single caller may cancel
	nc       *nats.Conn
	timeout  time.Duration
	requests parallel.SharedRead[*visibility.Record]

	// Only the running request uses these.
	record *visibility.Record
	data   string // the record as stored
}

// NewReader returns a reader whose requests end after the timeout, or with ctx.
func NewReader(ctx context.Context, nc *nats.Conn, timeout time.Duration) *Reader {
	return &Reader{ctx: ctx, nc: nc, timeout: timeout}
}

// Read returns the record as of some instant after the call, so it covers every transition that the caller already
// has. It never falls back on an earlier result. While the record is unchanged, so is the pointer.
func (v *Reader) Read(ctx context.Context) (*visibility.Record, error) {
	record, err := v.requests.Do(ctx, v.request)
	if err != nil {
		return nil, fmt.Errorf("read the visibility of audiences: %w", err)
	}
	return record, nil
}

func (v *Reader) request() (*visibility.Record, error) {
	ctx, cancel := context.WithTimeout(v.ctx, v.timeout)
	defer cancel()
	stored, err := leader.Get(ctx, v.nc, "KV_"+subject.BucketKeys, leader.Query{Last: "$KV." + subject.BucketKeys + "." + visibility.Key})
	if err != nil {
		return nil, err
	}
	data := "{}"
	if stored != nil {
		data = string(stored.Data)
	}
	if v.record != nil && data == v.data {
		return v.record, nil
	}
	record := new(visibility.Record)
	if err := json.Unmarshal([]byte(data), record); err != nil {
		return nil, err
	}
	v.record, v.data = record, data
	return record, nil
}
