package sim

import (
	"testing"

	"github.com/usher-audiences/usher/e2e/generate"
)

// withCaps adds caps, and windows in max_entries, to every revision.
func (c *differentialCase) withCaps(seed uint64) *differentialCase {
	caps := generate.New(seed, 43).Caps(c.log[0].Time / 1_000_000)
	for revision := range uint64(len(c.revisions)) {
		c.revisions[revision+1] = caps.Extend(revision+1, c.revisions[revision+1])
	}
	return c
}

// TestDifferentialCaps compares capped audiences with the auditor over logs with late events, merges and edits, in one
// partition and in several. Every other case has holdouts.
func TestDifferentialCaps(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	blocked, failed := 0, 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawDifferential(seed, generate.Whole)
		if seed%2 == 1 {
			c.withMeasurements(seed)
		}
		diffs, verdict, err := c.withCaps(seed).compare(seed)
		if err == nil && len(diffs) == 0 {
			var apart partitionedResult
			apart, err = c.comparePartitioned(seed)
			diffs = apart.diffs
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c)
		}
		if verdict.Blocked > 0 {
			blocked++
		}
	}
	t.Logf("a cap blocked an entry in %d of %d cases", blocked, last-first)
	if cases := int(last - first); blocked < cases/5 && cases > 100 {
		t.Error("too few cases reach a cap")
	}
}
