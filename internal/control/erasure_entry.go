package control

import (
	"context"
	"strconv"
)

// ErasureEntry describes the erasure of some ids, without naming them.
func ErasureEntry(ids int) *Entry {
	return &Entry{Action: "erasures.erase", Detail: strconv.Itoa(ids) + " named"}
}

// LiftEntry describes lifting the block on some erased ids, without naming them.
func LiftEntry(ids int) *Entry {
	return &Entry{Action: "erasures.lift", Detail: strconv.Itoa(ids) + " lifted"}
}

type recordedKey struct{}

// WithRecorded marks the erasure requests made with a context as having an audit record.
// A node records any other erasure request itself.
func WithRecorded(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordedKey{}, true)
}

// Recorded reports whether a context comes from [WithRecorded].
func Recorded(ctx context.Context) bool { return ctx.Value(recordedKey{}) != nil }
