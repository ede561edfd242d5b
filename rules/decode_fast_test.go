package rules

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// TestFloatEqualsLibrary reads numbers of all forms and compares bit by bit.
func TestFloatEqualsLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	digits := func(n int) string {
		var b strings.Builder
		for range n {
			b.WriteByte(byte('0' + r.IntN(10)))
		}
		return b.String()
	}
	for range 200_000 {
		s := []string{"", "-"}[r.IntN(2)] + strings.TrimLeft(digits(r.IntN(18)), "0")
		if s == "" || s == "-" {
			s += "0"
		}
		if r.IntN(3) > 0 {
			s += "." + digits(1+r.IntN(18))
		}
		if r.IntN(6) == 0 {
			s += []string{"e", "E-", "e+"}[r.IntN(3)] + digits(1+r.IntN(2))
		}
		want, err := strconv.ParseFloat(s, 64)
		if err != nil {
			t.Fatal(err)
		}
		sc := scanner{s: s + ","}
		got, ok := sc.float()
		if !ok || math.Float64bits(got) != math.Float64bits(want) || sc.i != len(s) {
			t.Fatalf("%s: got %v, %t, up to %d, want %v", s, got, ok, sc.i, want)
		}
	}
	for _, s := range []string{"-", "01", "-01", "1.", "1.e5", ".5", "1e", "1e+", "--1", "-.1", "00"} {
		sc := scanner{s: s}
		if f, ok := sc.float(); ok && sc.i == len(s) {
			t.Errorf("%s: got %v, want an error", s, f)
		}
	}
}

// BenchmarkDecodeEventText decodes repeatedly into one event.
func BenchmarkDecodeEventText(b *testing.B) {
	rs, ev := compileText(b, readerRules), new(Event)
	b.SetBytes(int64(len(shopEvent)))
	b.ReportAllocs()
	for b.Loop() {
		if err := rs.DecodeEventText(ev, shopEvent); err != nil || ev.Name != "Product Viewed" || len(ev.values) != 3 {
			b.Fatal(ev, err)
		}
	}
}
