package generate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Audiences is a set of definitions as it changes from revision to revision.
type Audiences struct {
	generator
	revision uint64
	current  []audience.Versioned
	versions map[membership.AudienceKey]uint64
	drawn    int
	deleted  []membership.AudienceKey
	gated    bool // see Gated
}

// Audiences returns an empty set. start is roughly when the traffic begins, in Unix milliseconds.
func (s *Source) Audiences(language Language, start int64) *Audiences {
	return &Audiences{
		generator: generator{Source: s, language: language, start: start},
		versions:  make(map[membership.AudienceKey]uint64),
	}
}

// Gated makes most audiences also need a recent event, so that a silent key soon is a member of none.
func (a *Audiences) Gated() *Audiences {
	a.gated = true
	return a
}

// Sessionless makes most conditions counts and aggregates over windows that do not depend on sessions.
func (a *Audiences) Sessionless() *Audiences {
	a.sessionless = true
	return a
}

// Grow draws n more audiences and returns the next revision.
func (a *Audiences) Grow(n int) (revision uint64, defs []audience.Versioned) {
	a.current = slices.Clone(a.current)
	for range n {
		a.put(a.definition(a.newKey()))
	}
	return a.publish()
}

// AddUnreachable adds an audience that also needs an event which no traffic has, and returns the next
// revision. Such an edit affects few users.
func (a *Audiences) AddUnreachable() (revision uint64, defs []audience.Versioned) {
	a.current = slices.Clone(a.current)
	d := a.definition(a.newKey())
	unsent := &audience.Count{
		Match:  audience.Match{Call: audience.Track, Names: []string{fmt.Sprint("Unsent ", a.drawn)}},
		Count:  []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		Within: audience.Window{Lifetime: true},
	}
	d.When, d.Backfill = &audience.Group{Kind: audience.All, Of: []audience.Condition{d.When, unsent}}, 1000
	if a.chance(40) {
		d.When = unsent
	}
	a.put(d)
	return a.publish()
}

// Change changes, adds and deletes some and returns the next revision.
func (a *Audiences) Change() (revision uint64, defs []audience.Versioned) {
	a.current = slices.Clone(a.current)
	for i, v := range a.current {
		changed := *v.Definition
		switch a.IntN(12) {
		case 0:
			a.lifecycle(&changed)
		case 1:
			changed.When = a.draw(changed.Audience)
			a.backfill(&changed)
		case 2:
			changed.When = &audience.Group{Kind: pick(a.Source, audience.All, audience.Any), Of: []audience.Condition{changed.When, a.draw(changed.Audience)}}
			a.backfill(&changed)
		case 3:
			changed.Status = pick(a.Source, audience.Active, audience.Paused, audience.Shadow)
		case 4, 5:
			changed.When = a.edit(changed.When)
		case 6:
			changed.When = a.addNames(changed.When)
		case 7:
			changed.When = a.addNames(a.edit(changed.When))
			a.backfill(&changed)
		default:
			continue
		}
		a.current[i] = a.version(&changed)
	}
	if a.chance(50) && len(a.current) > 1 {
		a.remove(a.current[a.IntN(len(a.current))].Audience)
	}
	if n := len(a.deleted); n > 0 && a.chance(40) {
		a.put(a.definition(a.deleted[a.IntN(n)])) // defined again
	} else {
		a.put(a.definition(a.newKey()))
	}
	return a.publish()
}

// newKey returns the key of the next audience.
func (a *Audiences) newKey() membership.AudienceKey {
	a.drawn++
	return membership.AudienceKey(fmt.Sprintf("%s%02d", cmp.Or(a.scope, "a"), a.drawn*7%100))
}

// remove deletes an audience unless another refers to it.
func (a *Audiences) remove(key membership.AudienceKey) {
	for _, v := range a.current {
		if slices.Contains(referred(v.When), key) {
			return
		}
	}
	a.deleted = append(a.deleted, key)
	a.current = slices.DeleteFunc(a.current, func(v audience.Versioned) bool { return v.Audience == key })
}

func (a *Audiences) put(d *audience.Definition) {
	i, exists := slices.BinarySearchFunc(a.current, d.Audience, func(v audience.Versioned, key membership.AudienceKey) int {
		return compareKeys(v.Audience, key)
	})
	if exists {
		a.current[i] = a.version(d)
		return
	}
	a.current = slices.Insert(a.current, i, a.version(d))
}

func compareKeys(a, b membership.AudienceKey) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

func (a *Audiences) version(d *audience.Definition) audience.Versioned {
	a.versions[d.Audience]++
	return audience.Versioned{Definition: d, Version: a.versions[d.Audience]}
}

func (a *Audiences) publish() (uint64, []audience.Versioned) {
	a.revision++
	return a.revision, slices.Clone(a.current)
}

// definition draws an audience.
func (a *Audiences) definition(key membership.AudienceKey) *audience.Definition {
	d := &audience.Definition{Audience: key, When: a.draw(key), Everyone: a.chance(20)}
	a.lifecycle(d)
	a.backfill(d)
	if a.chance(12) {
		d.Status = pick(a.Source, audience.Paused, audience.Shadow)
	}
	return d
}

// draw draws a condition that refers only to smaller keys, so that references have no cycle.
func (a *Audiences) draw(key membership.AudienceKey) audience.Condition {
	a.others = nil
	for _, v := range a.current {
		if v.Audience < key {
			a.others = append(a.others, v.Audience)
		}
	}
	if !a.gated || a.chance(10) {
		return a.condition(2)
	}
	recent := &audience.Count{
		Match:  audience.Match{Call: audience.Track},
		Count:  []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		Within: a.sliding(),
	}
	return &audience.Group{Kind: audience.All, Of: []audience.Condition{recent, a.condition(1)}}
}

// backfill draws how far back new conditions count.
func (a *Audiences) backfill(d *audience.Definition) {
	if d.Backfill = 0; a.chance(40) {
		d.Backfill = a.duration()
	}
}

func (d *generator) lifecycle(def *audience.Definition) {
	def.HoldFor, def.Linger, def.Cooldown, def.MaxEntries, def.OnSessionEnd = 0, 0, 0, nil, audience.KeepOnSessionEnd
	if d.chance(20) {
		def.HoldFor = d.duration()
	}
	if d.chance(25) {
		def.Linger = d.duration()
	}
	if d.chance(20) {
		def.Cooldown = d.duration()
	}
	if d.chance(20) {
		def.MaxEntries = &audience.MaxEntries{Count: 1 + d.IntN(2), Per: pick(d.Source, audience.PerSession, audience.PerDay, audience.PerLifetime)}
		if def.MaxEntries.Per == audience.PerDay {
			def.MaxEntries.Zone = d.timeZone()
		}
	}
	if d.chance(20) {
		def.OnSessionEnd = audience.ExitOnSessionEnd
	}
}

func referred(c audience.Condition) []membership.AudienceKey {
	var out []membership.AudienceKey
	if m, is := c.(*audience.Membership); is {
		out = append(out, m.Audience)
	}
	for _, member := range children(c) {
		out = append(out, referred(member)...)
	}
	return out
}

func children(c audience.Condition) []audience.Condition {
	switch c := c.(type) {
	case *audience.Group:
		return c.Of
	case *audience.AtLeast:
		return c.Of
	case *audience.Not:
		return []audience.Condition{c.Of}
	case *audience.Held:
		return []audience.Condition{c.Of}
	}
	return nil
}
