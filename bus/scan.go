package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// Range selects messages of a stream. The zero value selects all.
type Range struct {
	Filters []string // subjects
	Since   int64    // Unix milliseconds
	After   uint64   // a sequence, which overrides Since
	Headers bool     // omit the data
}

func (r Range) consumer() consumerConfig {
	cfg := consumerConfig{Deliver: deliverFrom, StartSeq: r.After + 1, Filters: r.Filters}
	if r.After == 0 && r.Since > 0 {
		cfg = consumerConfig{Deliver: deliverAfter, Start: new(time.UnixMilli(r.Since).UTC()), Filters: r.Filters}
	}
	cfg.Headers = r.Headers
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
	var failed error // of each
	attempts := 0    // in a row without progress
	deliver := func(m *nats.Msg, meta metadata) error {
		r.After, attempts = meta.seq, 0
		failed = each(&jetstream.RawStreamMsg{Subject: m.Subject, Sequence: meta.seq, Header: m.Header, Data: m.Data, Time: time.Unix(0, meta.time)})
		if failed == nil && len(m.Data) == 0 && len(m.Header) == 0 {
			return errMarker
		}
		return failed
	}
	for {
		err := c.sweepOnce(ctx, stream, r.consumer(), state.Last, deliver)
		if err == nil || failed != nil {
			return failed
		}
		if errors.Is(err, errMarker) {
			continue
		}
		attempts++
		if !Passes(err) || attempts == sweepAttemptsMax || retry.Sleep(ctx, backoff(attempts)) != nil {
			return fmt.Errorf("read %s: %w", stream, err)
		}
	}
}

// readThrough visits a stream's messages up to a sequence, in order and once each, until visit fails. If a
// consumer is lost after some progress, another resumes.
func (c *Conn) readThrough(ctx context.Context, stream string, end uint64, visit func(*nats.Msg, metadata) error) error {
	for read := uint64(0); read < end; {
		var failed error // of visit
		before := read
		err := c.sweepPart(ctx, stream, &read, end, func(m *nats.Msg, meta metadata) error {
			failed = visit(m, meta)
			return failed
		})
		if failed != nil || read == before || err != nil && !Passes(err) {
			return cmp.Or(failed, err)
		}
	}
	return nil
}
