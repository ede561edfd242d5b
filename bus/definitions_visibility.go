package bus

import (
	"context"
	"maps"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/visibility"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func isHidden(def *audience.Definition) bool { return def.IsAudience() && !def.Public() }

// hideAhead notifies gateways of a revision's hidden audiences. It must succeed before the
// revision is stored, so that no transition can precede it.
func (d *Definitions) hideAhead(ctx context.Context, planned *plan) error {
	var keys []membership.AudienceKey
	for _, def := range planned.docs {
		if isHidden(def) {
			keys = append(keys, def.Audience)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return d.editVisibility(ctx, func(r *visibility.Record) error {
		for _, key := range keys {
			r.Hidden[key] = max(r.Hidden[key], planned.next.Revision)
		}
		return nil
	})
}

// syncVisibility brings the gateways' record up to the newest revision. The author of a
// revision and every node call it, so a failure is only logged.
func (d *Definitions) syncVisibility(ctx context.Context) {
	err := d.editVisibility(ctx, func(r *visibility.Record) error {
		m, defs, err := d.Current(ctx) // after the record was read, so it is never older
		if err != nil {
			return err
		}
		attributes := make(map[string]uint64)
		for i, def := range defs {
			switch name := def.Attribute(); {
			case name != "" && def.Public():
				attributes[name] = m.Audiences[i].Version
			case isHidden(def) && !r.Hides(def.Audience):
				r.Hidden[def.Audience] = m.Revision
			case def.Public() && r.Hidden[def.Audience] <= m.Revision: // else a later revision is about to hide it
				delete(r.Hidden, def.Audience)
			}
		}
		if len(attributes) > 0 || r.Attributes != nil {
			r.Attributes = attributes
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		d.conn.log.Warn("browsers may not see newly public audiences and attributes", "err", err)
	}
}

// editVisibility changes the record by compare-and-set. Edit runs again after a conflict.
func (d *Definitions) editVisibility(ctx context.Context, edit func(*visibility.Record) error) error {
	return d.conn.retry(ctx, d.conn.cfg.Patience, "store the visibility of audiences for gateways", func() error {
		return updateJSON(ctx, d.conn, subject.BucketKeys, visibility.Key, func(before visibility.Record) (*visibility.Record, error) {
			after := before
			after.Hidden = make(map[membership.AudienceKey]uint64)
			maps.Copy(after.Hidden, before.Hidden)
			if err := edit(&after); err != nil || after.Equal(&before) {
				return nil, err
			}
			if !maps.EqualFunc(before.Hidden, after.Hidden, func(_, _ uint64) bool { return true }) {
				after.Epoch++
			}
			return &after, nil
		})
	})
}
