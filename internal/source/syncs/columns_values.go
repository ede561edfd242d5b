package syncs

import (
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
	consent *rules.Consent
	boolean bool     // a condition compares it with a boolean
	list    bool     // a condition looks for an item in it
	texts   []string // that conditions compare it with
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
func misreadValues(uses traitUses, texts map[string][]string) (warnings []string) {
	for _, path := range slices.Sorted(maps.Keys(texts)) {
		if use := uses[path]; use != nil {
			if warning := use.misread(path, texts[path]); warning != "" {
				warnings = append(warnings, warning)
			}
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
		case u.list && textlist.TypeOf(text) != "" && !slices.ContainsFunc(u.texts, hasSeparator):
			return fmt.Sprintf("column %q has %q, which conditions read as one item: split it with --column-type %s=%s, or types: {%[3]s: %[4]s}; %[5]s",
				column, text, strings.ReplaceAll(column, " ", "_"), textlist.TypeOf(text), textlist.UpgradeCaveat(textlist.TypeOf(text)))
		}
	}
	return ""
}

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
