package jsclient

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func placement(code jetstream.ErrorCode, status int, text string) error {
	return fmt.Errorf("create stream X: %w", &jetstream.APIError{ErrorCode: code, Code: status, Description: text})
}

// TestRetry checks that a permanent failure is returned at once, a transient one is retried, and a lack of
// storage is retried only until starting servers have reported theirs.
func TestRetry(t *testing.T) {
	const patience = time.Hour
	for _, c := range []struct {
		err   error
		least time.Duration
		most  time.Duration
	}{
		{placement(10047, 500, "insufficient storage resources available"), 0, 0},
		{placement(10028, 500, "insufficient memory resources available"), 0, 0},
		{placement(10027, 400, "maximum number of streams reached"), 0, 0},
		{placement(10074, 500, "replicas > 1 not supported in non-clustered mode"), 0, 0},
		{placement(10005, 400, "no suitable peers for placement, insufficient storage"), placementTimeout, placementTimeout + backoffMax},
		{placement(10005, 400, "no suitable peers for placement, peer offline"), patience, patience + backoffMax},
		{placement(10005, 400, "no suitable peers for placement, peer offline, insufficient storage"), patience, patience + backoffMax},
		{placement(10008, 503, "JetStream system temporarily unavailable"), patience, patience + backoffMax},
		{placement(10023, 503, "insufficient resources"), patience, patience + backoffMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			err := Retry(t.Context(), slog.New(slog.DiscardHandler), patience, "try", func() error { return c.err })
			if took := time.Since(begun); !errors.Is(err, c.err) || took < c.least || took > c.most {
				t.Errorf("%v: ended after %v with %v, want %v to %v", c.err, took, err, c.least, c.most)
			}
		})
	}
}

// TestRoomIsAwaitedAnew checks that another kind of failure restarts the placement timeout.
func TestRoomIsAwaitedAnew(t *testing.T) {
	scarce := placement(10005, 400, "no suitable peers for placement, insufficient storage")
	offline := placement(10005, 400, "no suitable peers for placement, peer offline")
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		err := Retry(t.Context(), slog.New(slog.DiscardHandler), time.Hour, "try", func() error {
			switch since := time.Since(begun); {
			case since < placementTimeout/2, since > placementTimeout && since < placementTimeout*3/2:
				return scarce
			case since > 2*placementTimeout:
				return nil
			}
			return offline
		})
		if err != nil {
			t.Errorf("got %v", err)
		}
	})
}

func TestOnlyTransientErrorsAreRetried(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{errTimeout, true},
		{fmt.Errorf("read: %w", nats.ErrNoResponders), true},
		{fmt.Errorf("store: %w", jetstream.ErrNoStreamResponse), true},
		{nats.ErrNoServers, true},
		{nats.ErrDisconnected, true},
		{nats.ErrReconnectBufExceeded, true},
		{&net.OpError{Op: "dial", Err: errors.New("connection refused")}, true},
		{context.DeadlineExceeded, true},
		{&APIError{Code: 503, ErrCode: 10008}, true},                       // no leader
		{&APIError{Code: 503, ErrCode: 10023}, true},                       // insufficient resources
		{&jetstream.APIError{Code: 400, ErrorCode: 10005}, true},           // no suitable peers
		{&jetstream.APIError{Code: 503, ErrorCode: 10008}, true},           // no leader
		{&APIError{Code: 400, ErrCode: CodeConflict}, true},                // another write
		{&APIError{Code: 400, ErrCode: codeWrongLast}, false},              // permanently refused
		{&APIError{Code: 404, ErrCode: CodeNoStream}, false},               // not there
		{&jetstream.APIError{Code: 500, ErrorCode: CodeNoReplicas}, false}, // no cluster
		{&jetstream.APIError{Code: 503, ErrorCode: codeNotEnabled}, false}, // no JetStream
		{nats.ErrAuthorization, false},
		{nats.ErrMaxPayload, false},
		{errors.New("x509: unknown authority"), false},
	} {
		if got := IsTransient(tt.err); got != tt.want {
			t.Errorf("%v is transient: got %v, want %v", tt.err, got, tt.want)
		}
	}
}
