package campaign

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A load can make a user enter without any message of their own. RowRules finds the audiences in which an ordinary
// feed would therefore cause wrong messages:
//
//   - Stock flaps. Ann enters back-in-stock after each load that restocks her product, unless something limits that.
//   - Rows arrive late. Bob's account is missing until the next load, so he matches `not: {model: account, ...}`.

// RowRules judges how the audiences of a rule set depend on current rows. It is not safe for concurrent use.
type RowRules struct {
	set     *rules.RuleSet
	repeats map[membership.AudienceKey]string
	holds   map[heldRows]audience.Millis
}

// heldRows is one use of the keyword model, as an audience depends on it.
type heldRows struct {
	audience membership.AudienceKey
	rows     *audience.ModelRows
}

// NewRowRules returns the judge of a rule set, which needs no rows.
func NewRowRules(set *rules.RuleSet) *RowRules {
	return &RowRules{set: set, repeats: make(map[membership.AudienceKey]string), holds: make(map[heldRows]audience.Millis)}
}

// Deciding returns the uses of current rows on which an audience's membership, or an attribute's value, depends.
func (r *RowRules) Deciding(key membership.AudienceKey) (all []*audience.ModelRows) {
	for _, read := range r.set.ModelReads(key) {
		if read.Current != nil && read.Decides {
			all = append(all, read.Current)
		}
	}
	return all
}

// Repeats returns a model whose loads can make a user enter an audience again and again, or "". An audience needs no
// limit of its own if it reads current rows only through audiences that have one.
func (r *RowRules) Repeats(key membership.AudienceKey) string {
	name, known := r.repeats[key]
	if !known {
		name = r.findRepeats(key)
		r.repeats[key] = name
	}
	return name
}

func (r *RowRules) findRepeats(key membership.AudienceKey) string {
	d, exists := r.set.Definition(key)
	if !exists || r.isLimited(d) {
		return ""
	}
	own, referenced := r.inputs(d)
	if len(own) > 0 {
		return own[0].Model
	}
	for _, other := range referenced {
		if name := r.Repeats(other); name != "" {
			return name
		}
	}
	return ""
}

func (r *RowRules) isLimited(d *audience.Definition) bool {
	caps := func(other audience.Versioned) bool { return other.Cap.Index(d.Audience) >= 0 }
	return d.MaxEntries != nil || d.Cooldown > 0 || slices.ContainsFunc(r.set.Declarations(), caps)
}

// inputs returns the current rows that an audience's when reads itself or through attributes, and the audiences that
// it refers to.
func (r *RowRules) inputs(d *audience.Definition) (own []*audience.ModelRows, referenced []membership.AudienceKey) {
	audience.Walk(d.When, func(c audience.Condition) {
		if rows, ok := c.(*audience.ModelRows); ok {
			own = append(own, rows)
		}
	})
	for _, key := range rules.Dependencies(&audience.Definition{When: d.When}) {
		switch kind, _ := audience.SplitKey(key); kind {
		case audience.KindAudience:
			referenced = append(referenced, key)
		case audience.KindAttribute:
			own = append(own, r.Deciding(key)...)
		}
	}
	return own, referenced
}

// MissingRow is a model whose missing row counts in favor of an entry.
type MissingRow struct {
	Model string
	// Hold is how long the row must be missing before the user enters. It includes the hold_for of the audiences in
	// between.
	Hold audience.Millis
}

// MissingRows returns each way in which a row that has not arrived yet can make a user enter an audience.
func (r *RowRules) MissingRows(key membership.AudienceKey) (all []MissingRow) {
	for _, read := range r.set.ModelReads(key) {
		if read.Negated {
			all = append(all, MissingRow{Model: read.Model, Hold: r.hold(heldRows{audience: key, rows: read.Current})})
		}
	}
	return all
}

// hold returns the shortest time for which a missing row must last until it causes an entry.
func (r *RowRules) hold(use heldRows) audience.Millis {
	hold, known := r.holds[use]
	if !known {
		d, _ := r.set.Definition(use.audience)
		hold = d.HoldFor + r.inheritedHold(d, use.rows)
		r.holds[use] = hold
	}
	return hold
}

// inheritedHold returns the part of a hold that passes in the audiences to which d refers. Their hold_for delays only
// entries, so it does not help if the missing row makes the user leave them.
func (r *RowRules) inheritedHold(d *audience.Definition, rows *audience.ModelRows) audience.Millis {
	own, referenced := r.inputs(d)
	if slices.Contains(own, rows) {
		return 0
	}
	var holds []audience.Millis
	for _, other := range referenced {
		for _, read := range r.set.ModelReads(other) {
			if read.Current != rows || !read.Decides {
				continue
			}
			if !read.Negated {
				return 0
			}
			holds = append(holds, r.hold(heldRows{audience: other, rows: rows}))
		}
	}
	if len(holds) == 0 {
		return 0
	}
	return slices.Min(holds)
}
