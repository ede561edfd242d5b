package listdef

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Within returns the active lists that an audience includes whole: itself, or those that its condition names alone or
// under any, also through other audiences.
func Within(all []audience.Versioned, key membership.AudienceKey) (lists []membership.AudienceKey) {
	seen := map[membership.AudienceKey]bool{}
	var visit func(audience.Condition)
	visit = func(c audience.Condition) {
		switch c := c.(type) {
		case *audience.Group:
			if c.Kind == audience.Any || (c.Kind == audience.All && len(c.Of) == 1) {
				for _, inner := range c.Of {
					visit(inner)
				}
			}
		case *audience.Membership:
			i := slices.IndexFunc(all, func(d audience.Versioned) bool { return d.Audience == c.Audience })
			if c.NotMember || seen[c.Audience] || i < 0 || all[i].Status != audience.Active {
				return
			}
			seen[c.Audience] = true
			if isUploaded(all[i].Definition) {
				lists = append(lists, c.Audience)
			}
			visit(all[i].When)
		}
	}
	visit(&audience.Membership{Audience: key})
	return lists
}
