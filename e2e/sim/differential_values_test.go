package sim

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// withValues adds attributes, conditions on them and carried fields to every revision.
func (c *differentialCase) withValues(seed uint64) *differentialCase {
	values := generate.New(seed, 29).Values(c.log[0].Time / 1_000_000)
	for revision := range uint64(len(c.revisions)) {
		c.revisions[revision+1] = values.Extend(revision+1, c.revisions[revision+1])
	}
	return c
}

// valueCases returns the seeds of a test: all that were asked for in a long run, else a few.
func valueCases() (first, last int64) {
	switch {
	case *caseFlag >= 0:
		return *caseFlag, *caseFlag + 1
	case *casesFlag <= coverageMin:
		return *firstCaseFlag, *firstCaseFlag + int64(*casesFlag/8)
	}
	return *firstCaseFlag, *firstCaseFlag + int64(*casesFlag)
}

// TestDifferentialValues compares data, and through it all attributes, with the auditor over logs
// with late events, merges and edits.
func TestDifferentialValues(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	fields, failed := make(map[membership.Cause]int), 0
	formulas := make(map[membership.Cause]int)
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawDifferential(seed, generate.Whole).withValues(seed)
		diffs, verdict, err := c.compare(seed)
		for i := range verdict.Transitions {
			fields[verdict.Transitions[i].Cause] += len(verdict.Transitions[i].Data)
			if strings.HasPrefix(string(verdict.Transitions[i].Audience), "v-formula") {
				formulas[verdict.Transitions[i].Cause]++
			}
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c.shrunk(func(c *differentialCase) bool {
				diffs, _, err := c.compare(seed)
				return err == nil && len(diffs) > 0
			}))
		}
	}
	t.Logf("%d cases; fields compared, by cause: %v; transitions of formula conditions: %v", last-first, fields, formulas)
	for _, cause := range []membership.Cause{membership.CauseEvent, membership.CauseWindow, membership.CauseMerge, membership.CauseRuleChanged, membership.CauseChanged} {
		if fields[cause] == 0 && last-first > 100 {
			t.Errorf("no transition with cause %s had data", cause)
		}
		if formulas[cause] == 0 && last-first > 100 && cause != membership.CauseChanged {
			t.Errorf("transitions of formula conditions with cause %s: got 0, want some", cause)
		}
	}
}

// TestPropertyProfilesAnnounceChanges checks two guarantees to subscribers: time changes no attribute before
// expiresAt, and a message that changes a public one says so.
func TestPropertyProfilesAnnounceChanges(t *testing.T) {
	t.Parallel()
	changes := 0
	for _, seed := range propertyCases() {
		c := drawDifferential(seed, generate.Whole).withValues(seed)
		d, err := newDriver(nil, session.Config{NoActivity: generate.NoActivity()}, c.revisions)
		for i := 0; err == nil && i < len(c.log); i++ {
			err = d.read(&c.log[i], c.applied[c.log[i].Seq])
		}
		if err != nil {
			t.Fatalf("case %d: %v", seed, err)
		}
		n, wrong := announcedChanges(d)
		if changes += n; wrong != "" {
			t.Fatalf("case %d: %s", seed, wrong)
		}
	}
	if changes < len(propertyCases()) && *propertyCaseFlag < 0 {
		t.Errorf("only %d changes", changes)
	}
}

// announcedChanges applies the inputs of a run again, and looks at the profile around each.
func announcedChanges(d *driver) (changes int, wrong string) {
	ev, sessions := rules.NewEvaluator(), make(map[membership.UserKey]*session.Session)
	for _, h := range d.deliveries {
		s := sessions[h.key]
		if s == nil {
			s = session.New(h.key, d.setAt(h.input.Seq), d.cfg)
			sessions[h.key] = s
		}
		old, before := s.Profile(ev, 0, true), s.Profile(ev, h.input.At, true)
		if (old.ExpiresAt == nil || before.At.Before(*old.ExpiresAt)) && !reflect.DeepEqual(old.Values, before.Values) {
			return 0, fmt.Sprintf("%+v became %v by %v", old, before.Values, before.At)
		}
		if _, err := s.Step(ev, h.input); err != nil {
			return 0, err.Error()
		}
		touched := ev.PublicTouched()
		if after := s.Profile(ev, 0, true); h.input.Kind != rules.RulesInput && !reflect.DeepEqual(before.Values, after.Values) {
			if changes++; !touched {
				return 0, fmt.Sprintf("message %d changed %v to %v unannounced", h.input.Seq, before.Values, after.Values)
			}
		}
	}
	return changes, ""
}

// setAt returns the rule set that was active at a message.
func (d *driver) setAt(seq uint64) *rules.RuleSet {
	revision := uint64(0)
	for _, p := range d.inputs {
		if p.input.Seq < seq {
			revision = max(revision, p.change)
		}
	}
	return d.sets[revision]
}

// TestPropertyAttributesIgnoreArrival publishes the same messages in another order: once all are
// there, the attributes are the same.
func TestPropertyAttributesIgnoreArrival(t *testing.T) {
	t.Parallel()
	for _, seed := range propertyCases() {
		one, source := newPropertyCase(seed, func(*audience.Definition) {})
		one.withValues(seed).punctual(source)
		other := one.delayed(source)
		endBoth(one, other, other.log[len(other.log)-1].Time/1_000_000)
		if want, got := one.attributes(t), other.attributes(t); !reflect.DeepEqual(got, want) {
			t.Fatalf("case %d: got\n%v, want\n%v", seed, got, want)
		}
	}
}

// attributes returns all users' attributes at the end of a case, except where they are those
// of an unknown user.
func (c *differentialCase) attributes(t *testing.T) map[membership.UserKey]membership.Values {
	t.Helper()
	d, err := newDriver(nil, session.Config{NoActivity: generate.NoActivity()}, c.revisions)
	for i := 0; err == nil && i < len(c.log); i++ {
		err = d.read(&c.log[i], c.applied[c.log[i].Seq])
	}
	if err != nil {
		t.Fatal(err)
	}
	unknown := session.New("unknown", d.current, d.cfg).Profile(d.scratch, d.at, false).Values
	out := make(map[membership.UserKey]membership.Values)
	for key, s := range d.sessions {
		if values := s.Profile(d.scratch, d.at, false).Values; !reflect.DeepEqual(values, unknown) {
			out[key] = values
		}
	}
	return out
}

// In this case a merged id reuses a messageId after three hours, and a backfill reads only the second use.
func TestAuditorAllowsBackfilledDuplicateOfMergedID(t *testing.T) {
	t.Parallel()
	const seed = 7324
	diffs, _, err := drawDifferential(seed, generate.Whole).withValues(seed).compare(seed)
	if err != nil || len(diffs) > 0 {
		t.Errorf("got error %v and these differences, want none:\n%s", err, lines(diffs))
	}
}
