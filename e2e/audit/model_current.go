package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// idsMax is how many of its ids the keyword model reads.
const idsMax = 100

// serversOnly reports whether only servers can name the rows. It does not use the engine's
// [audience.ModelRows.IgnoresPages], which it has to check.
func (m *models) serversOnly(c *audience.ModelRows) bool {
	event, fromEvents := c.ID.Of.(*audience.Aggregate)
	if c.FromPages || !fromEvents {
		return !c.FromPages
	}
	idPath, _ := m.split(event.Property)
	return idPath == "" || m.owners[idPath] != c.Model
}

// idOf returns the value that names the rows. Its matches leave out the events that cannot.
func (vs *values) idOf(c *audience.ModelRows) *audience.Value {
	if vs.ids[c] != nil {
		return vs.ids[c]
	}
	vs.ids[c] = c.ID
	if _, fromEvents := c.ID.Of.(*audience.Aggregate); fromEvents && vs.models.serversOnly(c) {
		vs.ids[c] = restrictedValue(c.ID, isServers)
	}
	return vs.ids[c]
}

// currentRows returns the rows that the key names now, whether or not they satisfy where.
func (k *keyAudit) currentRows(c *audience.ModelRows, reads reading) []any {
	value := k.yield(k.rules.values.idOf(c), reads)
	if trait, is := c.ID.Of.(*audience.Trait); is && !c.FromPages {
		value = k.serverTrait(trait.Path)
	}
	all := idsOf(value)
	var ids []string
	for _, id := range all[:min(len(all), idsMax)] {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return k.rules.models.rows(c.Model, ids)
}

// serverTrait returns the trait at a path if a server has set it for this key.
func (h *history) serverTrait(path string) any {
	if h.standingAt(path) < 2 {
		return missing
	}
	withoutPages := history{setBy: h.setBy}
	return withoutPages.trait(path)
}

// overRows returns the where of the keyword model as a comparison of the list of its rows.
func overRows(c *audience.ModelRows) *audience.Comparison {
	return &audience.Comparison{Operators: []audience.Operator{{Op: audience.OpSome, Operand: &audience.Rows{Where: c.Where}}}}
}

// matchingCurrentRows returns the named rows that satisfy where.
func (k *keyAudit) matchingCurrentRows(c *audience.ModelRows, reads reading) []any {
	return members(k.selectRows(k.currentRows(c, reads), overRows(c).Operators))
}

// yieldRows computes the keyword model as a value.
func (k *keyAudit) yieldRows(c *audience.ModelRows, reads reading) any {
	var out []any
	for _, row := range k.matchingCurrentRows(c, reads) {
		cells, _ := row.(map[string]any)
		listed := make(map[string]any)
		for _, column := range c.Columns {
			if cells[column] != missing {
				listed[column] = cells[column]
			}
		}
		out = append(out, listed)
	}
	if out == nil {
		return missing
	}
	return out
}

// loaded returns the rule set of a load that directly follows this one in a log. It has the same conditions.
func (f *ruleSet) loaded(seq uint64, at int64, content *models) *ruleSet {
	next := *f
	next.revision, next.seq, next.at = f.revision+1, seq, at
	next.previous, next.models, next.isLoad = f, content, true
	next.inherited, next.plan = map[string]inheritance{}, backfillPlan{}
	next.firstOrder, next.knew, next.remoteLinks = 0, nil, nil
	return &next
}

// isNews reports whether the rule set is evaluated like a trait update, and not as a change of definitions.
func (f *ruleSet) isNews() bool { return f.isLoad && f.models.News }

// takeNews applies a load that is news. It is not the user's own message, and a wait for a merge keeps its cause.
func (k *keyAudit) takeNews(rules *ruleSet) {
	k.adopt(rules)
	if len(k.list) == 0 || k.wait != nil {
		k.trackWaits()
		return
	}
	k.evaluate(cause{word: membership.CauseTraits})
}
