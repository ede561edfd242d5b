package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// manyTraits returns n traits with one value, set at an instant.
func manyTraits(tb testing.TB, prefix string, n int, value any, at int64, public bool) Traits {
	tb.Helper()
	update := make(map[string]any, n)
	for i := range n {
		update[fmt.Sprintf("%s%03x", prefix, i)] = value
	}
	ts, _, rejection := Traits{}.mergeInto(nil, &TraitUpdate{Traits: update}, position{at: at, ingested: at}, setBy{public: public, untrusted: public}, traitRules{})
	if rejection != nil {
		tb.Fatal(rejection)
	}
	return ts
}

func TestJoinOfFullTraits(t *testing.T) {
	t.Parallel()
	const n, fit = 4000, TraitsMax / 5 // each has five bytes
	for name, c := range map[string]struct {
		own, other          Traits
		keptOwn, keptOthers int
	}{
		"a server's evict public ones":  {manyTraits(t, "a", n, true, 2, true), manyTraits(t, "b", n, true, 1, false), fit - n, n},
		"public ones evict no value":    {manyTraits(t, "a", n, true, 1, true), manyTraits(t, "b", n, true, 2, true), n, fit - n},
		"public ones evict public null": {manyTraits(t, "a", n, nil, 1, true), manyTraits(t, "b", n, true, 2, true), fit - n, n},
		"a server's stay":               {manyTraits(t, "a", n, true, 1, false), manyTraits(t, "b", n, true, 2, false), n, fit - n},
	} {
		before := slices.Clone(c.own)
		joined, left := c.own.join(c.other, traitRules{}, 0)
		own := slices.IndexFunc(joined, func(t trait) bool { return strings.HasPrefix(t.name, "b") })
		if own != c.keptOwn || len(joined)-own != c.keptOthers || len(left) != n-c.keptOthers || !slices.Equal(before, c.own) {
			t.Errorf("%s: kept %d and %d, left %d; want %d and %d", name, own, len(joined)-own, len(left), c.keptOwn, c.keptOthers)
		}
	}
}

// BenchmarkJoinTraits times an identity merge of two keys with thousands of public traits.
func BenchmarkJoinTraits(b *testing.B) {
	own, other := manyTraits(b, "a", 4000, nil, 1, true), manyTraits(b, "b", 4000, true, 2, true)
	for b.Loop() {
		if _, left := own.join(other, traitRules{}, 0); len(left) > 0 {
			b.Fatalf("%d traits found no room", len(left))
		}
	}
}
