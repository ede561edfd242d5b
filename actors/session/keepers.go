package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// KeptBy reports whether a keeper of the user's rule set holds them back, as of the last applied input.
func (s *Session) KeptBy(k *rules.Keeper) bool {
	owns := func(o rules.OwnedKey) bool { return audience.EntityKey(s.set.ScopeOf(o.Key)) == k.Key }
	return k.Keeps(&s.state, s.at) || slices.ContainsFunc(s.owning().owned, owns)
}

// FirstSeen is [rules.State.FirstSeen].
func (s *Session) FirstSeen() int64 { return s.state.FirstSeen() }
