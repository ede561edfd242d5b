package node

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
)

// Every client must know why a query failed, and whether to retry: a partition that is moving will soon respond, but an
// unknown audience stays unknown. The node writes an error's status and code into the headers of its response. The
// client, or a node that forwarded the query, turns them back into an error that matches the same sentinel.

// The HTTP-like statuses of error responses.
const (
	statusBadRequest  = "400"
	statusNotFound    = "404" // there is no such audience
	statusUnavailable = "503"
)

// errorCodeHeader identifies the error in a response. The HTTP-like status in
// [micro.ErrorCodeHeader] is coarser, and the text is for people.
const errorCodeHeader = "Usher-Error-Code"

// The values of errorCodeHeader. They are part of the NATS API.
const (
	errorAudienceNotFound = "audience_not_found"
	errorInvalidWhatIf    = "invalid_what_if"
	errorWrongScope       = "wrong_scope"
	errorInvalidRequest   = "invalid_request"
	errorUnavailable      = "unavailable"
	errorInternal         = "internal"
)

// sentinelErrors returns the errors that a caller can match with [errors.Is], by code.
func sentinelErrors() map[string]error {
	return map[string]error{errorAudienceNotFound: actors.ErrAudience, errorInvalidWhatIf: past.ErrThen, errorWrongScope: actors.ErrScope}
}

// setError writes err into the headers of a response.
func setError(h nats.Header, err error) {
	status, code := classify(err)
	h.Set(micro.ErrorCodeHeader, status)
	h.Set(micro.ErrorHeader, err.Error())
	h.Set(errorCodeHeader, code)
}

// classify returns the status and the code of err. A forwarded error keeps its code, even
// one that this version does not know.
func classify(err error) (status, code string) {
	var declared *api.Error
	var known *statusError
	switch {
	case errors.As(err, &declared):
		return strconv.Itoa(declared.Status), declared.Code
	case errors.As(err, &known):
		return known.status, known.code
	case errors.Is(err, actors.ErrAudience):
		return statusNotFound, errorAudienceNotFound
	case errors.Is(err, past.ErrThen):
		return statusBadRequest, errorInvalidWhatIf
	case errors.Is(err, actors.ErrScope):
		return statusBadRequest, errorWrongScope
	case errors.Is(err, errRequest), errors.Is(err, subject.ErrNoKey), errors.Is(err, subject.ErrKeyTooLong):
		return statusBadRequest, errorInvalidRequest
	case retryable(err):
		return statusUnavailable, errorUnavailable
	default:
		return "500", errorInternal
	}
}

// statusError is an error as a response has it.
type statusError struct{ status, code, text string }

func (r *statusError) Error() string { return r.text }

// Unwrap returns the sentinel error of the code, if there is one.
func (r *statusError) Unwrap() error { return sentinelErrors()[r.code] }

// unavailableError returns an error after which the client retries.
func unavailableError(text string) error {
	return &statusError{statusUnavailable, errorUnavailable, text}
}

// responseError returns the error in a response, or nil if it has none.
func responseError(m *nats.Msg) error {
	status := m.Header.Get(micro.ErrorCodeHeader)
	if status == "" {
		return nil
	}
	text := m.Header.Get(micro.ErrorHeader)
	return &statusError{status, cmp.Or(m.Header.Get(errorCodeHeader), legacyErrorCode(status, text)), text}
}

// legacyErrorCode derives the code for a node that predates errorCodeHeader.
// Clients of that age match the same two texts, so the texts must not change.
func legacyErrorCode(status, text string) string {
	switch {
	case strings.Contains(text, actors.ErrAudience.Error()):
		return errorAudienceNotFound
	case strings.Contains(text, past.ErrThen.Error()):
		return errorInvalidWhatIf
	case status == statusBadRequest:
		return errorInvalidRequest
	case status == statusUnavailable:
		return errorUnavailable
	default:
		return errorInternal
	}
}

// retryable reports whether a retry of the query may succeed.
func retryable(err error) bool {
	var status *statusError
	if errors.As(err, &status) {
		return status.status == statusUnavailable
	}
	return errors.Is(err, actors.ErrUnavailable) || errors.Is(err, actors.ErrElsewhere) ||
		errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// errRequest is returned for an invalid request.
var errRequest = errors.New("invalid request")
