package bus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

// backoff returns the delay after a number of failed attempts.
func backoff(attempts int) time.Duration {
	return retry.Backoff(attempts, backoffMin, backoffMax)
}

// JetStream's error codes that distinguish permanent from transient failures.
const (
	codeNoPeers          = 10005 // too few servers fit, perhaps because one is down
	codeNotEnabledServer = 10076
	codeNotEnabled       = 10039 // for this account
	codeNoReplicas       = 10074 // replicas asked of a server that is in no cluster
	codeNoStorage        = 10047 // a stream would reserve more than server or account may store
	codeNoMemory         = 10028
	codeStreamsMax       = 10027 // of this account
	codeMaxBytesRequired = 10113 // by this account, of every stream
	codeStreamTooLarge   = 10122 // for this account's limit per stream
)

// placementTimeout is how long to retry while no server has storage for a stream. A server that has just
// started counts as full until it reports its usage, which it does every ten seconds.
const placementTimeout = 15 * time.Second

// retry calls try with backoff until it succeeds or fails permanently. Transient failures include a missing
// leader, a starting server and a timeout. It returns the last error after the timeout, or after
// [placementTimeout] without storage. try must be idempotent, because a response may be lost.
func (c *Conn) retry(ctx context.Context, timeout time.Duration, what string, try func() error) error {
	deadline := time.Now().Add(timeout)
	storageDeadline := deadline // when to give up for lack of storage
	for attempts := 1; ; attempts++ {
		err := try()
		if err == nil || ctx.Err() != nil || !Passes(err) || !time.Now().Before(deadline) {
			return err
		}
		switch now := time.Now(); {
		case !allPeersFull(err):
			storageDeadline = deadline
		case storageDeadline.Equal(deadline):
			storageDeadline = now.Add(placementTimeout)
		case !now.Before(storageDeadline):
			return err
		}
		raced := attempts == 1 && isCode(err, codeConflict) // as all partitions do at the first start
		if bits.OnesCount(uint(attempts)) == 1 && !raced {
			c.log.Warn("retrying", "what", what, "attempts", attempts, "err", err)
		}
		if err := retry.Sleep(ctx, backoff(attempts)); err != nil {
			return err
		}
	}
}

// retried is [Conn.retry] with the default timeout, for an idempotent request with a result.
func retried[T any](ctx context.Context, c *Conn, what string, try func() (T, error)) (result T, err error) {
	err = c.retry(ctx, c.cfg.Patience, what, func() (err error) {
		result, err = try()
		return err
	})
	return result, err
}

// errNotYetKnown marks a missing stream as transient.
var errNotYetKnown = errors.New("a server does not know the new stream yet")

// retryCreated is retry for a request to a stream that is known to exist. In a cluster, a server can still
// report it as missing shortly after its creation.
func (c *Conn) retryCreated(ctx context.Context, what string, try func() error) error {
	return c.retry(ctx, c.cfg.Patience, what, func() error { return justCreated(try()) })
}

func justCreated(err error) error {
	if isMissing(err) {
		return fmt.Errorf("%w: %v", errNotYetKnown, err) //nolint:errorlint // its status would make it permanent
	}
	return err
}

// Passes reports whether an error is transient: a retry may succeed with no other intervention than starting
// servers.
func Passes(err error) bool {
	if code, status, ok := errorCodes(err); ok {
		switch code {
		case codeNotEnabledServer, codeNotEnabled, codeNoReplicas, codeNoStorage, codeNoMemory, codeStreamsMax:
			return false
		case codeNoPeers, codeConflict:
			return true
		default:
			return status >= 500
		}
	}
	for _, transient := range []error{
		errTimeout, errEmptyReply, context.DeadlineExceeded, io.EOF,
		nats.ErrTimeout, nats.ErrNoResponders, jetstream.ErrNoStreamResponse, nats.ErrNoServers, nats.ErrDisconnected, nats.ErrStaleConnection,
		nats.ErrConnectionReconnecting, nats.ErrReconnectBufExceeded,
		errConsumerGone, errSilence, errOutOfOrder, errNotYetKnown,
	} {
		if errors.Is(err, transient) {
			return true
		}
	}
	return errors.As(err, new(*net.OpError))
}

// allPeersFull reports whether placement failed because every server is online but appears too full for the
// stream.
func allPeersFull(err error) bool {
	code, _, _ := errorCodes(err)
	return code == codeNoPeers && strings.Contains(err.Error(), "insufficient storage") && !strings.Contains(err.Error(), "peer offline")
}

// errorCodes extracts JetStream's error code and status from this package's or the client library's errors.
func errorCodes(err error) (code, status int, ok bool) {
	if ours, ok := errors.AsType[*apiError](err); ok {
		return ours.ErrCode, ours.Code, true
	}
	if library, ok := errors.AsType[*jetstream.APIError](err); ok {
		return int(library.ErrorCode), library.Code, true
	}
	return 0, 0, false
}

// placementError adds a remedy to a failure to place a stream. share says that its size follows from
// [Installation.StorageBytesMax].
func (c *Conn) placementError(err error, stream *jetstream.StreamConfig, share bool) error {
	switch code, _, _ := errorCodes(err); {
	case code == codeMaxBytesRequired, code == codeStreamTooLarge && !share:
		return fmt.Errorf("%w; pass usher serve the storage that Usher may reserve, such as --max-storage 10GB (docs/reference/cluster.md#managed-nats)", err)
	case share && (code == codeStreamTooLarge || code == codeNoStorage || allPeersFull(err)):
		return fmt.Errorf("%w; the stream needs %s for each replica: lower --max-storage, or raise the storage limits of the account and the servers",
			err, formatBytes(stream.MaxBytes))
	case code == codeNoReplicas:
		return fmt.Errorf("%w; the server is not in a cluster: use --replicas 1", err)
	case code == codeNoStorage && c.cfg.InProcess != nil: // an embedded server's limit follows the free disk space
		return fmt.Errorf("%w: not enough free disk space for the data directory; NATS uses up to three quarters of it, and stream %s alone reserves %s: free some space or use another disk",
			err, subject.StreamRejected, formatBytes(int64(rejectedBytesMax)))
	case code == codeNoStorage, code == codeNoMemory, allPeersFull(err):
		return fmt.Errorf("%w; raise max_file_store of the servers or the account's limit: stream %s alone reserves %s",
			err, subject.StreamRejected, formatBytes(int64(rejectedBytesMax)))
	case code == codeStreamsMax:
		return fmt.Errorf("%w; raise the account's max_streams: Usher needs one stream per partition, plus about 20", err)
	case code == codeNoPeers:
		return fmt.Errorf("%w; %d replicas need as many JetStream servers: start them, or use fewer replicas", err, stream.Replicas)
	default:
		return err
	}
}
