package sim

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// shrunk removes messages, audiences, lifecycle settings and parts of conditions from a case for as long as
// it still fails.
func (c *differentialCase) shrunk(fails func(*differentialCase) bool) *differentialCase {
	for smaller := true; smaller; {
		smaller = false
		others := c.smaller()
		for i := 0; i < len(others); i++ {
			if fails(others[i]) {
				c, smaller = others[i], true
				others = c.smaller()
				i-- // another candidate has taken its place
			}
		}
	}
	return c
}

// smaller returns the cases that have one element less.
func (c *differentialCase) smaller() []*differentialCase {
	var out []*differentialCase
	all := c.audiences()
	for _, key := range slices.Sorted(maps.Keys(all)) {
		out = append(out, c.without(key))
	}
	for i := range c.log {
		if c.applied[c.log[i].Seq] != 1 && i < len(c.log)-1 {
			other := *c
			other.log = slices.Delete(slices.Clone(c.log), i, i+1)
			out = append(out, &other)
		}
	}
	for key, d := range all {
		if !d.IsAudience() {
			continue
		}
		for _, change := range simpler(d) {
			out = append(out, c.rewrite(func(d *audience.Definition) {
				if d.Audience == key {
					change(d)
				}
			}))
		}
	}
	return out
}

func (c *differentialCase) audiences() map[membership.AudienceKey]*audience.Definition {
	out := make(map[membership.AudienceKey]*audience.Definition)
	for _, defs := range c.revisions {
		for _, v := range defs {
			out[v.Audience] = v.Definition
		}
	}
	return out
}

// without returns the case without an audience. References to it become true.
func (c *differentialCase) without(key membership.AudienceKey) *differentialCase {
	other := c.rewrite(func(d *audience.Definition) {
		if d.Cap != nil {
			listed := func(a audience.CappedAudience) bool { return a.Audience == key }
			d.Cap = &audience.Cap{Audiences: slices.DeleteFunc(slices.Clone(d.Cap.Audiences), listed)}
		}
		d.When = rewritten(d.When, func(c audience.Condition) audience.Condition {
			if m, is := c.(*audience.Membership); is && m.Audience == key {
				return &audience.Bucket{Percent: 100}
			}
			return c
		})
	})
	for revision, defs := range other.revisions {
		other.revisions[revision] = slices.DeleteFunc(defs, func(v audience.Versioned) bool { return v.Audience == key })
	}
	return other
}

// simpler returns the edits that simplify a definition.
func simpler(d *audience.Definition) []func(*audience.Definition) {
	out := []func(*audience.Definition){}
	lighter := func(has bool, change func(*audience.Definition)) {
		if has {
			out = append(out, change)
		}
	}
	lighter(d.HoldFor > 0, func(d *audience.Definition) { d.HoldFor = 0 })
	lighter(d.Linger > 0, func(d *audience.Definition) { d.Linger = 0 })
	lighter(d.Cooldown > 0, func(d *audience.Definition) { d.Cooldown = 0 })
	lighter(d.MaxEntries != nil && d.Schedule == nil, func(d *audience.Definition) { d.MaxEntries, d.Schedule = nil, nil })
	lighter(d.Schedule != nil, func(d *audience.Definition) { d.Schedule = nil })
	lighter(d.EnterDuring != nil, func(d *audience.Definition) { d.EnterDuring = nil })
	lighter(d.OnSessionEnd != 0, func(d *audience.Definition) { d.OnSessionEnd = 0 })
	lighter(d.Backfill > 0, func(d *audience.Definition) { d.Backfill = 0 })
	lighter(d.Status != audience.Active, func(d *audience.Definition) { d.Status = audience.Active })
	for _, when := range less(d.When) {
		out = append(out, func(d *audience.Definition) { d.When = when })
	}
	return out
}

// less returns the variants of a condition that have one part less.
func less(c audience.Condition) []audience.Condition {
	var out []audience.Condition
	within := func(of []audience.Condition, with func([]audience.Condition) audience.Condition) {
		for i := range of {
			if len(of) > 1 {
				out = append(out, with(slices.Delete(slices.Clone(of), i, i+1)))
			}
			for _, member := range less(of[i]) {
				others := slices.Clone(of)
				others[i] = member
				out = append(out, with(others))
			}
		}
	}
	switch c := c.(type) {
	case *audience.Group:
		out = append(out, c.Of...)
		within(c.Of, func(of []audience.Condition) audience.Condition { return &audience.Group{Kind: c.Kind, Of: of} })
	case *audience.AtLeast:
		out = append(out, c.Of...)
	case *audience.Not:
		out = append(out, c.Of)
		within([]audience.Condition{c.Of}, func(of []audience.Condition) audience.Condition { return not(of[0]) })
	case *audience.Held:
		out = append(out, c.Of)
		within([]audience.Condition{c.Of}, func(of []audience.Condition) audience.Condition { return &audience.Held{Of: of[0], For: c.For} })
	case *audience.Count:
		out = append(out, lessEvents(c, func(c *audience.Count) (*audience.Match, **audience.Match) { return &c.Match, &c.Since })...)
	case *audience.Aggregate:
		out = append(out, lessEvents(c, func(c *audience.Aggregate) (*audience.Match, **audience.Match) { return &c.Match, &c.Since })...)
	case *audience.Sequence:
		for i := range c.Steps {
			for _, m := range lessMatch(c.Steps[i].Match) {
				other := *c
				other.Steps = slices.Clone(c.Steps)
				other.Steps[i].Match = m
				out = append(out, &other)
			}
			if c.Steps[i].As == "" && !c.Steps[i].Absent && (len(c.Steps) > 2 || !c.Steps[len(c.Steps)-1].Absent) && len(c.Steps) > 1 {
				other := *c
				other.Steps = slices.Delete(slices.Clone(c.Steps), i, i+1)
				out = append(out, &other)
			}
		}
	}
	return out
}

// lessEvents returns copies of a condition with a simpler match, or without since. parts returns a copy's
// match and since.
func lessEvents[C any, P interface {
	*C
	audience.Condition
}](c P, parts func(P) (match *audience.Match, since **audience.Match)) []audience.Condition {
	var out []audience.Condition
	match, since := parts(c)
	if *since != nil {
		other := *c
		_, since := parts(&other)
		*since = nil
		out = append(out, P(&other))
	}
	for _, m := range lessMatch(*match) {
		other := *c
		match, _ := parts(&other)
		*match = m
		out = append(out, P(&other))
	}
	return out
}

func lessMatch(m audience.Match) []audience.Match {
	var out []audience.Match
	for i := range m.Where {
		other := m
		other.Where = slices.Delete(slices.Clone(m.Where), i, i+1)
		out = append(out, other)
	}
	if m.CEL != "" {
		other := m
		other.CEL = ""
		out = append(out, other)
	}
	return out
}
