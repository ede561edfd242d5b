package control

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
)

// SetForgetAnonymous stores a revision with another retention of anonymous visitors, unless
// it is the current one. With 0 they expire like other users.
func (s *Service) SetForgetAnonymous(ctx context.Context, actor Actor, retention audience.Millis) (change bus.Change, err error) {
	definitions := s.conn.Definitions()
	before, err := definitions.Manifest(ctx)
	if err != nil || before.ForgetAnonymous == retention {
		return bus.Change{Revision: before.Revision}, err
	}
	entry := &Entry{Action: "retention.edit", Detail: fmt.Sprintf("anonymous visitors: %v, before %v", retention, before.ForgetAnonymous)}
	ctx = context.WithoutCancel(ctx)
	err = s.Audited(ctx, actor, entry, func() error {
		if change, err = definitions.SetForgetAnonymous(ctx, retention); change.Empty() && err == nil {
			return ErrUnchanged
		}
		entry.Revision = change.Revision
		return err
	})
	if err == nil && !change.Empty() {
		s.sign(ctx, actor, change.Revision)
	}
	return change, err
}
