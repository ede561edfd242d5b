package celfunc_test

import (
	"strings"
	"testing"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

func holds(t *testing.T, text string) (bool, error) {
	t.Helper()
	env, err := cel.NewEnv(celfunc.Functions(), cel.Variable("long", cel.DynType), cel.Variable("text", cel.DynType))
	if err != nil {
		t.Fatal(err)
	}
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		t.Fatal(issues.Err())
	}
	program, err := env.Program(checked, cel.CostLimit(audience.CELCostMax))
	if err != nil {
		t.Fatal(err)
	}
	out, _, err := program.Eval(map[string]any{"long": make([]float64, 1001), "text": strings.Repeat("x", 1000)})
	return out == types.True, err
}

func TestFunctionsGiveTheirResults(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"' AÄ '.trim().lowerAscii() == 'aÄ'", "[1234567.0, 2, true, optional.of('a'), timestamp(0)].join(' ') == '1234567 2 true a 1970-01-01T00:00:00Z'",
		"math.greatest(1.0, 2.5) == math.abs(-2.5)", "[[2, 1], [2, 3]].flatten().distinct().sort().reverse().slice(0, 2) == [3, 2]",
		"[1, 2].sortBy(x, -x) == [2, 1]", "optional.of(1).hasValue(1)", "size(lists.range(1000).reverse()) == 1000",
	} {
		if got, err := holds(t, text); !got {
			t.Errorf("%s: got false, %v; want true", text, err)
		}
	}
}

func TestLargeInputsFail(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"long.distinct()": "at most 1000", "[long].flatten()": "at most 1000", "lists.range(1001)": "1000", "long.join(text)": "256 KB",
		"long.all(x, sha256(text) != '')": "cost limit", "long.all(x, long.join('') != '')": "cost limit", "lists.range(100).sort()": "cost limit",
	} {
		if _, err := holds(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestAmountsAreDecimal(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"64.07 - 14.07 >= 50.0", "0.1 + 0.2 == 0.3", "int(19.99 * 100.0) == 1999", "0.3 / 0.1 == 3.0", "dyn(1.1) * dyn(1.1) == 1.21",
		"9000000050.10 - 9000000000.10 == 50.0", "1234567.89 * 1234.56789 == 1524157875.0190521", "49.99 + 0.009999999999 < 50.0",
		"[0.7].map(x, x + 0.1) == [0.8]", "string(0.0 * -1.5) == '-0'",
		// Other operands are as in standard CEL.
		"100.0 / 3.0 * 3.0 == 100.0", "9007199254740990.0 + 1.0 == 9007199254740991.0", "999999999999999.0 * 9.0 == 8999999999999991.0",
		"9223372036854775806 + 1 == 9223372036854775807", "7 / 2 == 3", "math.isInf(0.1 / 0.0)", "1e-300 * 1e-5 > 0.0", "'a' + 'b' == 'ab'",
		"timestamp(60) - timestamp(0) == duration('1m')",
	} {
		if got, err := holds(t, text); !got {
			t.Errorf("%s: got false, %v; want true", text, err)
		}
	}
	if _, err := holds(t, "dyn(1.5) * dyn(2) == 3.0"); err == nil {
		t.Error("a double times an integer: got no error, want one")
	}
}

func TestCheckLimits(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		strings.Repeat("[", 32) + strings.Repeat("]", 32):                                       true,
		"[" + strings.Repeat("{'a': [x.?b.orValue({})]}, ", 100) + "]":                          true,
		"rows.filter(r, r.n > 0.0).sortBy(r, r.n).map(r, {r.sku: [r.n]}).reverse().slice(0, 3)": true,
		strings.Repeat("(", 100):                                            true, // left to the compiler
		strings.Repeat("[", 33) + strings.Repeat("]", 33):                   false,
		strings.Repeat("optional.of(", 33) + "1" + strings.Repeat(")", 33):  false,
		"x" + strings.Repeat(".map(x, [x])", 20):                            false,
		"x" + strings.Repeat(".map(x, {x: x})", 7):                          false,
		strings.Repeat("[{}].all(m, ", 7) + "true" + strings.Repeat(")", 7): false,
	} {
		if err := celfunc.CheckLimits(text); (err == nil) != want {
			t.Errorf("%.60s: got %v, want accepted: %v", text, err, want)
		}
	}
}

func TestSumIsExactAndSkipsWhatIsNoNumber(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"[0.1, 0.2].sum() == 0.3", "[1e20, 0.01, -1e20].sum() == 0.01", "[].sum() == 0.0",
		"[1, 2u, '0.50', '', '007', null, true].sum() == 3.5",
		"[{'total': 1.5}, {}].map(o, o.?total).sum() == 1.5",
		"lists.range(1000).map(i, 0.1).sum() == 100.0",
	} {
		if got, err := holds(t, text); !got {
			t.Errorf("%s: got false, %v; want true", text, err)
		}
	}
	for text, want := range map[string]string{
		"[{'total': 1.0}].sum()": "list of numbers",
		"[[1.0]].sum()":          "list of numbers",
		"text.sum()":             "no such overload",
		"long.sum()":             "at most 1000",
		"[1.0 / 0.0].sum()":      "finite",
		"[1e308, 1e308].sum()":   "too large",
		"[lists.range(200)].all(l, l.all(x, l.sum() > 0.0))": "cost limit",
	} {
		if _, err := holds(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}
