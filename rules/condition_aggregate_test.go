package rules

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher/rules/audience"
)

// amounts draws numbers as a sender writes them: prices, other decimals of up to 15 digits, or any doubles.
func amounts(t *rapid.T) (texts []string, bits []uint64) {
	price := rapid.Map(rapid.IntRange(-99999, 99999), func(cents int) string { return fmt.Sprint(cents, "e-2") })
	short := rapid.Custom(func(t *rapid.T) string {
		return fmt.Sprintf("%de%d", rapid.Int64Range(-1e15+1, 1e15-1).Draw(t, "digits"), rapid.IntRange(-20, 5).Draw(t, "exponent"))
	})
	large := rapid.SampledFrom([]string{"999999999999.99", "999999999.999999", "-99999999999.5", "0.000001"})
	edge := rapid.SampledFrom([]float64{math.MaxFloat64, -math.MaxFloat64, 5e-324, -5e-324, 0x1p-1022, 1 << 53, 1, 0})
	double := rapid.Map(rapid.OneOf(rapid.Float64(), edge), func(x float64) string { return fmt.Sprint(x) })
	kind := rapid.SampledFrom([]*rapid.Generator[string]{price, short, large, rapid.OneOf(price, short, double)}).Draw(t, "kind")
	texts = rapid.SliceOfN(kind, 1, 30).Draw(t, "amounts")
	for _, text := range texts {
		x, _ := strconv.ParseFloat(text, 64)
		bits = append(bits, math.Float64bits(x))
	}
	return texts, bits
}

func TestSumsEqualDecimalArithmetic(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		texts, bits := amounts(t)
		exact := new(big.Rat)
		for _, text := range texts {
			x, _ := new(big.Rat).SetString(text)
			exact.Add(exact, x)
		}
		split := rapid.IntRange(0, len(bits)).Draw(t, "split")
		stored, _ := parseDecimal(decimal{}.plusAll(bits[split:], 1).String())
		sum := stored.plusAll(bits[:split], 1)
		if got, _ := new(big.Rat).SetString(sum.String()); got.Cmp(exact) != 0 {
			t.Fatalf("sum: got %v, want %v", got, exact)
		}
		if want := (decimal{}).plusAll(bits, 1); sum.String() != want.String() {
			t.Fatalf("stored form in another order: got %v, want %v", sum, want)
		}
		for _, n := range []int{1, len(bits)} {
			if want, _ := new(big.Rat).Quo(exact, big.NewRat(int64(n), 1)).Float64(); sum.over(n) != want {
				t.Fatalf("divided by %d: got %v, want %v", n, sum.over(n), want)
			}
		}
		if got := sum.plusAll(bits, -1).over(1); got != 0 {
			t.Fatalf("after removing all: got %v, want 0", got)
		}
	})
}

// The bound is a later value of the window, or adjacent to it, so that a rounded sum is inconclusive.
func TestSlidingSumsChangeAtTheExactBound(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		_, bits := amounts(t)
		e, live := NewEvaluator(), liveOccurrences{bits: bits}
		e.state = &State{}
		for i := range bits {
			e.state.moments = append(e.state.moments, moment{at: int64(i)})
			live.refs = append(live.refs, newReference(i, false))
		}
		plain := &aggregateLeaf{kind: rapid.SampledFrom([]audience.AggregateKind{audience.Sum, audience.Avg}).Draw(t, "kind")}
		without := func(gone int) *value { return new(plain.of(e, 0, &liveOccurrences{bits: bits[gone:]})) }
		bound := without(rapid.IntRange(0, len(bits)).Draw(t, "gone")).number
		bound = math.Nextafter(bound, rapid.SampledFrom([]float64{math.Inf(-1), bound, math.Inf(1)}).Draw(t, "beside"))
		op := rapid.SampledFrom([]audience.Op{audience.OpEq, audience.OpNeq, audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte}).Draw(t, "op")
		compare, err := prepareComparison(&audience.Comparison{Operators: []audience.Operator{{Op: op, Operand: max(-1e308, min(bound, 1e308))}}})
		if err != nil {
			t.Fatal(err)
		}
		want, wantNext := compare.holds(without(0), 0), int64(math.MaxInt64)
		for gone := len(bits); gone > 0; gone-- {
			if compare.holds(without(gone), 0) != want {
				wantNext = int64(gone)
			}
		}
		l := newAggregateLeaf(&audience.Aggregate{Kind: plain.kind, Within: audience.Window{Last: 1}}, compare)
		if got, next := l.slidingSum(e, &live, l.sum(e, 0, &live)); got != want || next != wantNext {
			t.Fatalf("got %v until %d, want %v until %d", got, next, want, wantNext)
		}
	})
}

func TestDamagedTotalsAreRefused(t *testing.T) {
	t.Parallel()
	for _, field := range []any{"", "1", "xe0", "1e999", "1e-999", "1.5e-9223372036854775808", true, math.NaN()} {
		w := NewSnapshotWriter(nil)
		w.Plain(field)
		if got, ok := NewSnapshotReader(w.Bytes()).total(1); ok {
			t.Errorf("%v: got %v, want a refusal", field, got)
		}
	}
}

func BenchmarkDecimalSum(b *testing.B) {
	for name, x := range map[string]float64{"price": 9.99, "17 digits": 0.30000000000000004} {
		b.Run(name, func(b *testing.B) {
			var sum decimal
			for b.Loop() {
				sum = sum.plus(decimalOf(x))
			}
			if got := sum.over(b.N); got != x {
				b.Fatalf("average: got %v, want %v", got, x)
			}
		})
	}
}
