package modelload

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// massMin is the number of rows from which a share of them is held. In a small table, any change is a large share.
const massMin = 20

// Emptied describes each column that a rule set reads, and that has lost over half of its values. An event reads its
// row only once, so those that arrive meanwhile would lack the value for good.
func Emptied(set *rules.RuleSet, name string, from, to *model.Table) (found []string) {
	var columns []string
	for _, read := range set.AllModelReads() {
		if read.Model == name {
			columns = append(columns, read.Columns...)
		}
	}
	slices.Sort(columns)
	columns = slices.Compact(columns)
	cleared, removed := make(map[string]int), make(map[string]int) // values, by column
	for d := range model.Diff(from, to) {
		if len(columns) == 0 || d.Before == "" {
			continue
		}
		before, after := model.DecodeRow(d.Before), model.DecodeRow(d.After)
		for _, column := range columns {
			switch {
			case isEmpty(before[column]) || !isEmpty(after[column]):
			case d.After == "":
				removed[column]++
			default:
				cleared[column]++
			}
		}
	}
	for _, column := range columns {
		lost := cleared[column] + removed[column]
		if lost < massMin && 2*cleared[column] <= from.Len() {
			continue
		}
		filled := count(from, func(row string) bool { return !isEmpty(model.DecodeRow(row)[column]) })
		if 2*lost > filled {
			found = append(found, describeEmptied(column, filled, lost, removed[column]))
		}
	}
	return found
}

func isEmpty(cell any) bool { return cell == nil || cell == "" }

func describeEmptied(column string, filled, lost, removed int) string {
	text := fmt.Sprintf("%d of the %d values of column %q, which rules read, would be lost", lost, filled, column)
	if removed > 0 {
		text += fmt.Sprintf(" (%d because their ids are missing)", removed)
	}
	return text
}

func count(table *model.Table, test func(row string) bool) (n int) {
	for _, row := range table.All() {
		if test(row) {
			n++
		}
	}
	return n
}

// MassChanges describes each audience whose result depends on a large share of the rows that differ between two
// tables. audiences are those on which triggers depend.
func MassChanges(set *rules.RuleSet, name string, audiences []membership.AudienceKey, from, to *model.Table) (found []string) {
	differences := slices.Collect(model.Diff(from, to))
	if len(differences) < massMin {
		return nil
	}
	definitions := make(map[membership.AudienceKey]*audience.Definition)
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		definitions[d.Audience] = d.Definition
	}
	for _, key := range audiences {
		for _, read := range set.ModelReads(key) {
			if read.Model != name || read.Current == nil || !read.Decides {
				continue
			}
			w := watch{matches: read.Matches, cells: comparedCells(&read, comparisonsOf(definitions, key))}
			if change := w.judge(from, differences); change != "" {
				found = append(found, fmt.Sprintf("for audience %s, which has a trigger, %s", key, change))
				break
			}
		}
	}
	return found
}

// comparisonsOf returns the text of the formulas, and of the comparisons of attributes, that decide an audience.
func comparisonsOf(definitions map[membership.AudienceKey]*audience.Definition, key membership.AudienceKey) string {
	var text strings.Builder
	for keys, i := []membership.AudienceKey{key}, 0; i < len(keys); i++ {
		d := definitions[keys[i]]
		if d == nil { // a declaration
			continue
		}
		audience.Walk(d.When, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Formula:
				text.WriteString(c.Formula)
			case *audience.Value:
				text.WriteString(c.Formula)
			case *audience.AttributeRef:
				text.WriteString(audience.CanonicalCondition(c))
			}
		})
		for _, other := range rules.Dependencies(d) {
			if !slices.Contains(keys, other) {
				keys = append(keys, other)
			}
		}
	}
	return text.String()
}

// comparedCells returns the columns whose every change counts, because the result is not a matter of the row alone:
// those of a where with dates, and those of a value that a comparison names. A value that only lists the price for a
// message does not depend on it.
func comparedCells(read *model.Read, comparisons string) []string {
	if read.Matches == nil {
		return read.Columns
	}
	return slices.DeleteFunc(slices.Clone(read.Current.Columns), func(column string) bool {
		return !strings.Contains(comparisons, column)
	})
}

// watch is how one condition or value depends on a row.
type watch struct {
	matches func(row string) bool // nil if where has dates
	cells   []string
}

// judge describes a mass change, or returns "".
//
// A fifth of the table is one. So is half of the rows on one side of where: if one product in twenty is sold out, a
// feed that has everything in stock changes only 5% of the rows. New rows had no side.
//
// A table that grows by a fifth may be the repair of a truncated first load, however few of the new rows match.
func (w watch) judge(from *model.Table, differences []model.Difference) string {
	var changed, gained, lost, added int
	for _, d := range differences {
		if d.Before == "" {
			added++
		}
		was, is := true, true
		if w.matches != nil {
			was, is = w.matches(d.Before), w.matches(d.After)
		}
		if was != is || (is && w.cellsDiffer(d)) {
			changed++
		}
		switch {
		case was == is || d.Before == "":
		case is:
			gained++
		default:
			lost++
		}
	}
	if changed > 0 && added >= massMin && 5*added > from.Len() {
		return fmt.Sprintf("the table of %d rows gains %d", from.Len(), added)
	}
	if changed >= massMin && 5*changed > from.Len() {
		return fmt.Sprintf("%d rows change in a table of %d", changed, from.Len())
	}
	if max(gained, lost) < massMin {
		return ""
	}
	matching := count(from, w.matches)
	switch others := from.Len() - matching; {
	case gained >= massMin && 2*gained > others:
		return fmt.Sprintf("%d of the %d rows that did not match now do", gained, others)
	case lost >= massMin && 2*lost > matching:
		return fmt.Sprintf("%d of the %d rows that matched no longer do", lost, matching)
	}
	return ""
}

func (w watch) cellsDiffer(d model.Difference) bool {
	if len(w.cells) == 0 {
		return false
	}
	before, after := model.DecodeRow(d.Before), model.DecodeRow(d.After)
	return slices.ContainsFunc(w.cells, func(column string) bool { return !reflect.DeepEqual(before[column], after[column]) })
}
