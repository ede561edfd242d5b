package audience

import (
	"fmt"
	"strings"
	"testing"
)

// countingMeaning counts the linter's calls of Meaning.Test.
type countingMeaning int

func (a *countingMeaning) Test(*Comparison) func(any) bool {
	*a++
	return func(any) bool { return true }
}

func (a *countingMeaning) Expression(string) Expression { return Expression{MayHold: true} }

// TestJudgeIsNotQuadratic checks that each condition is analysed once, although all pairs are compared: twice
// the conditions make twice the calls.
func TestJudgeIsNotQuadratic(t *testing.T) {
	asks := func(conditions int) int {
		var text strings.Builder
		text.WriteString("audience: a\nwhen:\n  all:\n")
		for i := range conditions {
			fmt.Fprintf(&text, "    - {trait: age, neq: %d}\n", i)
		}
		defs, err := Parse("test.yaml", []byte(text.String()))
		if err != nil {
			t.Fatal(err)
		}
		var a countingMeaning
		_ = Judge(defs, SessionIdle, &a) // the findings do not matter here
		return int(a)
	}
	if few, many := asks(ConditionsMax/4), asks(ConditionsMax/2); many > 2*few {
		t.Errorf("%d conditions ask %d times, %d ask %d times", ConditionsMax/4, few, ConditionsMax/2, many)
	}
}
