package rules

import (
	"math"
	"reflect"
	"slices"

	"cel.dev/cel-go/common/types/ref"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Any holder of a public key can give a user a large value. Later events must not pay for it, so results
// derived from one are cached. Plain values are immutable: a result is valid while its inputs are the same
// lists and objects, and needs no invalidation.

// memos caches the results derived from a user's large values. Like a [summary] it is never stored, and no
// result depends on it.
type memos struct {
	results map[any]*memo // by the part of the rule set that computed them
	encoded map[*attribute]*encodedValue
}

// memo is a result with its inputs. It is valid from the instant from until the result's next.
type memo struct {
	valueResult
	inputs []any
	from   int64
}

// memosKey is the key of the memos among a state's summaries. There they are dropped with the summaries, and
// cost other users no memory.
const memosKey condIndex = math.MaxUint32

func (*memos) added(*Evaluator, occurrence, []any) {}
func (*memos) removed(occurrence, []any)           {}

// memos returns nil if there are none.
func (s *State) memos() *memos {
	all, _ := s.summaries[memosKey].(*memos)
	return all
}

func (s *State) withMemos() *memos {
	if s.memos() == nil {
		s.cache(memosKey, &memos{results: make(map[any]*memo), encoded: make(map[*attribute]*encodedValue)})
	}
	return s.memos()
}

// memoized returns the result of compute, cached if an input is large. That result must depend only on owner,
// which is a pointer, on the inputs, and on time as its next field says.
func (e *Evaluator) memoized(owner any, inputs []any, compute func() valueResult) valueResult {
	if all := e.state.memos(); all != nil {
		if m := all.results[owner]; m != nil && m.from <= e.now && e.now < m.next && slices.EqualFunc(m.inputs, inputs, sameValue) {
			return m.valueResult
		}
		delete(all.results, owner)
	}
	y := compute()
	if slices.ContainsFunc(inputs, e.large) {
		e.state.withMemos().results[owner] = &memo{y, slices.Clone(inputs), e.now}
	}
	return y
}

// withZones adds the zones of a comparison to the inputs of a memo.
func (e *Evaluator) withZones(inputs []any, compare comparison) []any {
	for _, z := range compare.zoneRules() {
		inputs = append(inputs, z.location(e))
	}
	return inputs
}

// memoizedTruth is [comparison.holds] for a comparison that is not timed.
func (e *Evaluator) memoizedTruth(owner leaf, compare comparison, v *value) bool {
	if v.more == nil && len(v.text) < bytesPerPart {
		return compare.holds(v, e.now)
	}
	return e.memoized(owner, []any{v.plain()}, func() valueResult {
		return valueResult{value: compare.holds(v, e.now), next: membership.Never}
	}).value == true
}

// bytesPerPart is how much text costs about as much as one member of a list.
const bytesPerPart = 32

// large reports whether a value has too many parts to be read for each event.
func (e *Evaluator) large(x any) bool { return spend(x, e.unindexedMax) < 0 }

// spend subtracts the parts of a value from a budget, and stops once that is negative.
func spend(x any, budget int) int {
	switch x := x.(type) {
	case string:
		budget -= len(x) / bytesPerPart
	case []any:
		budget -= len(x)
		for i := 0; i < len(x) && budget >= 0; i++ {
			budget = spend(x[i], budget)
		}
	case map[string]any:
		budget -= len(x)
		for name, member := range x { // the sign of the result does not depend on the order
			if budget < 0 {
				break
			}
			budget = spend(member, budget-len(name)/bytesPerPart)
		}
	case ref.Val: // a formula part derived it from large inputs
		return -1
	}
	return budget
}

// identical reports whether two values are equal scalars, or one and the same list or object.
func identical(a, b any) bool {
	switch a := a.(type) {
	case float64:
		b, ok := b.(float64)
		return ok && math.Float64bits(a) == math.Float64bits(b)
	case []any:
		b, ok := b.([]any)
		return ok && len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
	}
	return a == b
}

// shortList returns a list that keep or per may have made. Those are new each time, but their
// members are not.
func shortList(x any) (list []any, ok bool) {
	list, ok = x.([]any)
	return list, ok && len(list) <= audience.KeepMax
}

// sameValue is [identical], but also true of short lists with identical members.
func sameValue(a, b any) bool {
	these, short := shortList(a)
	those, both := shortList(b)
	if identical(a, b) {
		return true
	}
	return short && both && slices.EqualFunc(these, those, identical)
}

// encodedValue is the JSON of a public attribute. A short list is encoded member by member, so
// that a change costs only the new members.
type encodedValue struct {
	parts, spare []encodedPart
	list         bool
	size         int
}

type encodedPart struct {
	value any
	size  int
	json  []byte // nil if it is too large to be published
}

// appendPublicValue appends the JSON of an attribute's value and returns its size. It may append
// nothing if that exceeds [membership.DataMax].
func (e *Evaluator) appendPublicValue(dst []byte, a *attribute, x any) (out []byte, size int) {
	if !e.large(x) {
		if all := e.state.memos(); all != nil {
			delete(all.encoded, a)
		}
		out = membership.AppendValue(dst, x)
		return out, len(out) - len(dst)
	}
	all := e.state.withMemos().encoded
	if all[a] == nil {
		all[a] = &encodedValue{}
	}
	v := all[a]
	v.update(x, &e.valueScratch.encoded)
	if v.size > membership.DataMax {
		return dst, v.size
	}
	if !v.list {
		return append(dst, v.parts[0].json...), v.size
	}
	dst = append(dst, '[')
	for i := range v.parts {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, v.parts[i].json...)
	}
	return append(dst, ']'), v.size
}

func (v *encodedValue) update(x any, scratch *[]byte) {
	members, list := shortList(x)
	v.list = list
	v.size = len("[]") + max(len(members)-1, 0)
	if !list {
		members, v.size = []any{x}, 0
	}
	old, at := v.parts, 0
	v.parts, v.spare = v.spare[:0], old
	for _, member := range members {
		part := encodedPart{value: member}
		if found := findPart(old, at, member); found >= 0 {
			part, at = old[found], found+1
		} else {
			*scratch = membership.AppendValue((*scratch)[:0], member)
			part.size = len(*scratch)
			if part.size <= membership.DataMax {
				part.json = slices.Clone(*scratch)
			}
		}
		v.parts, v.size = append(v.parts, part), v.size+part.size
	}
	clear(old)
}

// findPart returns the index of a value's part, or -1. It looks from an index on first, since
// members mostly keep their order.
func findPart(parts []encodedPart, from int, x any) int {
	for _, span := range [...][2]int{{from, len(parts)}, {0, from}} {
		for at := span[0]; at < span[1]; at++ {
			if identical(parts[at].value, x) {
				return at
			}
		}
	}
	return -1
}
