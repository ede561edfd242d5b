package sim

import (
	"flag"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var variedFlag = flag.Uint64("varied", 100, "random cases of TestDifferentialVaried")

// TestDifferentialVaried compares the engine with the auditor over logs with placeholder ids and revisions that
// change their list, nested traits, and events that are no activity.
func TestDifferentialVaried(t *testing.T) {
	t.Parallel()
	rejected, entered := 0, make(map[membership.AudienceKey]int)
	for seed := range *variedFlag {
		c, lists := drawVaried(t, seed)
		verdict, err := audit.Partition(audit.Config{Partitions: 1, Revisions: c.revisions, Placeholders: lists}, slices.Values(c.log))
		if err != nil {
			t.Fatal(err)
		}
		d, err := newDriver(generate.New(seed, 3), session.Config{}, c.revisions)
		if err != nil {
			t.Fatal(err)
		}
		for revision, ids := range lists {
			list, err := membership.NewPlaceholders(ids...)
			if err != nil {
				t.Fatal(err)
			}
			d.sets[revision] = d.sets[revision].WithPlaceholders(list)
		}
		for i := range c.log {
			if err := d.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
				t.Fatalf("case %d: %v", seed, err)
			}
		}
		if diffs := append(verdict.Compare(d.transitions), audit.CompareRejected(verdict.Rejected, d.rejected)...); len(diffs) > 0 {
			t.Fatalf("case %d:\n%s%s", seed, lines(diffs), c)
		}
		rejected += len(slices.DeleteFunc(d.rejected, func(r audit.Rejected) bool { return r.Reason != membership.ReasonPlaceholder }))
		for i := range d.transitions {
			entered[d.transitions[i].Audience]++
		}
	}
	if rejected == 0 || entered["varied-tier"] == 0 || entered["varied-plan"] == 0 {
		t.Errorf("%d placeholders rejected, transitions %v: want some of each", rejected, entered)
	}
}

// drawVaried draws a case in which ticks have become revisions of the placeholder ids.
func drawVaried(t *testing.T, seed uint64) (*differentialCase, map[uint64][]string) {
	t.Helper()
	c, source := drawDifferential(seed, generate.Whole).unchanged(), generate.New(seed, 27)
	defs, err := rules.Parse("varied.yaml", []byte(generate.VariedAudiences))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range defs {
		c.revisions[1] = append(slices.Clip(c.revisions[1]), audience.Versioned{Definition: d, Version: 1})
	}
	lists := make(map[uint64][]string)
	for i := range c.log {
		switch m := &c.log[i]; {
		case m.Kind == subject.KindTick && i < len(c.log)-1:
			revision := uint64(len(c.revisions) + 1)
			c.revisions[revision], c.applied[m.Seq], lists[revision] = c.revisions[1], revision, source.Placeholders()
			m.Kind, m.Payload = subject.KindRules, partition.EncodeRules(revision, "")
		case m.Kind == subject.KindEvents || m.Kind == subject.KindTraits:
			m.Payload = source.Vary(m.Payload)
		}
	}
	return c, lists
}
