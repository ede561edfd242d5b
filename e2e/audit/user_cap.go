package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A cap's entries merge, expire and set deadlines as those of max_entries do. So the auditor turns each cap
// into a paused audience, whose lifecycle holds them.

// lowerCaps returns the definitions with a paused audience in place of each cap.
func lowerCaps(defs []audience.Versioned) []audience.Versioned {
	out := slices.Clone(defs)
	for i, d := range out {
		if d.Cap != nil {
			out[i].Definition = &audience.Definition{
				Audience: d.Audience, When: &audience.Bucket{}, Status: audience.Paused, MaxEntries: d.MaxEntries, Cap: d.Cap,
			}
		}
	}
	return out
}

// capsOf lists the caps that have an audience.
func (f *ruleSet) capsOf(key membership.AudienceKey) (caps []*audience.Definition) {
	for _, d := range f.caps {
		if d.Cap.Index(key) >= 0 {
			caps = append(caps, d)
		}
	}
	return caps
}

// outranking lists the audiences that some cap has before an audience.
func outranking(defs map[membership.AudienceKey]audience.Versioned) map[membership.AudienceKey][]membership.AudienceKey {
	before := make(map[membership.AudienceKey][]membership.AudienceKey)
	for _, d := range defs {
		for i, lower := range d.Cap.Listed() {
			for _, higher := range d.Cap.Audiences[:i] {
				before[lower.Audience] = append(before[lower.Audience], higher.Audience)
			}
		}
	}
	return before
}

// passCaps reports whether the caps allow an entry that the audience's own settings allow, and counts it.
// Sent says that a trigger sends it.
func (k *keyAudit) passCaps(a *lifecycle, d *audience.Definition, sent bool) bool {
	caps := k.rules.capsOf(d.Audience)
	full := slices.ContainsFunc(caps, func(c *audience.Definition) bool {
		return k.audiences[c.Audience].entriesSince(k.periodBegin(c.MaxEntries)) >= c.MaxEntries.Count
	})
	if full && sent && !a.queued {
		k.blocked++
	}
	if a.queued = full && (sent || a.queued); a.queued {
		return false
	}
	for _, c := range caps {
		if sent && d.Status == audience.Active {
			k.audiences[c.Audience].count(c.MaxEntries, k.now)
		}
	}
	return true
}

// spreadThroughCaps marks what an uncertain audience or cap can affect: the audiences that share a cap with
// it, and those that refer to them.
func (k *keyAudit) spreadThroughCaps() {
	for spreading := len(k.rules.caps) > 0; spreading; {
		spreading = false
		for _, key := range k.rules.order {
			d := k.rules.defs[key]
			inputs := references(d.When)
			for _, listed := range d.Cap.Listed() {
				inputs = append(inputs, listed.Audience)
			}
			for _, c := range k.rules.capsOf(key) {
				inputs = append(inputs, c.Audience)
			}
			if !k.audiences[key].uncertain && slices.ContainsFunc(inputs, func(input membership.AudienceKey) bool { return k.audiences[input].uncertain }) {
				k.markUncertain(key)
				spreading = true
			}
		}
	}
}

// windowEnd returns when the newest entry leaves the window of max_entries, or 0 without one.
func (a *lifecycle) windowEnd(limit *audience.MaxEntries) int64 {
	if limit == nil || limit.Within == 0 || len(a.entries) == 0 {
		return 0
	}
	return slices.Max(a.entries) + int64(limit.Within)
}
