package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// formulaCheck collects evidence about the formula of an aggregate.
type formulaCheck struct {
	of      *audience.Aggregate
	formula *celFormula
	paths   []string // that it reads
	results int
	failed  int
	inputs  samples // of the events on which it failed
	// Of the events that pass the filter, skipped lack a field that the formula needs. lacked is the first such field.
	selected, skipped int
	lacked            string
}

// aggregated adds the path or the formula of an aggregate to the check of its events.
func (s *Sightings) aggregated(sg *matchCheck, c *audience.Aggregate) {
	if c.Formula == "" {
		sg.property = s.models.check(newPropertyCheck(c), c.Property)
		if s.models.path(c.Property, nil).row == nil { // an event's currency is not that of a model's column
			sg.currencies = newCurrencyCheck(c, c.Property)
		}
		return
	}
	if formula, _ := s.cel.compiler.formula(c); formula != nil {
		sg.formula = &formulaCheck{of: c, formula: formula, paths: s.cel.expression(c.Formula).paths}
		sg.currencies = newCurrencyCheck(c, sg.formula.paths...)
	}
}

// take reports whether the formula has a result for an event. selected says that the event passes the filter.
func (f *formulaCheck) take(body map[string]any, vars *celVars, selected bool) bool {
	v, failed := f.formula.result(vars)
	if selected {
		f.selected++
	}
	if selected && !failed && v.kind == missingValue {
		if _, _, err := f.formula.program.Eval(vars); err != nil { // a result of null skips the event on purpose
			f.skipped++
			f.lacked = cmp.Or(f.lacked, clipShown(strings.TrimPrefix(err.Error(), "no such key: ")))
		}
	}
	if failed {
		f.failed++
		for _, path := range f.paths {
			if x := stepwise(body, strings.Split(path, ".")); x.kind != missingValue {
				f.inputs.add(path+" ", &x)
			}
		}
	}
	if v.kind == missingValue {
		return false
	}
	f.results++
	return true
}

// skippedByFormula notes the events for which a formula has no result, because they lack a field.
func (sg *matchCheck) skippedByFormula() audience.Diagnostics {
	f := sg.formula
	if f == nil || f.skipped == 0 {
		return nil
	}
	bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
	return audience.Diagnostics{{
		Place: f.of.FormulaAt, Note: true,
		Message: fmt.Sprintf("the formula skips %d of %d recorded %s, which lack a key such as %q", f.skipped, f.selected, bare.Label(), f.lacked),
		Remedy:  "if they should count, give it a default, as in properties.?NAME.orValue(1.0)",
	}}
}

// formulaFindings reports a formula that failed on some recorded events, or had a result for none.
func (sg *matchCheck) formulaFindings() audience.Diagnostics {
	f := sg.formula
	if f == nil || (f.failed == 0 && f.results > 0) {
		return nil
	}
	bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
	d := audience.Diagnostic{Place: f.of.FormulaAt}
	if f.failed > 0 {
		d.Message = fmt.Sprintf("the formula fails on %d of %d recorded %s, which do not count", f.failed, sg.named, bare.Label())
		d.Remedy = f.inputs.String() + "; double(x) reads a number that came as text"
		return audience.Diagnostics{d}
	}
	d.Message = fmt.Sprintf("the formula has no result for any of %d recorded %s", sg.named, bare.Label())
	d.Remedy = "it reads " + strings.Join(f.paths, ", ")
	for _, path := range f.paths {
		top, rest, _ := strings.Cut(path, ".")
		if name, _, _ := strings.Cut(rest, "."); d.Nearest == "" && !slices.Contains(sg.names(top), name) {
			d.Nearest = audience.NearestWord(name, sg.names(top))
		}
	}
	return audience.Diagnostics{d}
}
