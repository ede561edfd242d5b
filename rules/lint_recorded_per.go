package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
)

// longKeyList is the length from which a list as the key of per is reported. A cart's products stay below it.
const longKeyList = 100

// keyCheck collects evidence about the property by which a condition groups events.
type keyCheck struct {
	per     *audience.Per
	long    int // events with a long list there
	longest int
}

func (k *keyCheck) take(body map[string]any) {
	path := newCheckedPath(k.per.Path)
	object, _ := body[path.top].(map[string]any)
	if key := lookup(object, path.rest); key.kind == listValue && len(key.list()) >= longKeyList {
		k.long++
		k.longest = max(k.longest, len(key.list()))
	}
}

// longKeys reports the conditions that long lists make costly.
func (s *Sightings) longKeys() (ds audience.Diagnostics) {
	for _, sg := range s.matches {
		if k := sg.key; k != nil && k.long > 0 {
			bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
			ds = append(ds, audience.Diagnostic{
				Place: k.per.Place,
				Message: fmt.Sprintf("%s is a list of up to %d members in %d of %d recorded %s: each member is a group, so an event's cost grows with the list",
					k.per.Path, k.longest, k.long, sg.named, bare.Label()),
				Remedy: fmt.Sprintf("group by a single value, or send a shorter list; a user's condition keeps only the last %d members", audience.OccurrencesMax),
			})
		}
	}
	return ds
}
