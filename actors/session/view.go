package session

import (
	"cmp"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// View is a readable form of a user's state, as `usher inspect` shows it. Instants are Unix milliseconds.
type View struct {
	Key         membership.UserKey `json:"key"`
	UserID      string             `json:"userId,omitempty"`
	AnonymousID string             `json:"anonymousId,omitempty"`
	// SignedInAs is the user into which the key was last merged, or its [Holder] if the caller can query
	// other keys. Links are its remembered identity links; those up to LinksSince were dropped. Linked are
	// the keys whose history was merged into it.
	SignedInAs  membership.UserKey   `json:"signedInAs,omitempty"`
	Links       []rules.Link         `json:"links,omitempty"`
	LinksSince  int64                `json:"linksSince,omitempty"`
	Linked      []membership.UserKey `json:"linked,omitempty"`
	Revision    uint64               `json:"revision"`
	At          int64                `json:"at"`  // ingestion time of the last applied input
	Seq         uint64               `json:"seq"` // its sequence
	Next        *int64               `json:"next"`
	Session     *OpenSession         `json:"session"` // null when none is open
	Sessions    int                  `json:"sessions"`
	Idle        int64                `json:"idle"` // session timeout, in milliseconds
	Traits      map[string]any       `json:"traits"`
	Memberships []Membership         `json:"memberships"`
	Conditions  []ConditionCount     `json:"conditions"`
	// LastMessage is the ingestion time of the last event, trait update or merge. Edits and deadlines move only At.
	LastMessage int64 `json:"lastMessage,omitempty"`
	// Expired says that the state is only stored until its deletion: the next message starts a new history.
	Expired bool `json:"expired,omitempty"`
	// Enrollments are the user's groups and results, by measured audience.
	Enrollments map[membership.AudienceKey]rules.Enrollment `json:"enrollments,omitempty"`
	// Entity is the name of the key's entity, if it is one. UserID and AnonymousID are then its owner's, who
	// claimed it with an event at OwnedAt. Erasing says that its owner was erased, and it is about to be.
	Entity  string `json:"entity,omitempty"`
	OwnedAt int64  `json:"ownedAt,omitempty"`
	Erasing bool   `json:"erasing,omitempty"`
	// Owned are the owned entities that a user has claimed. OwnedFull says that the list may have dropped some.
	Owned     []membership.UserKey `json:"owned,omitempty"`
	OwnedFull bool                 `json:"ownedFull,omitempty"`
	// SetAside are the trusted traits of guests whom a page has signed in, until a server does so too. Contact has the
	// addresses and consents of the guest for whom a server created an entity. No condition reads either.
	SetAside []map[string]any `json:"setAside,omitempty"`
	Contact  map[string]any   `json:"contact,omitempty"`
	// NeverGranted are the consents that a merged anonymous id has never held. A server's withdrawal of one, together
	// with an address, counts as an unticked box.
	NeverGranted []string `json:"neverGranted,omitempty"`
}

// OpenSession is the open session of a View.
type OpenSession struct {
	ID           string `json:"id"`
	Start        int64  `json:"start"`
	LastActivity int64  `json:"lastActivity"`
	Ends         int64  `json:"ends"` // unless there is activity before
	Events       int    `json:"events"`
	Pages        int    `json:"pages"`
}

// Membership is one audience the user is a member of.
type Membership struct {
	Audience membership.AudienceKey `json:"audience"`
	Since    int64                  `json:"since"`
	Shadow   bool                   `json:"shadow,omitempty"`
}

// ConditionCount is one condition's observed value and result.
type ConditionCount struct {
	Condition string `json:"condition"`
	Observed  any    `json:"observed"`
	Needs     string `json:"needs"`
	True      bool   `json:"true"`
	Inexact   bool   `json:"inexact,omitempty"`
	Changes   *int64 `json:"changes"` // when time alone changes it next
}

// View returns the user's state as of the last applied input.
func (s *Session) View() View { return s.ViewAt(s.at) }

// ViewAt is like [Session.View], but includes what has happened by now without an output: a session may have ended,
// and events may have left their windows.
func (s *Session) ViewAt(now int64) View {
	v := s.asOf(nil, now).view(now)
	v.At = s.at
	return v
}

func (s *Session) view(now int64) View {
	at := s.at
	if end := s.state.SessionEnd(s.idle); end <= now && end < s.next {
		at = max(at, end)
	}
	seen := rules.Inspect(&s.state, s.key, s.set, s.idle, at)
	links, since := s.Links()
	v := View{
		Key:         s.key,
		UserID:      s.userID,
		AnonymousID: s.anonymousID,
		SignedInAs:  s.SignedInAs(),
		Links:       links,
		LinksSince:  since,
		Linked:      slices.Clone(s.links().mergedKeys),
		Revision:    s.set.Revision(),
		At:          s.at,
		Seq:         s.seq,
		Next:        optionalInstant(s.next),
		Sessions:    s.state.SessionCount(),
		Idle:        int64(s.idle),
		Traits:      s.state.Traits.Map(),
		Memberships: make([]Membership, 0, len(seen.Memberships)),
		Conditions:  make([]ConditionCount, 0, len(seen.Conditions)),
		LastMessage: s.lastMessageAt,
		Expired:     s.state.Known() && s.expired(max(now, s.at)),
		Enrollments: s.Enrollments(),
		Entity:      s.set.ScopeOf(s.key),
		OwnedAt:     s.owning().since,
		Erasing:     s.erasing(),
		Owned:       s.ownedKeys(),
		OwnedFull:   len(s.owning().owned) == rules.OwnedMax,
	}
	s.showHeldTraits(&v)
	v.NeverGranted = s.neverGranted()
	if visit, open := seen.Visit, seen.Open; open {
		v.Session = &OpenSession{
			ID: visit.ID, Start: visit.Begin, LastActivity: visit.Last, Ends: visit.Last + int64(s.idle),
			Events: visit.Events, Pages: visit.Pages,
		}
	}
	for _, m := range seen.Memberships {
		v.Memberships = append(v.Memberships, Membership(m))
	}
	for _, c := range seen.Conditions {
		v.Conditions = append(v.Conditions, ConditionCount{c.Condition, c.Observed, c.Needs, c.True, c.Inexact, optionalInstant(c.Changes)})
	}
	return v
}

// optionalInstant returns a pointer to at, or nil for membership.Never.
func optionalInstant(at int64) *int64 {
	if at == membership.Never {
		return nil
	}
	return &at
}

// Check re-evaluates everything as of the last applied input. An error means that an incremental decision
// differs, which is a broken invariant.
func (s *Session) Check() error {
	if s.wait != nil {
		return nil // its decisions are deferred
	}
	return s.state.Check(s.key, s.set, s.idle, s.at)
}

// Memberships returns an entry transition for each of the user's memberships, for repairing membership
// records. The entries have no position, cause or reasons. The result is sorted by audience, and never nil.
func (s *Session) Memberships() []membership.Transition {
	held := rules.Memberships(&s.state, s.set)
	out := make([]membership.Transition, 0, len(held))
	for _, m := range held {
		out = append(out, membership.Transition{
			Kind: membership.Entered, Audience: m.Audience, Version: m.Version, Shadow: m.Shadow,
			Key: s.key, Scope: s.set.ScopeOf(s.key), UserID: s.userID, AnonymousID: s.anonymousID, ExpiresAt: membership.Never,
		})
	}
	slices.SortFunc(out, func(a, b membership.Transition) int { return cmp.Compare(a.Audience, b.Audience) })
	return out
}

// DelayedEntries returns the audiences that the key is waiting to enter because definitions changed.
func (s *Session) DelayedEntries() []membership.AudienceKey {
	return rules.DelayedEntries(&s.state, s.set)
}

// Explain shows why the user is or is not a member of an audience at now, which is clamped to the time from
// the last applied input to just before the next deadline with an output. It returns false if the active
// rule set lacks the audience.
//
// by is the evaluator that has stepped the state, and knows which values were incomparable. It may be nil.
func (s *Session) Explain(now int64, audience membership.AudienceKey, by *rules.Evaluator) (membership.Explanation, bool) {
	s = s.asOf(nil, now)
	now = max(s.at, min(now, s.next-1))
	if s.expired(now) {
		return rules.Explain(&rules.State{}, s.key, s.set, s.idle, now, audience, by)
	}
	x, ok := rules.Explain(&s.state, s.key, s.set, s.idle, now, audience, by)
	x.SignedInAs = s.SignedInAs()
	return x, ok
}

// SignedInAsAt is [Session.SignedInAs] as [Session.Explain] reports it at now: an expired state has no links.
// The evaluator must not be in the middle of a step.
func (s *Session) SignedInAsAt(ev *rules.Evaluator, now int64) membership.UserKey {
	if s.SignedInAs() == "" { // no deadline adds a link
		return ""
	}
	s = s.asOf(ev, now)
	if s.expired(max(s.at, min(now, s.next-1))) {
		return ""
	}
	return s.SignedInAs()
}

// Profile returns the user's attributes as of now, and their memberships as last decided. An instant before
// the last applied input counts as that input's. A public profile has only the data that a browser may see.
// The evaluator must not be in the middle of a step.
func (s *Session) Profile(ev *rules.Evaluator, now int64, public bool) membership.Profile {
	p := s.asOf(ev, now).profile(ev, now, public)
	p.Position = s.Position()
	return p
}

func (s *Session) profile(ev *rules.Evaluator, now int64, public bool) membership.Profile {
	now = max(now, s.at)
	state, expired := &s.state, s.expired(now)
	if expired {
		state = &rules.State{}
	}
	ev.Begin(state, s.key, s.set, s.idle)
	ev.At(now)
	p := membership.Profile{Attributes: ev.Attributes(public), Memberships: []membership.AudienceKey{}}
	p.Identified = public && s.Identified()
	for _, m := range rules.Memberships(state, s.set) {
		if d, _ := s.set.Definition(m.Audience); !m.Shadow && (!public || d.Public()) {
			p.Memberships = append(p.Memberships, m.Audience)
		}
	}
	slices.Sort(p.Memberships)
	if public || expired {
		return p
	}
	p.SignedInAs = s.SignedInAs()
	if next := time.UnixMilli(max(s.next, now)).UTC(); s.next <= membership.TimeMax && (p.ExpiresAt == nil || next.Before(*p.ExpiresAt)) {
		p.ExpiresAt = &next
	}
	return p
}

// EmptyFields returns the carried fields that an entry into an audience would lack at now.
// The evaluator must not be in the middle of a step.
func (s *Session) EmptyFields(ev *rules.Evaluator, now int64, audience membership.AudienceKey) []rules.EmptyField {
	s = s.asOf(ev, now)
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(max(now, s.at))
	return ev.EmptyFields(audience)
}

// Position returns the position of the last applied input, as a profile has it.
func (s *Session) Position() string { return membership.Position{At: s.at, Seq: s.seq}.String() }

// Identified reports whether a message has named the key as a user ID.
func (s *Session) Identified() bool { return s.userID == string(s.key) }

// Enrollments returns the user's enrollments by audience, or nil if there are none.
func (s *Session) Enrollments() map[membership.AudienceKey]rules.Enrollment {
	return s.state.Enrollments(s.set)
}
