package node

import (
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
	h.Set(micro.ErrorCodeHeader, errorStatus(err))
	h.Set(micro.ErrorHeader, err.Error())
	h.Set(errorCodeHeader, errorCode(err))
}

// errorCode returns the code of err. A forwarded error keeps its code, even
// one that this version does not know.
func errorCode(err error) string {
	var coded *codedError
	var declared *api.Error
	status := errorStatus(err)
	switch {
	case errors.As(err, &declared):
		return declared.Code
	case errors.As(err, &coded):
		return coded.errorCode
	case errors.Is(err, actors.ErrAudience):
		return errorAudienceNotFound
	case errors.Is(err, past.ErrThen):
		return errorInvalidWhatIf
	case errors.Is(err, actors.ErrScope):
		return errorWrongScope
	case status == statusBadRequest:
		return errorInvalidRequest
	case status == statusUnavailable:
		return errorUnavailable
	default:
		return errorInternal
	}
}

// codedError is an error that was read from a response.
type codedError struct {
	statusError
	errorCode string
}

// responseError returns the error in a response, or nil if it has none.
func responseError(m *nats.Msg) error {
	status := m.Header.Get(micro.ErrorCodeHeader)
	if status == "" {
		return nil
	}
	r := &codedError{statusError{status, m.Header.Get(micro.ErrorHeader)}, m.Header.Get(errorCodeHeader)}
	if r.errorCode == "" {
		r.errorCode = legacyErrorCode(&r.statusError)
	}
	return r
}

// legacyErrorCode derives the code for a node that predates errorCodeHeader.
// Clients of that age match the same two texts, so the texts must not change.
func legacyErrorCode(r *statusError) string {
	switch {
	case strings.Contains(r.text, actors.ErrAudience.Error()):
		return errorAudienceNotFound
	case strings.Contains(r.text, past.ErrThen.Error()):
		return errorInvalidWhatIf
	default:
		return errorCode(r)
	}
}

// Unwrap returns the statusError and the sentinel error of the code, if there is one.
func (r *codedError) Unwrap() []error {
	if sentinel := sentinelErrors()[r.errorCode]; sentinel != nil {
		return []error{&r.statusError, sentinel}
	}
	return []error{&r.statusError}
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

func errorStatus(err error) string {
	var refused *statusError
	var declared *api.Error
	switch {
	case errors.As(err, &declared):
		return strconv.Itoa(declared.Status)
	case errors.As(err, &refused):
		return refused.status
	case errors.Is(err, actors.ErrAudience):
		return statusNotFound
	case errors.Is(err, errRequest), errors.Is(err, past.ErrThen), errors.Is(err, actors.ErrScope),
		errors.Is(err, subject.ErrNoKey), errors.Is(err, subject.ErrKeyTooLong):
		return statusBadRequest
	case retryable(err):
		return statusUnavailable
	default:
		return "500"
	}
}

// errRequest is returned for an invalid request.
var errRequest = errors.New("invalid request")

// statusError is an error with an HTTP-like status.
type statusError struct{ status, text string }

func (r *statusError) Error() string { return r.text }
