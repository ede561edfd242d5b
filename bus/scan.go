package bus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// stallsMax is how many consumers in a row may fail without progress before a scan gives up.
const stallsMax = 5

// Range selects messages of a stream. The zero value selects all.
type Range struct {
	Filters []string // subjects
	Since   int64    // Unix milliseconds
	After   uint64   // a sequence, which overrides Since
	Headers bool     // omit the data
}

func (r Range) consumer() jsclient.ConsumerConfig {
	cfg := jsclient.ConsumerConfig{Filters: r.Filters, Headers: r.Headers}
	if r.Since > 0 {
		cfg.Start = new(time.UnixMilli(r.Since).UTC())
	}
	cfg.Long = slices.ContainsFunc(r.Filters, func(filter string) bool { return strings.ContainsAny(filter, "*>") })
	return cfg
}

// Scan calls each for the selected messages, in order, until it returns an error. It includes all that the stream's
// leader has now, and may include later ones. If its consumer is lost, it resumes with another.
func (c *Conn) Scan(ctx context.Context, stream string, r Range, each func(*jetstream.RawStreamMsg) error) error {
	state, err := c.StreamState(ctx, stream)
	if err != nil {
		return fmt.Errorf("read %s: %w", stream, err)
	}
	s := jsclient.Scan{Stream: stream, Consumer: r.consumer(), After: r.After, End: state.Last, Beyond: true, Unpaced: true}
	s.Resume = func(err error, stalls int) error {
		if !Passes(err) || stalls == stallsMax || retry.Sleep(ctx, jsclient.Backoff(max(stalls, 1))) != nil {
			return fmt.Errorf("read %s: %w", stream, err)
		}
		return nil
	}
	return c.client.Scan(ctx, &s, func(m *nats.Msg, meta jsclient.Metadata) error {
		return each(&jetstream.RawStreamMsg{
			Subject: m.Subject, Sequence: meta.Seq, Header: m.Header, Data: m.Data, Time: time.Unix(0, meta.Time),
		})
	})
}
