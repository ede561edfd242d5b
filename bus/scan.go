package bus

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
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
	cfg := consumerConfig{Filters: r.Filters, Headers: r.Headers}
	if r.Since > 0 {
		cfg.Deliver, cfg.Start = deliverAfter, new(time.UnixMilli(r.Since).UTC())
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
	s := scan{stream: stream, cfg: r.consumer(), after: r.After, end: state.Last, beyond: true, direct: true}
	s.resume = func(err error, stalls int) error {
		if !Passes(err) || stalls == sweepAttemptsMax || retry.Sleep(ctx, backoff(max(stalls, 1))) != nil {
			return fmt.Errorf("read %s: %w", stream, err)
		}
		return nil
	}
	return c.scan(ctx, &s, func(m *nats.Msg, meta metadata) error {
		return each(&jetstream.RawStreamMsg{
			Subject: m.Subject, Sequence: meta.seq, Header: m.Header, Data: m.Data, Time: time.Unix(0, meta.time),
		})
	})
}

// readThrough scans a stream up to a sequence. It replaces a lost consumer only if that has made progress.
func (c *Conn) readThrough(ctx context.Context, stream string, end uint64, visit func(*nats.Msg, metadata) error) error {
	resume := func(err error, stalls int) error {
		if stalls > 0 || !Passes(err) {
			return err
		}
		return nil
	}
	return c.scan(ctx, &scan{stream: stream, end: end, resume: resume}, visit)
}

// scan is a read of a stream that can outlast its consumers.
type scan struct {
	stream string
	cfg    consumerConfig // its start time, if any, applies while after is 0
	after  uint64         // no message up to this sequence is visited; each visit advances it
	end    uint64         // the last sequence to wait for, as the stream's leader has it
	beyond bool           // later messages are visited too, until the consumer has caught up
	direct bool           // without the pacing and the further attempts of [Conn.sweep]
	resume resumeFunc     // if nil, a consumer's error ends the scan
}

// resumeFunc gets a consumer's error, and the number of attempts in a row that have visited nothing. It returns
// the scan's error or, after any pause, nil for another attempt.
type resumeFunc func(err error, stalls int) error

// errEmptyMessage ends a consumer after an empty message, which ends a server's responses to another account.
var errEmptyMessage = errors.New("empty message")

// scan visits messages in order and once each. An error of visit is never retried: scan returns it unchanged, or
// nil for [errEnough].
func (c *Conn) scan(ctx context.Context, s *scan, visit func(*nats.Msg, metadata) error) error {
	var failed error // of visit
	stalls := 0
	deliver := func(m *nats.Msg, meta metadata) error {
		if meta.seq <= s.after { // a lagging replica may start too early
			return nil
		}
		if meta.seq > s.end && !s.beyond {
			return errEnough
		}
		s.after, stalls = meta.seq, 0
		failed = visit(m, meta)
		if failed != nil || s.finished() {
			return errEnough
		}
		if len(m.Data) == 0 && len(m.Header) == 0 {
			return errEmptyMessage
		}
		return nil
	}
	attempt := c.sweep
	if s.direct {
		attempt = c.sweepOnce
	}
	for !s.finished() {
		stalls++
		err := attempt(ctx, s.stream, s.consumer(), s.end, deliver)
		switch {
		case errors.Is(failed, errEnough):
			return nil
		case failed != nil:
			return failed
		case errors.Is(err, errEmptyMessage):
			continue
		case err == nil || s.resume == nil:
			return err
		}
		if err := s.resume(err, stalls); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) finished() bool { return s.after >= s.end && !s.beyond }

// consumer returns the configuration of the next attempt.
func (s *scan) consumer() consumerConfig {
	cfg := s.cfg
	if s.after > 0 || cfg.Start == nil {
		cfg.Deliver = deliverFrom
		cfg.StartSeq = s.after + 1
		cfg.Start = nil
	}
	return cfg
}

// resumeWithin retries transient errors until a scan has made no progress for the timeout.
func (c *Conn) resumeWithin(ctx context.Context, timeout time.Duration, what string) resumeFunc {
	deadline := time.Now().Add(timeout)
	return func(err error, stalls int) error {
		if stalls == 0 {
			deadline = time.Now().Add(timeout)
		}
		if ctx.Err() != nil || !Passes(err) || !time.Now().Before(deadline) {
			return err
		}
		attempts := max(stalls, 1)
		if bits.OnesCount(uint(attempts)) == 1 {
			c.log.Warn("retrying", "what", what, "attempts", attempts, "err", err)
		}
		return retry.Sleep(ctx, backoff(attempts))
	}
}
