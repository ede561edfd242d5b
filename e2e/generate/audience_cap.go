package generate

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Caps adds caps to each revision and edits some. It also gives some audiences a window in max_entries,
// and some new_entries_only.
type Caps struct {
	generator
	caps    [3]*audience.Definition // nil while one is not defined
	windows map[membership.AudienceKey]*audience.MaxEntries
}

// Caps returns a set that is still empty. Start is as for [Source.Audiences].
func (s *Source) Caps(start int64) *Caps {
	return &Caps{generator: generator{Source: s, language: Whole, start: start}, windows: make(map[membership.AudienceKey]*audience.MaxEntries)}
}

// Extend returns a revision with caps.
func (c *Caps) Extend(revision uint64, defs []audience.Versioned) []audience.Versioned {
	out := slices.Clone(defs)
	var keys []membership.AudienceKey
	for i, v := range out {
		if !v.IsAudience() || v.Scope != "" {
			continue
		}
		keys = append(keys, v.Audience)
		if _, known := c.windows[v.Audience]; !known || c.chance(5) {
			c.windows[v.Audience] = pick(c.Source, nil, nil, nil, c.entryWindow())
		}
		if limit := c.windows[v.Audience]; limit != nil {
			d := *v.Definition
			d.MaxEntries, out[i].Definition = limit, &d
		}
		if (i+int(revision/3))%2 == 0 { // some edits switch it
			out[i].Definition = countingNewEntries(out[i].Definition)
		}
	}
	for i := range c.caps {
		if c.caps[i] = c.editCap(i, keys, out); c.caps[i] != nil {
			out = append(out, audience.Versioned{Definition: c.caps[i], Version: revision})
		}
	}
	return out
}

// countingNewEntries returns a definition whose max_entries, if it has any, has new_entries_only.
func countingNewEntries(d *audience.Definition) *audience.Definition {
	if d.MaxEntries == nil {
		return d
	}
	out := *d
	out.MaxEntries = new(*d.MaxEntries)
	out.MaxEntries.NewEntriesOnly = true
	return &out
}

// editCap returns the next version of a cap that fits the other definitions, or nil for none.
func (c *Caps) editCap(i int, keys []membership.AudienceKey, others []audience.Versioned) *audience.Definition {
	old := c.caps[i]
	if old == nil && c.chance(10+35*i) || old != nil && c.chance(10) {
		return nil
	}
	d := &audience.Definition{Audience: audience.JoinKey(audience.KindCap, fmt.Sprint("c", i)), Cap: &audience.Cap{}, MaxEntries: c.entryLimit()}
	wanted := slices.DeleteFunc(slices.Clone(keys), func(membership.AudienceKey) bool { return c.chance(30) })
	c.Shuffle(len(wanted), func(a, b int) { wanted[a], wanted[b] = wanted[b], wanted[a] })
	if old != nil && c.chance(75) {
		d.MaxEntries = old.MaxEntries
	}
	if old != nil && c.chance(75) {
		wanted = wanted[:0]
		for _, listed := range old.Cap.Audiences {
			wanted = append(wanted, listed.Audience)
		}
	}
	all := []*audience.Definition{d}
	for _, v := range others {
		all = append(all, v.Definition)
	}
	for _, key := range wanted { // without deleted audiences, and those whose priority would close a cycle
		if d.Cap.Audiences = append(d.Cap.Audiences, audience.CappedAudience{Audience: key}); audience.CheckSet(all) != nil {
			d.Cap.Audiences = d.Cap.Audiences[:len(d.Cap.Audiences)-1]
		}
	}
	if len(d.Cap.Audiences) == 0 {
		return nil
	}
	return d
}

func (c *Caps) entryLimit() *audience.MaxEntries {
	if c.chance(55) {
		return c.entryWindow()
	}
	limit := &audience.MaxEntries{Count: 1 + c.IntN(3), Per: pick(c.Source, audience.PerSession, audience.PerDay, audience.PerLifetime)}
	if limit.Per == audience.PerDay {
		limit.Zone = c.timeZone()
	}
	return limit
}

func (c *Caps) entryWindow() *audience.MaxEntries {
	return &audience.MaxEntries{Count: 1 + c.IntN(2), Per: audience.PerWindow, Within: c.duration()}
}
