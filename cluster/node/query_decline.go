package node

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An operator reads a user's timeline to learn why the user still gets messages. For example, Ann signs out, and a
// server then sends a refusal of marketing under her device's id, which has never granted that consent. That counts as
// a guest's unticked box, and leaves her account subscribed. This file writes the note that says so.

// declineNote explains a device's message that counts as an unticked box, or returns "". A signed-out subscriber's
// unsubscribe looks the same, so the account's timeline must say why it did nothing. ruleSet is called only if needed.
func declineNote(ev *journal.Event, device *actors.Inspection, ruleSet func() (*rules.RuleSet, error)) string {
	if len(device.NeverGranted) == 0 || (ev.Type != "identify" && ev.Type != "traits") {
		return ""
	}
	set, err := ruleSet()
	if err != nil {
		return "" // the timeline is still of use
	}
	sent := serversTraits(ev, set)
	declined := set.Declined(sent, func(consent string) bool { return !slices.Contains(device.NeverGranted, consent) })
	if len(declined) == 0 {
		return ""
	}
	note := fmt.Sprintf("took this for a guest's unticked box, which does not unsubscribe the account; to unsubscribe, run `%s`", suppressCommand(declined[0]))
	for _, consent := range declined[1:] {
		note += fmt.Sprintf(" and `%s`", suppressCommand(consent))
	}
	return note
}

func suppressCommand(consent string) string { return "usher suppress ADDRESS --consent " + consent }

// serversTraits returns the traits of an identify call or a trait update, unless it is public.
func serversTraits(ev *journal.Event, set *rules.RuleSet) map[string]any {
	if ev.Type == "traits" {
		if u, err := rules.DecodeTraits(ev.Body, membership.JSON); err == nil && !u.Public {
			return u.Traits
		}
		return nil
	}
	if call, err := set.DecodeEvent(ev.Body, membership.JSON); err == nil && !call.Public {
		return call.Traits
	}
	return nil
}
