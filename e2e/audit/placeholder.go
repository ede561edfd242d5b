package audit

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// admit applies the placeholder ids of the active revision to a message.
func (tl *timeline) admit(b *body) error {
	list, changed := tl.cfg.Placeholders[tl.ruleSets[len(tl.ruleSets)-1].revision]
	if !changed {
		list = membership.Placeholders{}.IDs() // data, not evaluation
	}
	listed := func(id string) bool {
		return slices.ContainsFunc(list, func(entry string) bool { return strings.EqualFold(entry, strings.TrimSpace(id)) })
	}
	if listed(string(b.key)) {
		return rejection(membership.ReasonPlaceholder)
	}
	for _, id := range []*string{&b.anonymousID, &b.previousID} {
		if listed(*id) {
			*id = ""
		}
	}
	return nil
}
