// Package sharedid recognizes the anonymous ids that faulty programs give to every device.
//
// Unlike a placeholder id, such an id is accepted as a key, and may be a real user's id. As an anonymous id it holds the
// history of strangers, so it is never merged into a user, and no message is sent to it.
package sharedid

import "strings"

// Is reports whether id is a shared anonymous id, whatever its case and surrounding white space.
func Is(id string) bool {
	id = strings.TrimSpace(id)
	for _, shared := range [...]string{"0", "anonymousId", "false", "guest", "NaN"} {
		if len(id) == len(shared) && strings.EqualFold(id, shared) {
			return true
		}
	}
	return false
}

// Only reports whether a sender or an owner is known only by a shared anonymous id.
func Only(userID, anonymousID string) bool { return userID == "" && Is(anonymousID) }
