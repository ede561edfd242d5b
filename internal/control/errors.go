package control

import (
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

// Code says why a request was refused. A refused request changed nothing.
type Code string

// The codes. They are part of the HTTP API.
const (
	CodeInvalid    Code = "invalid_request"
	CodeDefinition Code = "invalid_definition" // the error is an [audience.Diagnostics]
	CodeNotFound   Code = "not_found"
	CodeForbidden  Code = "forbidden"
	CodeExists     Code = "already_exists"
	CodeConflict   Code = "conflict" // the expected revision or version is outdated
	CodeInUse      Code = "in_use"
	CodeLimit      Code = "limit_reached"
	CodeOutdated   Code = "nats_config_outdated" // the servers need the current files of deploy/nats
)

type refusal struct {
	code Code
	err  error
}

func (r *refusal) Error() string { return r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

// FieldError is a refusal with [CodeInvalid] that names the field, so that the CLI can
// name its flag instead.
type FieldError struct {
	Field   string // as in JSON
	Problem string // the rest of the message, with its leading punctuation
}

func (e *FieldError) Error() string { return e.Field + e.Problem }

// Refusef returns an error with a code. The format is that of [fmt.Errorf].
func Refusef(code Code, format string, args ...any) error {
	return &refusal{code, fmt.Errorf(format, args...)}
}

// CodeOf returns the code of a refusal. It is empty for any other error, after which a
// change may or may not have been stored.
func CodeOf(err error) Code {
	var refused *refusal
	switch {
	case errors.As(err, &refused):
		return refused.code
	case errors.As(err, new(audience.Diagnostics)):
		return CodeDefinition
	case errors.Is(err, bus.ErrConflict), errors.Is(err, bus.ErrRecordChanged):
		return CodeConflict
	case errors.Is(err, bus.ErrUnknownAudience), errors.Is(err, bus.ErrNoKey), errors.Is(err, bus.ErrNoAccount), errors.Is(err, auth.ErrNotFound):
		return CodeNotFound
	case errors.Is(err, bus.ErrKeyName), errors.Is(err, auth.ErrNameTaken):
		return CodeExists
	case errors.Is(err, bus.ErrOlderNodes):
		return CodeInUse
	case errors.Is(err, level.ErrNotFinalized):
		return CodeInvalid
	case errors.Is(err, natsconf.ErrOutdated):
		return CodeOutdated
	case errors.Is(err, bus.ErrLimit), errors.Is(err, auth.ErrLimit):
		return CodeLimit
	case errors.As(err, new(*FieldError)), errors.Is(err, bus.ErrPassword), errors.Is(err, auth.ErrName), errors.Is(err, auth.ErrScope), errors.Is(err, auth.ErrRole):
		return CodeInvalid
	default:
		return ""
	}
}
