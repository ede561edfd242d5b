package syncs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/rules/audience"
)

// Suggestion is a type that a column may need: the one for quoted lists, or one for local times.
type Suggestion struct {
	Column string `json:"column"` // as the source names it
	Type   string `json:"type"`
}

// declaration says how to declare the type of the column behind a path. The flag applies only to the main table.
func (s Suggestion) declaration(path string) string {
	if list, _, nested := strings.Cut(path, "."); nested && !strings.Contains(s.Column, ".") {
		return fmt.Sprintf("types: {%s: %s} in the list %s", s.Column, s.Type, list)
	}
	return fmt.Sprintf("--column-type %s=%s, or types: {%[1]s: %[2]s}", s.Column, s.Type)
}

// Suggestions are those of a source's reader, by path.
type Suggestions map[string]Suggestion

// Add notes the suggestion for a path.
func (s *Suggestions) Add(path, column, kind string) {
	if *s == nil {
		*s = make(Suggestions)
	}
	(*s)[path] = Suggestion{Column: column, Type: kind}
}

// notes returns what the rules add to a reader's suggestions.
func (u traitUses) notes(suggested Suggestions) (notes []string) {
	for _, path := range slices.Sorted(maps.Keys(suggested)) {
		use, isList := u[path], textlist.IsType(suggested[path].Type)
		switch {
		case use == nil:
		case isList && !use.list && len(use.formulas) > 0: // otherwise the warning names them
			notes = append(notes, fmt.Sprintf("if you split column %q, %s", path, use.formulaCaveat()))
		case !isList && use.zoned:
			notes = append(notes, fmt.Sprintf("column %q has times without a zone, which are read as UTC although a rule has tz: "+
				"if these are local times, not UTC, declare %s", path, suggested[path].declaration(path)))
		}
	}
	return notes
}

func hasZone(op audience.Operator) bool {
	return op.Zone.Trait != "" || (op.Zone.Name != "" && op.Zone.Name != "UTC")
}

// modelUses returns the columns that conditions compare in a model's current rows.
func modelUses(definitions []*audience.Definition, model string) traitUses {
	uses := make(traitUses)
	for _, d := range definitions {
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			if rows, ok := c.(*audience.ModelRows); ok && rows.Model == model {
				for i := range rows.Where {
					uses.addComparison("", &rows.Where[i])
				}
			}
		})
	}
	return uses
}
