package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
)

const (
	// grantsSince is the first evaluation version in which an anonymous id remembers its grants.
	grantsSince = 20
	// grantsMax bounds the traits that it remembers.
	grantsMax = 32
)

// grants records the consents that an anonymous id has ever held. It outlives the merges that take the id's traits,
// and tells an unsubscribe from an unticked box: see [rules.Evaluator.Decline]. A stored value is never modified.
type grants struct {
	names []uint64 // hashed
	// unknown is set if the id may have held any: it has exceeded grantsMax, or was merged before grantsSince.
	unknown bool
}

func (g grants) empty() bool { return !g.unknown && len(g.names) == 0 }

func (g grants) has(name string) bool { return g.unknown || slices.Contains(g.names, hashID(name)) }

func (g grants) with(name string) grants {
	if len(g.names) == grantsMax {
		return grants{unknown: true}
	}
	return grants{names: append(slices.Clip(g.names), hashID(name))}
}

// remembersGrants reports whether the key is an anonymous id. A backfill reads no merged traits.
func (s *Session) remembersGrants() bool {
	return s.userID == "" && !s.inBackfill && s.set.Evaluation() >= grantsSince && s.Entity() == nil
}

func (s *Session) storeGrants(g grants) {
	ls := s.links()
	ls.grants = g
	s.linked = &ls
}

// rememberGrants records the grants among the stored traits, and among those of a trusted message.
func (s *Session) rememberGrants(sent map[string]any) {
	if !s.remembersGrants() {
		return
	}
	for _, name := range s.set.GrantedTraits(s.state.Traits, sent) {
		if g := s.links().grants; !g.has(name) {
			s.storeGrants(g.with(name))
		}
	}
}

// noteGuestTraits precedes the merge of the traits of a message without a user id, which may be late.
func (st *step) noteGuestTraits(sent map[string]any, public, verified bool) {
	if public && !verified {
		sent = nil
	}
	st.s.rememberGrants(sent)
	if !public && st.s.remembersGrants() {
		st.ev.Decline(sent, st.s.links().grants.has)
	}
}

// neverGranted returns the channels' consents that a merged anonymous id has never held.
func (s *Session) neverGranted() (names []string) {
	if !s.remembersGrants() || s.SignedInAs() == "" {
		return nil
	}
	for _, c := range s.set.Channels() {
		if c.Consent != "" && !s.links().grants.has(c.Consent) && !slices.Contains(names, c.Consent) {
			names = append(names, c.Consent)
		}
	}
	return names
}

// upgradeGrants follows a change from a rule set whose evaluation version remembered no grants.
func (st *step) upgradeGrants() {
	if !st.s.remembersGrants() {
		return
	}
	if st.s.SignedInAs() != "" {
		st.s.storeGrants(grants{unknown: true})
		return
	}
	st.ev.DeclineStored()
}

func (g grants) write(w *rules.SnapshotWriter) {
	w.List(1 + len(g.names))
	w.Bool(g.unknown)
	for _, name := range g.names {
		w.Uint(name)
	}
}

func readGrants(r *rules.SnapshotReader) (g grants) {
	n := r.List()
	if n < 1 || n > 1+grantsMax {
		r.Fail("grants of %d fields", n)
		return g
	}
	g.unknown = r.Bool()
	for range n - 1 {
		g.names = append(g.names, r.Uint())
	}
	return g
}
