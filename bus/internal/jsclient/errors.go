package jsclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// JetStream's error codes that callers handle.
const (
	CodeNoStream   = 10059
	CodeConflict   = 10164 // another write to the subject is in flight
	CodeNoPeers    = 10005 // too few servers fit, perhaps because one is down
	CodeNoReplicas = 10074 // replicas asked of a server that is in no cluster
	CodeNoStorage  = 10047 // a stream would reserve more than server or account may store
	CodeNoMemory   = 10028
	CodeStreamsMax = 10027 // of this account
)

// JetStream's error codes that only this package handles.
const (
	codeNoMessage        = 10037
	codeNoSequence       = 10043
	codeDeleteFailed     = 10057
	codeWrongLast        = 10071
	codeNotEnabledServer = 10076
	codeNotEnabled       = 10039 // for this account
)

// APIError is an error response of JetStream.
type APIError struct {
	Code        int    `json:"code"`
	ErrCode     int    `json:"err_code"`
	Description string `json:"description"`
}

// Error returns the server's description with its codes.
func (e *APIError) Error() string {
	return fmt.Sprintf("%s (code %d, error %d)", e.Description, e.Code, e.ErrCode)
}

// IsCode reports whether err wraps an [APIError] with that code. The client library's errors never match.
func IsCode(err error, code int) bool {
	var e *APIError
	return errors.As(err, &e) && e.ErrCode == code
}

// ErrorCode returns JetStream's code in an error of this package or of the client library, if it has one.
func ErrorCode(err error) (code int, ok bool) {
	code, _, ok = errorCodes(err)
	return code, ok
}

// errorCodes extracts JetStream's error code and status from this package's or the client library's errors.
func errorCodes(err error) (code, status int, ok bool) {
	if ours, ok := errors.AsType[*APIError](err); ok {
		return ours.ErrCode, ours.Code, true
	}
	if library, ok := errors.AsType[*jetstream.APIError](err); ok {
		return int(library.ErrorCode), library.Code, true
	}
	return 0, 0, false
}

// IsTransient reports whether an error is transient: a retry may succeed with no other intervention than starting
// servers.
func IsTransient(err error) bool {
	if code, status, ok := errorCodes(err); ok {
		switch code {
		case codeNotEnabledServer, codeNotEnabled, CodeNoReplicas, CodeNoStorage, CodeNoMemory, CodeStreamsMax:
			return false
		case CodeNoPeers, CodeConflict:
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

// IsTimeout reports whether a request got no response in time, or a consumer fell silent.
func IsTimeout(err error) bool { return errors.Is(err, errTimeout) || errors.Is(err, errSilence) }

// IsMissing reports whether a bucket or stream does not exist.
func IsMissing(err error) bool {
	return errors.Is(err, jetstream.ErrBucketNotFound) || errors.Is(err, jetstream.ErrStreamNotFound)
}

// errNotYetKnown marks a missing stream as transient.
var errNotYetKnown = errors.New("a server does not know the new stream yet")

// JustCreated makes the error of a missing stream transient, for a request to a stream that is known to exist.
func JustCreated(err error) error {
	if IsMissing(err) {
		return fmt.Errorf("%w: %v", errNotYetKnown, err) //nolint:errorlint // its status would make it permanent
	}
	return err
}

// AllPeersFull reports whether placement failed because every server is online but appears too full for the
// stream.
func AllPeersFull(err error) bool {
	code, _, _ := errorCodes(err)
	return code == CodeNoPeers && strings.Contains(err.Error(), "insufficient storage") && !strings.Contains(err.Error(), "peer offline")
}
