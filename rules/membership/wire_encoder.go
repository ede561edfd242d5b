package membership

import (
	"reflect"
	"slices"
)

const (
	// cachedMax is how many values an [Encoder] caches.
	cachedMax = 32
	// cachedBytesMin is the size from which a value's JSON is worth caching.
	cachedBytesMin = 512
	// shortListMax is the length of the longest list that evaluation recreates for each transition.
	shortListMax = 100
)

// Encoder writes transitions, and caches the JSON of the latest large observed values: a user who enters and
// exits often has the same ones each time. It recognizes lists and objects by their address, so they must not
// be changed afterwards.
//
// It is not safe for concurrent use. The zero value is ready to use, and nil caches nothing.
type Encoder struct {
	cached [cachedMax]encodedValue
	oldest int
}

type encodedValue struct {
	value any
	json  []byte
}

// appendObserved is [appendPlain] with the cache.
func (e *Encoder) appendObserved(dst []byte, v any) []byte {
	list, _ := v.([]any)
	if e == nil || len(list) == 0 || len(list) > shortListMax {
		return e.appendWhole(dst, v)
	}
	start := len(dst)
	dst = append(dst, '[')
	for _, member := range list {
		from := len(dst)
		dst = append(e.appendWhole(dst, member), ',')
		if _, text := member.(string); !text && dst[from] == '"' { // it has no JSON, so the list has none
			return appendPlain(dst[:start], v)
		}
	}
	dst[len(dst)-1] = ']'
	return dst
}

func (e *Encoder) appendWhole(dst []byte, v any) []byte {
	if e == nil || !mayBeLarge(v) {
		return appendPlain(dst, v)
	}
	if json := e.lookup(v); json != nil {
		return append(dst, json...)
	}
	from := len(dst)
	dst = appendPlain(dst, v)
	if len(dst)-from >= cachedBytesMin {
		e.cached[e.oldest] = encodedValue{v, slices.Clone(dst[from:])}
		e.oldest = (e.oldest + 1) % cachedMax
	}
	return dst
}

// lookup returns the cached JSON of a value, or nil.
func (e *Encoder) lookup(v any) []byte {
	for i := range e.cached {
		if sameInMemory(e.cached[i].value, v) {
			return e.cached[i].json
		}
	}
	return nil
}

func mayBeLarge(v any) bool {
	switch v := v.(type) {
	case string:
		return len(v) >= cachedBytesMin
	case []any, map[string]any:
		return true
	}
	return false
}

// sameInMemory reports whether a cached value and another are the same list or object, or equal strings.
func sameInMemory(cached, v any) bool {
	switch a := cached.(type) {
	case string:
		b, ok := v.(string)
		return ok && a == b
	case []any:
		b, ok := v.([]any)
		return ok && len(a) == len(b) && &a[0] == &b[0]
	case map[string]any:
		b, ok := v.(map[string]any)
		return ok && reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
	}
	return false
}
