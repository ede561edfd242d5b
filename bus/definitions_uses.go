package bus

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// usersListedMax is how many dependent definitions a refusal names.
const usersListedMax = 10

// usesOf returns a diagnostic for each removed definition that the set still refers to.
func (s *definitionSet) usesOf(removed []ManifestEntry) audience.Diagnostics {
	users := make(map[membership.AudienceKey][]string)
	for _, user := range slices.Sorted(maps.Keys(s.defs)) {
		for _, key := range rules.Dependencies(s.defs[user]) {
			users[key] = append(users[key], string(user))
		}
	}
	var uses audience.Diagnostics
	for _, e := range removed {
		names := slices.Compact(users[e.Key])
		if len(names) == 0 {
			continue
		}
		list := strings.Join(names[:min(len(names), usersListedMax)], ", ")
		if more := len(names) - usersListedMax; more > 0 {
			list += fmt.Sprintf(" and %d more", more)
		}
		uses = append(uses, audience.Diagnostic{
			Message: fmt.Sprintf("cannot delete %s: it is used by %s", e.Key, list),
			Remedy:  "remove those references first, or delete the definitions together",
		})
	}
	return uses
}
