package node

import (
	"context"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

// busyKeys are keys whose transitions are not stored yet.
type busyKeys map[membership.UserKey]session.View

func (busyKeys) Contact(context.Context, membership.UserKey, uint64, int64, session.ContactQuery) (actors.Contact, error) {
	return actors.Contact{Progress: actors.UserBehind}, nil
}

func (b busyKeys) Inspect(_ context.Context, key membership.UserKey) (*actors.Inspection, error) {
	return &actors.Inspection{View: b[key]}, nil
}

func TestBusyGuestIsStillAGuest(t *testing.T) {
	t.Parallel()
	keys := busyKeys{"a1": {AnonymousID: "a1"}, "ann": {UserID: "ann", AnonymousID: "a2"}}
	for key, want := range map[membership.UserKey]bool{"a1": true, "ann": false, "unknown": false} {
		if got, err := isGuest(t.Context(), keys, key); err != nil || got != want {
			t.Errorf("%s: got %t and %v, want %t", key, got, err, want)
		}
	}
}
