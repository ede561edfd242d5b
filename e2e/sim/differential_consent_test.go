package sim

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// withConsent adds a consent trait to the messages, its audiences to every revision, and its declaration to most.
func (c *differentialCase) withConsent(t *testing.T, seed uint64) *differentialCase {
	t.Helper()
	parse := func(text string) []*audience.Definition {
		defs, err := rules.Parse("consent.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return defs
	}
	source, defs := generate.New(seed, 55), parse(generate.ConsentDefinitions)
	for revision := range uint64(len(c.revisions)) {
		if revision == 0 || !source.Declares() {
			defs[len(defs)-1] = parse(source.ConsentDeclaration())[0]
		}
		for _, d := range defs {
			if d.IsAudience() || source.Declares() {
				c.revisions[revision+1] = append(slices.Clip(c.revisions[revision+1]), audience.Versioned{Definition: d, Version: 1})
			}
		}
	}
	for i := range c.log {
		if m := &c.log[i]; m.Kind == subject.KindEvents || m.Kind == subject.KindTraits {
			m.Payload = source.WithConsent(m.Payload)
			m.WholeOnly = i < len(c.log)/4
		}
	}
	c.channels = []rules.Channel{{Name: "push", Address: generate.ConsentAddress, Consent: "newsletter"}}
	return c
}

// configure gives a driver's rule sets the case's channels.
func (c *differentialCase) configure(d *driver) {
	for revision, set := range d.sets {
		d.sets[revision] = c.rows.bind(set).WithChannels(c.channels, nil)
	}
	d.current = d.sets[0]
}

// auditedChannels returns the case's channels by revision.
func (c *differentialCase) auditedChannels() map[uint64][]audit.Channel {
	all := make(map[uint64][]audit.Channel)
	for revision := range c.revisions {
		for _, channel := range c.channels {
			all[revision] = append(all[revision], audit.Channel{Address: channel.Address, Consent: channel.Consent})
		}
	}
	return all
}

// The logs have late events, merges, and edits that add, change and remove the declaration, in one partition and in several.
func TestConsentsAgreeWithTheAuditor(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	failed := 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawDifferential(seed, generate.Whole).withConsent(t, seed)
		diffs, _, err := c.compare(seed)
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
	}
}
