package sim

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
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

// A kiosk divides a phone's history: the view is ann's, and the goal event is cai's. Before level 24, bob gets an empty
// history, and passes it on to dan.
func TestAuditorAllowsEmptyPartsOnlyBeforeLevel24(t *testing.T) {
	t.Parallel()
	const hour = 60 * 60 * 1000
	defs, err := rules.Parse("rules.yaml", []byte(`{audience: offer, when: {event: Viewed, within: 1h}, goal: {event: Bought, within: 1d}}`))
	testutil.Must(t, err)
	source := generate.New(0, 0)
	c := newFinalizedCase(level.Previous, start)
	c.change(source, 1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	send := func(hours int64, fields string) {
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: fmt.Appendf(nil, `{%s,"timestamp":%d}`, fields, start+hours*hour)})
		for range 2 * arrivalMax { // a link and its response arrive
			c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
		}
	}
	send(0, `"userId":"phone","event":"Viewed","context":{"active":false}`)
	c.now += 48 * hour // too late for a session
	send(3, `"userId":"phone","event":"Bought"`)
	send(48, `"userId":"phone","event":"Left"`) // now only the goal retains the order
	send(5, `"type":"identify","anonymousId":"kiosk","userId":"cai"`)
	send(1, `"type":"identify","anonymousId":"kiosk","userId":"ann"`)
	send(2, `"type":"identify","anonymousId":"kiosk","userId":"bob"`)
	send(6, `"type":"identify","anonymousId":"bob","userId":"dan"`)
	send(4, `"type":"identify","anonymousId":"phone","userId":"kiosk"`)

	for _, at := range []struct{ engine, auditor level.Level }{
		{level.Previous, level.Previous}, {level.Newest, level.Newest}, {level.Previous, level.Newest},
	} {
		c.levels[1] = at.engine
		run, err := c.newPartitioned(0)
		testutil.Must(t, err)
		for i := range c.log {
			testutil.Must(t, run.add(&c.log[i], c.applied[c.log[i].Seq]))
		}
		c.levels[1] = at.auditor
		result, err := run.compare(c)
		testutil.Must(t, err)
		if agree, want := len(result.diffs) == 0, at.engine == at.auditor; agree != want {
			t.Errorf("levels %+v: got agreement %t, want %t\n%s", at, agree, want, lines(result.diffs))
		}
	}
}
