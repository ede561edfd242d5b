package gateway

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// reasonServerOnlyTrait says that an event is stored without some of its traits.
const reasonServerOnlyTrait = "server_only_trait"

// dropTraits applies the key's ServerOnlyTraits, and returns the paths that it has removed.
func (in *intake) dropTraits(e *sdkevent.Event) []string {
	if len(in.key.ServerOnlyTraits) == 0 {
		return nil
	}
	return e.DropTraits(in.key.ServerOnlyTraits, in.withdraws)
}

// withdraws reports whether a trait's JSON value withdraws a declared consent.
func (in *intake) withdraws(name string, text []byte) bool {
	var value any
	return slices.Contains(in.consents, name) && json.Unmarshal(text, &value) == nil && in.consent(name).Withdraws(value)
}

// consent returns a declared consent, of which a gateway knows only the withdrawals.
func (in *intake) consent(name string) rules.Consent {
	return rules.Consent{ConsentValues: audience.ConsentValues{Withdrawn: in.withdrawn[name]}.WithDefaults()}
}

// reportTraits counts the traits that were removed from the event at an index, and names the first in the response.
func (in *intake) reportTraits(index int, paths []string) {
	in.droppedTraits += len(paths)
	if len(paths) == 0 || len(in.response.Dropped) >= rejectionsMax {
		return
	}
	detail := fmt.Sprintf("the event counts, but not these traits, which require a server write key: %.80q", paths[:min(len(paths), rejectionsMax)])
	in.response.Dropped = append(in.response.Dropped, rejection{Event: index, Reason: reasonServerOnlyTrait, Detail: detail})
}
