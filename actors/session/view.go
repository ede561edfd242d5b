package session

import (
	"slices"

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
	// Enrollments are the user's groups and results, by measured audience.
	Enrollments map[membership.AudienceKey]rules.Enrollment `json:"enrollments,omitempty"`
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
func (s *Session) View() View {
	seen := rules.Inspect(&s.state, s.key, s.set, s.idle, s.at)
	links, since := s.Links()
	v := View{
		Key:         s.key,
		UserID:      s.userID,
		AnonymousID: s.anonymousID,
		SignedInAs:  s.SignedInAs(),
		Links:       links,
		LinksSince:  since,
		Linked:      slices.Clone(s.links().givers),
		Revision:    s.set.Revision(),
		At:          s.at,
		Seq:         s.seq,
		Next:        instant(s.next),
		Sessions:    s.state.Visits(),
		Idle:        int64(s.idle),
		Traits:      s.state.Traits.Map(),
		Memberships: make([]Membership, 0, len(seen.Memberships)),
		Conditions:  make([]ConditionCount, 0, len(seen.Conditions)),
		Enrollments: s.Enrollments(),
	}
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
		v.Conditions = append(v.Conditions, ConditionCount{c.Condition, c.Observed, c.Needs, c.True, c.Inexact, instant(c.Changes)})
	}
	return v
}

// instant returns a pointer to at, or nil for membership.Never.
func instant(at int64) *int64 {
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
