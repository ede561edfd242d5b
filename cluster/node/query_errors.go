package node

import (
	"errors"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
)

// errorCodeHeader identifies the error in a response. The HTTP-like status in
// [micro.ErrorCodeHeader] is coarser, and the text is for people.
const errorCodeHeader = "Usher-Error-Code"

// The values of errorCodeHeader. They are part of the NATS API.
const (
	errorAudienceNotFound = "audience_not_found"
	errorInvalidWhatIf    = "invalid_what_if"
	errorInvalidRequest   = "invalid_request"
	errorUnavailable      = "unavailable"
	errorInternal         = "internal"
)

// sentinelErrors returns the errors that a caller can match with [errors.Is], by code.
func sentinelErrors() map[string]error {
	return map[string]error{errorAudienceNotFound: actors.ErrAudience, errorInvalidWhatIf: past.ErrThen}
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
	var coded *codedRefusal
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
	case status == codeRequest:
		return errorInvalidRequest
	case status == codeUnavailable:
		return errorUnavailable
	default:
		return errorInternal
	}
}

// codedError is an error that was read from a response.
type codedRefusal struct {
	refusal
	errorCode string
}

// responseError returns the error in a response, or nil if it has none.
func refusalOf(m *nats.Msg) error {
	status := m.Header.Get(micro.ErrorCodeHeader)
	if status == "" {
		return nil
	}
	r := &codedRefusal{refusal{status, m.Header.Get(micro.ErrorHeader)}, m.Header.Get(errorCodeHeader)}
	if r.errorCode == "" {
		r.errorCode = legacyErrorCode(&r.refusal)
	}
	return r
}

// legacyErrorCode derives the code for a node that predates errorCodeHeader.
// Clients of that age match the same two texts, so the texts must not change.
func legacyErrorCode(r *refusal) string {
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
func (r *codedRefusal) Unwrap() []error {
	if sentinel := sentinelErrors()[r.errorCode]; sentinel != nil {
		return []error{&r.refusal, sentinel}
	}
	return []error{&r.refusal}
}
