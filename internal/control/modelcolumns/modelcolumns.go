// Package modelcolumns compares the columns of a model's source with the rules that read them. It finds two mistakes
// that are otherwise silent: a misspelled column is missing in every row, and a formula fails on text that it takes for
// a number. The package does no I/O, so apply, a sync's runs and the offline commands all use it.
package modelcolumns

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Source is what is known of a model's source.
type Source struct {
	// Columns are all its columns, as rules name them. Nil means that they are unknown.
	Columns []string
	// IsText reports whether a column's cells are text that may stand for numbers or booleans. It may be nil.
	IsText func(column string) bool
}

// Check returns a warning for each place at which a rule set reads a column that the source lacks, or calculates with
// one that is text.
func Check(set *rules.RuleSet, name string, source Source) audience.Diagnostics {
	var found audience.Diagnostics
	if source.Columns != nil {
		found = missingColumns(set, name, source.Columns)
	}
	if source.IsText != nil {
		found = append(found, textColumns(set, name, source.IsText)...)
	}
	return found
}

// columnsListedMax bounds the columns that a remedy lists.
const columnsListedMax = 12

func missingColumns(set *rules.RuleSet, name string, columns []string) (found audience.Diagnostics) {
	listed := strings.Join(columns[:min(len(columns), columnsListedMax)], ", ")
	if len(columns) > columnsListedMax {
		listed += ", ..."
	}
	// A column's name may have a dot, so the reads depend on which columns there are.
	for _, read := range set.WithColumns(map[string][]string{name: columns}).AllModelReads() {
		if read.Model != name {
			continue
		}
		for _, column := range read.Unlisted {
			found = append(found, audience.Diagnostic{
				Place:   read.Place,
				Message: fmt.Sprintf("model %s has no column %q", name, audience.ClipWord(column)),
				Nearest: audience.NearestWord(column, columns),
				Remedy:  "its columns are " + listed,
			})
		}
	}
	return found
}

func textColumns(set *rules.RuleSet, name string, isText func(string) bool) (found audience.Diagnostics) {
	models := set.Models()
	declared := slices.IndexFunc(models, func(m *audience.Model) bool { return m.Name == name })
	if declared < 0 {
		return nil
	}
	formulas := newFormulaReader(models[declared], set.Attributes())
	check := func(formula *audience.Value) {
		for _, use := range formulas.operands(formula) {
			if !isText(use.column) {
				continue
			}
			found = append(found, audience.Diagnostic{
				Place:   formula.Place,
				Message: fmt.Sprintf("a formula uses column %q of model %s as a %s, but it is text", use.column, name, use.kind),
				Remedy:  fmt.Sprintf("declare types: {%s: %s} in its sync", use.column, use.kind),
			})
		}
	}
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Formula:
				check(&c.Value)
			case *audience.Value:
				check(c)
			}
		})
	}
	return found
}

// Summary returns the different findings, each as one line without its place.
func Summary(found audience.Diagnostics) (lines []string) {
	for _, d := range found {
		line := d.Message + ": " + d.Remedy
		if d.Nearest != "" {
			line = fmt.Sprintf("%s: did you mean %q?", d.Message, d.Nearest)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}
