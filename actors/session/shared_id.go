package session

import (
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
)

// dropSharedID makes a shared anonymous id count as missing in a message that has a user id. The original event or
// update is not modified.
func dropSharedID(in *rules.Input) {
	switch {
	case in.Kind == rules.EventInput && in.Event != nil && in.Event.UserID != "" && sharedid.Is(in.Event.AnonymousID):
		e := *in.Event
		e.AnonymousID = ""
		in.Event = &e
	case in.Kind == rules.TraitsInput && in.Traits != nil && in.Traits.UserID != "" && sharedid.Is(in.Traits.AnonymousID):
		u := *in.Traits
		u.AnonymousID = ""
		in.Traits = &u
	}
}

// isShared reports whether the key is a shared anonymous id. One that was ever a user id is a user.
func (s *Session) isShared() bool { return sharedid.Only(s.userID, string(s.key)) }

// unlinkShared removes what an evaluation version before 19 has stored of a merge with a shared id. Otherwise that id's
// late events and orders would still reach the user, whose transitions would make a vendor merge the two.
func (s *Session) unlinkShared() {
	if s.isShared() {
		s.linked = nil
	}
	if s.userID != "" && sharedid.Is(s.anonymousID) && s.anonymousID != string(s.key) {
		s.anonymousID = ""
	}
}
