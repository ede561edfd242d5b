package sim

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// forwarded reports whether a key was renamed before an instant, and so forwards the events of that instant.
// The recipient is empty if it depends on the order in which links arrive: the key or its new id was merged
// again, the key became a current id again, or it expired.
func (b *linkModel) forwarded(key membership.UserKey, at int64) (to membership.UserKey, renamed bool) {
	i := slices.IndexFunc(b.calls, func(c linkCall) bool { return c.renames && c.key == key && c.at < at })
	if i < 0 {
		return "", false
	}
	rename := b.calls[i]
	interferes := func(c linkCall) bool {
		return c != rename && (c.key == key || c.key == rename.user || c.renames && c.user == key && c.at > rename.at)
	}
	if b.expiredAt[key] > rename.at || slices.ContainsFunc(b.calls, interferes) {
		return "", true
	}
	return rename.user, true
}
