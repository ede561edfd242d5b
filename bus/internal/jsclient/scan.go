package jsclient

import (
	"context"
	"errors"
	"log/slog"
	"math/bits"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// ScanTo scans a stream up to a sequence. It replaces a lost consumer only if that has made progress.
func (c *Client) ScanTo(ctx context.Context, stream string, end uint64, visit func(*nats.Msg, Metadata) error) error {
	resume := func(err error, stalls int) error {
		if stalls > 0 || !IsTransient(err) {
			return err
		}
		return nil
	}
	return c.Scan(ctx, &Scan{Stream: stream, End: end, Resume: resume}, visit)
}

// Scan is a read of a stream that can outlast its consumers.
type Scan struct {
	Stream   string
	Consumer ConsumerConfig // its start time, if any, applies while After is 0
	After    uint64         // no message up to this sequence is visited; each visit advances it
	End      uint64         // the last sequence to wait for, as the stream's leader has it
	Beyond   bool           // later messages are visited too, until the consumer has caught up
	Unpaced  bool           // without the pacing and the further attempts of [Client.Read]
	Resume   ResumeFunc     // if nil, a consumer's error ends the scan
}

// ResumeFunc gets a consumer's error, and the number of attempts in a row that have visited nothing. It returns
// the scan's error or, after any pause, nil for another attempt.
type ResumeFunc func(err error, stalls int) error

// errEmptyMessage ends a consumer after an empty message, which ends a server's responses to another account.
var errEmptyMessage = errors.New("empty message")

// Scan visits messages in order and once each. An error of visit is never retried: Scan returns it unchanged, or
// nil for [ErrEnough].
func (c *Client) Scan(ctx context.Context, s *Scan, visit func(*nats.Msg, Metadata) error) error {
	var failed error // of visit
	stalls := 0
	deliver := func(m *nats.Msg, meta Metadata) error {
		if meta.Seq <= s.After { // a lagging replica may start too early
			return nil
		}
		if meta.Seq > s.End && !s.Beyond {
			return ErrEnough
		}
		s.After, stalls = meta.Seq, 0
		failed = visit(m, meta)
		if failed != nil || s.finished() {
			return ErrEnough
		}
		if len(m.Data) == 0 && len(m.Header) == 0 {
			return errEmptyMessage
		}
		return nil
	}
	attempt := c.Read
	if s.Unpaced {
		attempt = c.readOnce
	}
	for !s.finished() {
		stalls++
		err := attempt(ctx, s.Stream, s.consumer(), s.End, deliver)
		switch {
		case errors.Is(failed, ErrEnough):
			return nil
		case failed != nil:
			return failed
		case errors.Is(err, errEmptyMessage):
			continue
		case err == nil || s.Resume == nil:
			return err
		}
		if err := s.Resume(err, stalls); err != nil {
			return err
		}
	}
	return nil
}

func (s *Scan) finished() bool { return s.After >= s.End && !s.Beyond }

// consumer returns the configuration of the next attempt.
func (s *Scan) consumer() ConsumerConfig {
	cfg := s.Consumer
	if s.After > 0 || cfg.Start == nil {
		cfg.StartSeq = s.After + 1
		cfg.Start = nil
	}
	return cfg
}

// ResumeWithin returns a [ResumeFunc] that retries transient errors until a scan has made no progress for the timeout.
func ResumeWithin(ctx context.Context, log *slog.Logger, timeout time.Duration, what string) ResumeFunc {
	deadline := time.Now().Add(timeout)
	return func(err error, stalls int) error {
		if stalls == 0 {
			deadline = time.Now().Add(timeout)
		}
		if ctx.Err() != nil || !IsTransient(err) || !time.Now().Before(deadline) {
			return err
		}
		attempts := max(stalls, 1)
		if bits.OnesCount(uint(attempts)) == 1 {
			log.Warn("retrying", "what", what, "attempts", attempts, "err", err)
		}
		return retry.Sleep(ctx, Backoff(attempts))
	}
}
