package catalog

import (
	"slices"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkConsents warns about the undeclared boolean traits of a required audience, and of those that it refers to.
func (f *fitter) checkConsents(key usher.AudienceKey, seen map[usher.AudienceKey]bool) {
	if seen[key] || f.definitions[key] == nil {
		return
	}
	seen[key] = true
	audience.Walk(f.definitions[key].When, func(c audience.Condition) {
		switch c := c.(type) {
		case *audience.Membership:
			f.checkConsents(c.Audience, seen)
		case *audience.Trait:
			consent := audience.JoinKey(audience.KindConsent, c.Path)
			if !seen[consent] && f.definitions[consent] == nil && slices.ContainsFunc(c.Operators, comparesBoolean) {
				seen[consent] = true
				f.warnf("if it is a top-level trait and true means permitted, include the document consent: "+c.Path,
					"require reads the trait %s, which is not declared as a consent: a page cannot withdraw it, and can set it if it is missing", c.Path)
			}
		}
	})
}

func comparesBoolean(op audience.Operator) bool {
	_, boolean := op.Operand.(bool)
	return boolean && op.Op != audience.OpExists
}
