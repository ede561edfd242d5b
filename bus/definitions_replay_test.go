package bus_test

import (
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Every reader compiles old revisions for this build, so only the manifest can say how their edits were decided.
func TestEditsResetEntriesAsTheirEvaluationDid(t *testing.T) {
	t.Parallel()
	compile := func(revision uint64, period string) *rules.RuleSet {
		defs, err := rules.Parse("f", []byte("{audience: a, when: {trait: plan, eq: pro}, max_entries: {count: 1, "+period+"}}"))
		testutil.Must(t, err)
		set, err := rules.Compile(revision, []audience.Versioned{{Definition: defs[0]}})
		testutil.Must(t, err)
		return set
	}
	for evaluation, want := range map[int]int{20: 1, 21: 0} {
		e := rules.NewEvaluator()
		e.Begin(&rules.State{}, "u", compile(1, "within: 7d"), audience.SessionIdle)
		setPlan := func(at int64, plan string) []rules.Change {
			e.At(at)
			e.InitKey()
			if rejection := e.Update(&rules.TraitUpdate{Traits: map[string]any{"plan": plan}}, at, uint64(at), 0); rejection != nil {
				t.Fatal(rejection)
			}
			return e.Evaluate()
		}
		setPlan(1, "pro")
		setPlan(2, "free")

		edit := bus.Manifest{Evaluation: evaluation}
		e.Replace(edit.Configure(compile(2, "per: lifetime")), nil)
		e.Evaluate()
		if got := len(setPlan(3, "pro")); got != want {
			t.Errorf("after an edit by evaluation %d: got %d entries, want %d", evaluation, got, want)
		}
	}
}
