package control

import (
	"context"
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const kindLogin = "login"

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

// SignOut ends the console sessions with a name or an alias, and returns their number. It
// refuses a name that neither a session nor an account has: the user may be signed in
// under another.
func (s *Service) SignOut(ctx context.Context, actor Actor, name string) (ended int, err error) {
	entry := oneItem("auth.sign-out", Item{Kind: kindLogin, Name: name, Change: Removed}, "")
	isAccount, err := s.hasAccount(ctx, name)
	if err != nil {
		return 0, err
	}
	err = s.Audited(ctx, actor, entry, func() (err error) {
		ended, err = auth.NewSessions(s.conn).Revoke(ctx, name)
		switch {
		case err != nil || ended > 0:
			entry.Detail = fmt.Sprintf("sessions ended: %d", ended)
			return err
		case isAccount:
			return ErrUnchanged
		default:
			return Refusef(CodeNotFound, "nobody was signed out: no session has the name %q", name)
		}
	})
	return ended, err
}

// RecordSignIn records a new session. The caller must not hand the session out after an error.
func (s *Service) RecordSignIn(ctx context.Context, session *auth.Session) error {
	entry := oneItem("auth.sign-in", Item{Kind: kindLogin, Name: session.Name, Change: Added}, "role "+string(session.Role))
	if len(session.Aliases) > 0 {
		entry.Detail += fmt.Sprintf(", aliases %q", session.Aliases)
	}
	return s.record(ctx, ActorOf(session.Principal()), entry)
}

// RecordExport records an export of an audience's members before its first row. The caller
// must not start the export after an error.
func (s *Service) RecordExport(ctx context.Context, actor Actor, key membership.AudienceKey, traits []string) error {
	entry := oneItem("members.export", Item{Kind: "audience", Name: string(key)}, "no traits")
	if len(traits) > 0 {
		names := make([]string, len(traits))
		for i, name := range traits {
			names[i] = audience.ClipWord(name)
		}
		entry.Detail = "traits " + strings.Join(names, ", ")
	}
	return s.record(ctx, actor, entry)
}
