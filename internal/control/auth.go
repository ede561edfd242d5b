package control

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/internal/auth"
)

// SetStrictAuth sets the installation's authentication mode.
func (s *Service) SetStrictAuth(ctx context.Context, actor Actor, strict bool) error {
	entry := oneItem("auth.mode", Item{Kind: "setting", Name: "auth-mode", Change: Changed}, "legacy")
	if strict {
		entry.Detail = "strict"
	}
	return s.Audited(ctx, actor, entry, func() error {
		if was, err := s.conn.StrictAuth(ctx); err == nil && was == strict {
			return ErrUnchanged
		}
		return s.conn.SetStrictAuth(ctx, strict)
	})
}

// SignOut ends a console user's sessions and returns their number.
func (s *Service) SignOut(ctx context.Context, actor Actor, name string) (ended int, err error) {
	entry := oneItem("auth.sign-out", Item{Kind: "login", Name: name, Change: Removed}, "")
	err = s.Audited(ctx, actor, entry, func() (err error) {
		if ended, err = auth.NewSessions(s.conn).Revoke(ctx, name); err == nil && ended == 0 {
			return ErrUnchanged
		}
		entry.Detail = fmt.Sprintf("sessions ended: %d", ended)
		return err
	})
	return ended, err
}
