package sim

import (
	"testing"

	"github.com/usher-audiences/usher/e2e/generate"
)

// withMeasurements adds holdouts and goals to every revision.
func (c *differentialCase) withMeasurements(seed uint64) *differentialCase {
	measurements := generate.New(seed, 31).Measurements(c.log[0].Time / 1_000_000)
	for revision := range uint64(len(c.revisions)) {
		c.revisions[revision+1] = measurements.Extend(c.revisions[revision+1])
	}
	return c
}

// TestDifferentialMeasurements compares transitions, held-out transitions, enrollments and conversions
// with the auditor over logs with late events, merges and edits, in one partition and in several.
func TestDifferentialMeasurements(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	seen, failed := make(map[string]int), 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawDifferential(seed, generate.Whole).withMeasurements(seed)
		diffs, verdict, err := c.compare(seed)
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
		seen["held-out transitions"] += len(verdict.HeldOut)
		for _, e := range verdict.Enrollments {
			for what, is := range map[string]bool{"treated": !e.HeldOut, "held out": e.HeldOut, "unreached": !e.HeldOut && !e.Reached, "mixed": e.Mixed, "converted": e.Converted, "with revenue": e.Revenue != 0} {
				if is {
					seen[what]++
				}
			}
		}
	}
	t.Logf("%d cases: %v", last-first, seen)
	for _, what := range []string{"held-out transitions", "treated", "held out", "unreached", "mixed", "converted", "with revenue"} {
		if seen[what] == 0 && last-first > 100 {
			t.Errorf("no case had %s", what)
		}
	}
}
