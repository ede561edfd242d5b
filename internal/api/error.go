package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// Error codes that any operation may return. docs/reference/http-api.md lists them.
const (
	CodeInvalidRequest   = "invalid_request"
	CodeUnknownField     = "unknown_field"
	CodeUnauthenticated  = "unauthenticated"
	CodeForbidden        = "forbidden"
	CodeNotFound         = "not_found"
	CodeAudienceNotFound = "audience_not_found"
	CodeMethodNotAllowed = "method_not_allowed"
	CodeTooLarge         = "too_large"
	CodeMediaType        = "unsupported_media_type"
	CodeUnavailable      = "unavailable"
	CodeInternal         = "internal"
)

const (
	jsonType    = "application/json"
	problemType = "application/problem+json"
)

// Error is a failed operation: an RFC 9457 problem over HTTP, and the error headers of a
// response on NATS. Status 503 tells the caller to retry.
type Error struct {
	Title  string              `json:"title"`
	Status int                 `json:"status"`
	Code   string              `json:"code"`
	Detail string              `json:"detail"`
	Errors []*huma.ErrorDetail `json:"errors,omitempty"`
}

// Errorf returns an error with an HTTP status and a snake_case code.
func Errorf(status int, code, format string, args ...any) *Error {
	return &Error{Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Detail }

// GetStatus implements [huma.StatusError].
func (e *Error) GetStatus() int { return e.Status }

// GetHeaders implements [huma.HeadersError].
func (e *Error) GetHeaders() http.Header {
	if e.Status == http.StatusServiceUnavailable {
		return http.Header{"Retry-After": {"1"}}
	}
	return nil
}

// ContentType implements [huma.ContentTypeFilter].
func (*Error) ContentType(string) string { return problemType }

// detailMax bounds the text of an error, which may quote a value of the request.
const detailMax = 1 << 20

// asError returns the [*Error] in err with the text of err, or an internal one.
func asError(err error) *Error {
	detail := err.Error()
	detail = detail[:min(len(detail), detailMax)]
	if e, ok := errors.AsType[*Error](err); ok {
		full := *e
		full.Detail = detail
		return &full
	}
	return Errorf(http.StatusInternalServerError, CodeInternal, "%s", detail)
}

// WriteError responds with err as a problem.
func WriteError(w http.ResponseWriter, err error) {
	e := asError(err)
	maps.Copy(w.Header(), e.GetHeaders())
	w.Header().Set("Content-Type", problemType)
	w.WriteHeader(e.Status)
	_ = json.NewEncoder(w).Encode(e) // fails only if the client has gone
}

// addErrorCode converts the errors that huma reports itself.
func addErrorCode(_ huma.Context, _ string, v any) (any, error) {
	if model, ok := v.(*huma.ErrorModel); ok {
		return withDetails(model.Status, model.Detail, model.Errors), nil
	}
	return v, nil
}

// withDetails returns an error whose text includes its details, for clients and
// transports that show only the text.
func withDetails(status int, text string, details []*huma.ErrorDetail) *Error {
	e := Errorf(status, codeOf(status), "%s", text)
	for _, d := range details[:min(len(details), fieldsMax)] {
		if strings.HasPrefix(d.Location, "body") {
			d.Value = nil // it may be the whole body, with a password
		}
		if d.Message == "unexpected property" || d.Message == "unknown query parameter" {
			e.Code = CodeUnknownField
		}
		e.Detail += "; " + strings.TrimPrefix(d.Location+": "+d.Message, ": ")
		e.Errors = append(e.Errors, d)
	}
	return e
}

// codeOf returns the code for a status that huma reports itself. A handler's error has its own.
func codeOf(status int) string {
	switch status {
	case http.StatusRequestEntityTooLarge:
		return CodeTooLarge
	case http.StatusUnsupportedMediaType:
		return CodeMediaType
	}
	if status < http.StatusInternalServerError {
		return CodeInvalidRequest
	}
	return CodeInternal
}

// problemSchema describes [Error] as huma's error model with a code.
func problemSchema(r huma.Registry) *huma.Schema {
	ref := r.Schema(reflect.TypeFor[huma.ErrorModel](), true, "")
	s := r.SchemaFromRef(ref.Ref)
	s.Properties["code"] = &huma.Schema{
		Type: huma.TypeString, Description: "Identifies the error. Unlike detail, it never changes.", Examples: []any{CodeAudienceNotFound},
	}
	s.Required = []string{"status", "code", "detail"}
	return ref
}
