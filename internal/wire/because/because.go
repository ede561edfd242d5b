// Package because selects the reasons that explain a transition.
package because

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Decisive returns the reasons that decided a transition. Before evaluation 21 none is marked: it then returns the
// true conditions of an entry, and the false ones of an exit.
func Decisive(reasons []membership.Reason, entered bool) []membership.Reason {
	marked := slices.ContainsFunc(reasons, func(r membership.Reason) bool { return r.Decisive })
	return slices.DeleteFunc(slices.Clone(reasons), func(r membership.Reason) bool {
		if marked {
			return !r.Decisive
		}
		return r.True != entered
	})
}
