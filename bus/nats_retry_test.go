package bus

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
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
		err    error
		least  time.Duration
		most   time.Duration
		remedy string
	}{
		{placement(10047, 500, "insufficient storage resources available"), 0, 0, "max_file_store"},
		{placement(10028, 500, "insufficient memory resources available"), 0, 0, "max_file_store"},
		{placement(10027, 400, "maximum number of streams reached"), 0, 0, "max_streams"},
		{placement(10074, 500, "replicas > 1 not supported in non-clustered mode"), 0, 0, "--replicas 1"},
		{placement(10005, 400, "no suitable peers for placement, insufficient storage"), placementTimeout, placementTimeout + backoffMax, "max_file_store"},
		{placement(10005, 400, "no suitable peers for placement, peer offline"), patience, patience + backoffMax, "3 replicas need as many JetStream servers"},
		{placement(10005, 400, "no suitable peers for placement, peer offline, insufficient storage"), patience, patience + backoffMax, "3 replicas need as many JetStream servers"},
		{placement(10008, 503, "JetStream system temporarily unavailable"), patience, patience + backoffMax, ""},
		{placement(10023, 503, "insufficient resources"), patience, patience + backoffMax, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := &Conn{log: slog.New(slog.DiscardHandler)}
			begun := time.Now()
			err := conn.retry(t.Context(), patience, "try", func() error { return c.err })
			if took := time.Since(begun); !errors.Is(err, c.err) || took < c.least || took > c.most {
				t.Errorf("%v: ended after %v with %v, want %v to %v", c.err, took, err, c.least, c.most)
			}
			if got := conn.placementError(err, &jetstream.StreamConfig{Replicas: 3}, false); !strings.Contains(got.Error(), c.remedy) || c.remedy == "" && got.Error() != c.err.Error() {
				t.Errorf("got %v, want %q in it", got, c.remedy)
			}
		})
	}
}

// TestRetryCreated checks that a stream that a lagging server does not know yet is awaited.
func TestRetryCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &Conn{cfg: Config{Patience: time.Minute}, log: slog.New(slog.DiscardHandler)}
		responses := []error{jetstream.ErrBucketNotFound, fmt.Errorf("look up: %w", jetstream.ErrStreamNotFound), nil}
		err := conn.retryCreated(t.Context(), "try", func() (err error) {
			err, responses = responses[0], responses[1:]
			return err
		})
		if err != nil || len(responses) > 0 {
			t.Errorf("got %v with %d responses left, want success at the last", err, len(responses))
		}
	})
}

// TestRoomWithin checks the remedy for an embedded server, which has no configuration to change.
func TestRoomWithin(t *testing.T) {
	t.Parallel()
	conn := &Conn{cfg: Config{InProcess: new(server.Server)}}
	got := conn.placementError(placement(10047, 500, "insufficient storage resources available"), &jetstream.StreamConfig{Replicas: 1}, false).Error()
	if !strings.Contains(got, "not enough free disk space") || strings.Contains(got, "max_file_store") {
		t.Errorf("got %s", got)
	}
}

// TestRoomIsAwaitedAnew checks that another kind of failure restarts the placement timeout.
func TestRoomIsAwaitedAnew(t *testing.T) {
	scarce := placement(10005, 400, "no suitable peers for placement, insufficient storage")
	offline := placement(10005, 400, "no suitable peers for placement, peer offline")
	synctest.Test(t, func(t *testing.T) {
		conn := &Conn{log: slog.New(slog.DiscardHandler)}
		begun := time.Now()
		err := conn.retry(t.Context(), time.Hour, "try", func() error {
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

func TestComplaintsAreFew(t *testing.T) {
	t.Parallel()
	var c logThrottle
	now := time.Unix(1_795_428_000, 0)
	logged := 0
	for range 1000 {
		if c.allow("read a snapshot", now) {
			logged++
		}
	}
	if logged != 1 {
		t.Errorf("%d of 1,000 failures of one sort at one instant were logged, want 1", logged)
	}
	if !c.allow("read a log", now) {
		t.Error("a failure of another sort was not logged")
	}
	if !c.allow("read a snapshot", now.Add(logInterval)) {
		t.Errorf("a failure after %s was not logged", logInterval)
	}
}
