package membership

import (
	"slices"
	"strings"
)

// Scopes are the names of an installation's entities, sorted. Each reserves the keys that start with "NAME:".
type Scopes []string

// Of returns the name of the entity to which a key belongs, or "" for a user's key.
func (s Scopes) Of(key UserKey) string {
	if i := s.Index(key); i >= 0 {
		return s[i]
	}
	return ""
}

// Index returns the index of the entity to which a key belongs, or -1 for a user's key.
func (s Scopes) Index(key UserKey) int {
	if len(s) == 0 {
		return -1
	}
	name, _, prefixed := strings.Cut(string(key), ":")
	if !prefixed {
		return -1
	}
	return slices.Index(s, name)
}

// EntityKey returns the key of one account, order or other entity: "NAME:ID".
func EntityKey(name, id string) UserKey { return UserKey(name + ":" + id) }
