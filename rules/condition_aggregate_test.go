package rules

import (
	"math"
	"math/big"
	"testing"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher/rules/audience"
)

// TestSumsAreExact compares with big.Float, which adds exactly at this
// precision and rounds once.
func TestSumsAreExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.OneOf(
			rapid.Float64Range(-1e6, 1e6),
			rapid.SampledFrom([]float64{0.1, -0.1, 1e16, -1e16, 1, 1e-300, -1e-300, 1e100, -1e100, 0.5, math.SmallestNonzeroFloat64}),
		)
		if rapid.Bool().Draw(t, "far") {
			number = rapid.SampledFrom(farNumbers())
		}
		var partials []float64
		want := new(big.Float).SetPrec(3000)
		for _, x := range rapid.SliceOfN(number, 0, 50).Draw(t, "numbers") {
			partials = addExact(partials, x)
			want.Add(want, new(big.Float).SetFloat64(x))
		}
		rounded, _ := want.Float64()
		if got := roundExact(partials); got != rounded {
			t.Fatalf("got %v, want %v", got, rounded)
		}
	})
}

// farNumbers returns numbers whose partial sums can overflow float64 and come back into range.
func farNumbers() []float64 {
	return []float64{
		math.MaxFloat64, -math.MaxFloat64, 1e308, -1e308, 0x1p1022, -0x1p1022, 0x1p1023, -0x1p1023, 0x1p970, -0x1p969, 1e292, -7e291, 1.5, -0.1, 1e-200,
	}
}

// TestMeansAreExact compares with big.Rat, which divides exactly and rounds
// once.
func TestMeansAreExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.OneOf(
			rapid.Float64Range(-1e6, 1e6),
			rapid.SampledFrom([]float64{0.1, -0.1, 0.7, 19.99, 1e16, -1e16, 1, 3, 1e100, -1e100, 0.5, 1e-100}),
		)
		if rapid.Bool().Draw(t, "far") {
			number = rapid.SampledFrom(farNumbers())
		}
		numbers := rapid.SliceOfN(number, 1, 60).Draw(t, "numbers")
		if rapid.Bool().Draw(t, "alike") {
			for i := range numbers {
				numbers[i] = numbers[0]
			}
		}
		var partials []float64
		sum := new(big.Rat)
		for _, x := range numbers {
			partials = addExact(partials, x)
			sum.Add(sum, new(big.Rat).SetFloat64(x))
		}
		want, _ := sum.Quo(sum, big.NewRat(int64(len(numbers)), 1)).Float64()
		if got := meanExact(partials, len(numbers)); got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

// TestSumResultsAreExact compares sums and averages with their exact value or an adjacent number, where a
// rounded sum is inconclusive.
func TestSumResultsAreExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.OneOf(
			rapid.SampledFrom([]float64{0, 0.1, 0.2, 0.3, 1, -1, 3, 1e16, -1e16, 5e-324, -5e-324, math.MaxFloat64, -math.MaxFloat64}),
			rapid.Float64Range(-1e3, 1e3), rapid.Float64(),
		)
		numbers := rapid.SliceOfN(number, 0, 30).Draw(t, "numbers")
		kind := rapid.SampledFrom([]audience.AggregateKind{audience.Sum, audience.Avg}).Draw(t, "kind")
		e, items := NewEvaluator(), make([]uint64, len(numbers))
		e.state = &State{}
		for i, x := range numbers {
			items[i] = math.Float64bits(x)
		}
		plain := &aggregateLeaf{kind: kind}
		from := rapid.IntRange(0, len(items)).Draw(t, "from")
		exact := plain.of(e, 0, &liveOccurrences{bits: items[from:]})
		beside := rapid.SampledFrom([]float64{math.Inf(-1), exact.number, math.Inf(1)}).Draw(t, "beside")
		operators := []audience.Operator{{Op: audience.OpExists, Operand: true}}
		if !math.IsInf(exact.number, 0) {
			op := rapid.SampledFrom([]audience.Op{audience.OpEq, audience.OpNeq, audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte}).Draw(t, "op")
			operators = append(operators, audience.Operator{Op: op, Operand: math.Nextafter(exact.number, beside)})
		}
		var compare comparison
		for i := range operators {
			p, err := preparePredicate(&operators[i], caseExact)
			if err != nil {
				t.Fatal(err)
			}
			compare = append(compare, p)
		}
		l := newAggregateLeaf(&audience.Aggregate{Kind: kind, Within: audience.Window{Last: 1}}, compare)
		got := make([]bool, len(items))
		e.truths = got
		l.sumResults(e, items)
		for i := range items {
			v := plain.of(e, 0, &liveOccurrences{bits: items[i:]})
			if want := compare.holds(&v, 0); got[i] != want {
				t.Fatalf("from the number %d on: got %v, want %v", i, got[i], want)
			}
		}
	})
}
