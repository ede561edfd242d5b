package rules

import (
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// groupSample is what one event adds to one group: a number, the hash of a distinct value,
// or nothing but itself for a count.
type groupSample struct {
	key  string
	bits uint64
}

// groupRows pairs a key and an aggregated value that lie in the same row of a list, as with
// sum: products.price, per: products.category.
type groupRows struct {
	list       *pathNode
	key, value string // paths within a row
}

// groupRows returns the rows at the longest prefix that two paths share, nil if there is none.
func (c *compiler) groupRows(key, property string) *groupRows {
	end := 0
	for at := 0; at < min(len(key), len(property)) && key[at] == property[at]; at++ {
		if key[at] == '.' {
			end = at
		}
	}
	if list := key[:end]; list != "" && list != "context" && list != "traits" {
		return &groupRows{list: c.rs.paths.add(list), key: key[end+1:], value: property[end+1:]}
	}
	return nil
}

// samples returns what the event at hand adds, sorted by key. They are valid until the next
// call, and not complete if the event has more than the condition can remember.
func (l *groupLeaf) samples(e *Evaluator) (samples []groupSample, complete bool) {
	g := &e.groupScratch
	clear(g.samples)
	g.samples, g.complete = g.samples[:0], true
	key, source := &value{kind: textValue}, &e.missing
	if l.key != nil {
		key = e.eventValue(l.key.slot)
	}
	if l.rows != nil && e.eventValue(l.rows.list.slot).kind == listValue {
		for _, member := range e.eventValue(l.rows.list.slot).list() {
			if row, ok := member.(map[string]any); ok {
				rowKey, rowValue := lookup(row, l.rows.key), lookup(row, l.rows.value)
				l.sample(e, &rowKey, &rowValue)
			}
		}
	} else if key.kind != missingValue {
		if l.of != nil {
			source = l.of.source(e)
		}
		l.sample(e, key, source)
	}
	slices.SortStableFunc(g.samples, func(a, b groupSample) int { return strings.Compare(a.key, b.key) })
	return g.samples, g.complete
}

// sample adds each member of source to the group of each distinct text of key.
func (l *groupLeaf) sample(e *Evaluator, key, source *value) {
	g := &e.groupScratch
	g.keys, g.numbers = g.keys[:0], g.numbers[:0]
	for member := range key.scalars {
		text, _ := member.asText()
		g.keys = append(g.keys, text)
	}
	if l.of == nil {
		g.numbers = append(g.numbers, 0)
	}
	source.each(func(member *value) {
		if l.of.kind == audience.Distinct {
			g.numbers = append(g.numbers, member.distinctID())
		} else if x, ok := member.asNumber(); ok {
			g.numbers = append(g.numbers, math.Float64bits(x))
		} else {
			e.uncomparable.note(e.set, l.of.read)
		}
	})
	defer clear(g.keys) // they point into the event
	slices.Sort(g.keys)
	for _, text := range slices.Compact(g.keys) {
		for _, bits := range g.numbers {
			if len(g.samples) == l.keep {
				g.complete = false
				return
			}
			g.samples = append(g.samples, groupSample{text, bits})
		}
	}
}

// groupScratch is an evaluator's scratch memory for conditions with per.
type groupScratch struct {
	samples  []groupSample
	complete bool
	keys     []string
	numbers  []uint64
	index    groupIndex // of a condition with few occurrences
}
