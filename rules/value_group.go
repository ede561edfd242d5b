package rules

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// groupValue is a count or an aggregate with per as a value: the list of its satisfying
// groups. It reports each group's exact count, so it keeps all occurrences up to the limits.
type groupValue struct {
	*groupLeaf
	length int // keep; 0 if it was not given
}

func (c *compiler) draftGroupValue(d *draft, v *audience.Value) {
	c.draft(d, v.Of)
	l := d.leaf.(*groupLeaf)
	l.enough, l.ranks = 0, true
	d.leaf = &groupValue{l, v.Keep}
}

func (l *groupValue) yield(e *Evaluator, c condIndex) valueResult {
	i, ok := e.state.search(c)
	if !ok {
		return valueResult{next: membership.Never}
	}
	ix, live := l.live(e, i)
	ix.satisfying()
	y := valueResult{inexact: e.state.incomplete(i, len(live)), next: l.slides(e, live)}
	length := cmp.Or(l.length, audience.KeepMax)
	list := make([]any, 0, min(len(ix.ranked), length))
	for _, g := range slices.Backward(ix.ranked) {
		if len(list) == length {
			y.inexact = y.inexact || l.length == 0
			break
		}
		if math.IsInf(g.value, 0) { // JSON has no such number
			continue
		}
		if g.entry == nil {
			g.entry = map[string]any{"key": ix.name(g.key), "value": g.value}
		}
		list = append(list, g.entry)
	}
	if len(list) > 0 {
		y.value = list
	}
	return y
}

// name returns a group's key for a person: the property's text, the date of a day or of a
// week's Monday, or the year and month.
func (k *groupKeys) name(key groupKey) string {
	switch {
	case k.zone == nil:
		return key.text
	case k.leaf.period == audience.PeriodMonth:
		return time.UnixMilli(key.start).In(k.zone).Format("2006-01")
	}
	return time.UnixMilli(key.start).In(k.zone).Format(time.DateOnly)
}
