package syncs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/source/textsample"
	"github.com/usher-audiences/usher/rules"
)

// traitUse is how an installation reads a trait.
type traitUse struct {
	consent  *rules.Consent
	boolean  bool     // a condition compares it with a boolean
	list     bool     // a condition looks for an item in it
	texts    []string // that conditions compare it with
	zoned    bool     // a condition reads it with tz
	formulas []string // the definitions whose formulas read it
}

// compared notes an operand, or a list of them.
func (u *traitUse) compared(operand any) {
	switch operand := operand.(type) {
	case bool:
		u.boolean = true
	case string:
		u.texts = append(u.texts, operand)
	case []any:
		for _, member := range operand {
			u.compared(member)
		}
	}
}

// misreadValues returns a warning for each column with a text that its consent or its conditions give no meaning.
func misreadValues(uses traitUses, columns *Columns) (warnings []string) {
	for _, path := range slices.Sorted(maps.Keys(uses)) {
		use, texts := uses[path], columns.Texts[path]
		if warning := cmp.Or(use.misread(path, texts), use.unsplit(path, texts, columns.Suggested[path])); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

func (u *traitUse) misread(column string, texts []string) string {
	for _, text := range texts {
		isBoolean := rules.Grants(text) || rules.Withdraws(text)
		switch {
		case u.consent != nil && !u.consent.Grants(text) && !u.consent.Withdraws(text):
			return fmt.Sprintf("column %q has %q, which neither grants nor withdraws that consent: list the value under granted or withdrawn in its declaration", column, text)
		case u.consent == nil && u.boolean && !isBoolean && !slices.Contains(u.texts, text):
			return fmt.Sprintf("column %q has %q, which conditions read as neither true nor false: correct the value, or declare the column's type as boolean", column, text)
		}
	}
	return ""
}

// unsplit returns the advice for a column in whose text conditions look for an item, or "".
func (u *traitUse) unsplit(path string, texts []string, suggested Suggestion) string {
	if !u.list || slices.ContainsFunc(u.texts, hasMarks) {
		return ""
	}
	remedy := Suggestion{Column: cmp.Or(suggested.Column, strings.ReplaceAll(path, " ", "_"))}
	var problem string
	switch first := slices.IndexFunc(texts, hasSeparator); {
	case suggested.Type == textlist.Quoted || slices.ContainsFunc(texts, hasMarks):
		remedy.Type = textlist.Quoted
		problem = "quotes or brackets, which conditions read as part of an item"
	case first >= 0 && !slices.ContainsFunc(u.texts, hasSeparator):
		remedy.Type = textlist.TypeOf(texts[first])
		problem = fmt.Sprintf("%q, which conditions read as one item", texts[first])
	default:
		return ""
	}
	advice := fmt.Sprintf("column %q has %s: split it with %s; ", path, problem, remedy.declaration(path))
	if len(u.formulas) > 0 {
		advice += u.formulaCaveat() + "; "
	}
	return advice + textlist.UpgradeCaveat(remedy.Type)
}

func hasMarks(text string) bool { return textlist.TypeOf(text) == textlist.Quoted }

func hasSeparator(text string) bool { return textlist.TypeOf(text) != "" }

// texts returns the texts of each column of a preview.
func (p *Preview) texts() map[string][]string {
	texts := make(map[string][]string)
	for _, row := range p.Rows {
		for name, value := range row.Traits {
			texts[name] = textsample.Add(texts[name], value)
		}
	}
	return texts
}
