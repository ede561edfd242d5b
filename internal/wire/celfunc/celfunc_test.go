package celfunc_test

import (
	"strings"
	"testing"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/wire/celfunc"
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
