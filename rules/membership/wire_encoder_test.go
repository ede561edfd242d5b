package membership

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func largeObject(value any) map[string]any {
	object := make(map[string]any)
	for i := range 100 {
		object[fmt.Sprint("<k", i)] = value
	}
	return object
}

func observing(v any) *Published {
	return &Published{Transition: Transition{Kind: Entered, Because: []Reason{{Observed: v}}}}
}

func TestEncoderChangesNothing(t *testing.T) {
	t.Parallel()
	long := slices.Repeat([]any{1.5}, 400)
	values := []any{nil, 1, 1e21, math.Inf(1), "<a>\u2028\xff", []any{}, []any(nil), map[string]any{}, long, long[:300], long[100:], largeObject(math.Inf(1))}
	for i := range cachedMax {
		values = append(values, largeObject(i), strings.Repeat(fmt.Sprint(i, "\n"), 300))
	}
	r := rand.New(rand.NewPCG(1, 0))
	pick := func() any { return values[r.IntN(1+r.IntN(len(values)))] }
	var e Encoder
	for range 1000 {
		for _, p := range []*Published{observing(pick()), observing([]any{pick(), pick()})} {
			if got, want := e.Append(nil, p), p.AppendJSON(nil); !bytes.Equal(got, want) {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}

func TestEncoderEncodesALargeValueOnce(t *testing.T) {
	object, buffer := largeObject(1.0), make([]byte, 0, 1<<16)
	for _, v := range []any{object, []any{"a", object}, slices.Repeat([]any{1.5}, 400)} {
		var e Encoder
		p := observing(v)
		if n := testing.AllocsPerRun(10, func() { e.Append(buffer, p) }); n > 0 {
			t.Errorf("%.40s: %.0f allocations, want none", fmt.Sprint(v), n)
		}
	}
}
