package dryrun

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// user is a run's state for one key.
type user struct {
	timer    keyindex.Timer
	counters []transitionCounter
	session  session.Session
}

// Before orders users by key.
func (u *user) Before(other *user) bool { return u.session.Key() < other.session.Key() }

// transitionCounter counts one audience's transitions of one key.
type transitionCounter struct {
	audience membership.AudienceKey
	n        uint64
	at       int64 // of the latest
}

// counter returns the index of an audience's counter, or -1.
func (u *user) counter(audience membership.AudienceKey) int {
	return slices.IndexFunc(u.counters, func(r transitionCounter) bool { return r.audience == audience })
}

// count notes a transition of the user, and returns its n.
func (u *user) count(t *membership.Transition) uint64 {
	i := u.counter(t.Audience)
	if i < 0 {
		i = len(u.counters)
		u.counters = append(u.counters, transitionCounter{audience: t.Audience})
	}
	u.counters[i].n++
	u.counters[i].at = t.Position.At
	return u.counters[i].n
}

// user returns the user of a key, a new one if there was none.
func (r *Run) user(key membership.UserKey) *user {
	u := r.users[key]
	if u == nil {
		key = membership.UserKey(strings.Clone(string(key))) // an event's key shares memory with the whole event
		u = new(user)
		u.session.Init(key, r.set, r.config)
		r.users[key] = u
	}
	return u
}

// byKey returns all users in the order of their keys.
func (r *Run) byKey() []*user {
	return slices.SortedFunc(maps.Values(r.users), compareKeys)
}

func compareKeys(a, b *user) int { return cmp.Compare(a.session.Key(), b.session.Key()) }

// Adopt moves a key's state from another run to this one. Both must have the same rules and the same current
// time.
func (r *Run) Adopt(key membership.UserKey, from *Run) {
	u := from.users[key]
	if u == nil || r == from {
		return
	}
	due := from.timers.Remove(&u.timer)
	delete(from.users, key)
	r.users[key] = u
	r.timers.Set(u, &u.timer, due)
}

// Restore starts a key from a stored state. Messages that the state already reflects are skipped when they
// are applied.
func (r *Run) Restore(s *session.Session) {
	u := &user{session: *s}
	r.users[s.Key()] = u
	r.timers.Set(u, &u.timer, s.Next())
}

// Sessions calls each with every user's state, in key order.
func (r *Run) Sessions(each func(*session.Session)) {
	for _, u := range r.byKey() {
		each(&u.session)
	}
}

// Profile returns a key's profile as of [Run.Now].
func (r *Run) Profile(key membership.UserKey, public bool) membership.Profile {
	s := r.Session(key)
	if s == nil {
		s = session.New(key, r.set, r.config)
	}
	return s.Profile(r.ev, r.now, public)
}

// Explain shows why a key is or is not a member of an audience at now. The key need not have had a message.
// See [session.Session.Explain].
func (r *Run) Explain(key membership.UserKey, now int64, audience membership.AudienceKey) (membership.Explanation, bool) {
	s := r.Session(key)
	if s == nil {
		s = session.New(key, r.set, r.config)
	}
	x, ok := s.Explain(now, audience, r.ev)
	if u := r.users[key]; u != nil && x.Since != nil {
		if i := u.counter(audience); i >= 0 { // after a merge, the state has the time of the merged id's entry
			x.Since = new(max(*x.Since, u.counters[i].at))
		}
	}
	if r.part.Give == nil && x.SignedInAs != "" {
		x.SignedInAs, _ = session.Holder(key, func(key membership.UserKey) ([]rules.Link, int64, error) {
			if s := r.Session(key); s != nil {
				known, since := s.Links()
				return known, since, nil
			}
			return nil, membership.Never, nil
		})
	}
	return x, ok
}
