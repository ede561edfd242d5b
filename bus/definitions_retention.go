package bus

import (
	"context"
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// The retention of anonymous visitors is a part of each revision, so that partitions change
// it at a position of their logs. Revision 0 has the installation's initial value.

// Configure returns a rule set with the revision's settings: its placeholder ids and its
// retention of anonymous visitors.
func (m *Manifest) Configure(set *rules.RuleSet) *rules.RuleSet {
	return set.WithPlaceholders(m.Placeholders()).WithForgetAnonymous(m.ForgetAnonymous)
}

// Manifest returns the manifest of the newest revision.
func (d *Definitions) Manifest(ctx context.Context) (Manifest, error) {
	head, err := d.head(ctx)
	if err != nil {
		return Manifest{}, err
	}
	return d.manifest(ctx, head.revision)
}

// SetForgetAnonymous stores a revision with another retention of anonymous visitors, unless
// it is the current one. With 0 they expire like other users.
func (d *Definitions) SetForgetAnonymous(ctx context.Context, retention audience.Millis) (Change, error) {
	if retention < 0 {
		return Change{}, fmt.Errorf("retention of anonymous visitors of %d ms: must not be negative", retention)
	}
	return d.change(ctx, ApplyOptions{}, func(set *definitionSet) error {
		set.forgetAnonymous = retention
		return nil
	})
}

// initialManifest returns revision 0, which is not stored.
func (d *Definitions) initialManifest(ctx context.Context) (Manifest, error) {
	inst, err := d.conn.Installation(ctx)
	if err != nil && !errors.Is(err, ErrNotInstalled) {
		return Manifest{}, err
	}
	m := Manifest{Evaluation: rules.EvaluationVersion, ForgetAnonymous: inst.ForgetAnonymous}
	m.Digest = digestOf(&m)
	return m, nil
}
