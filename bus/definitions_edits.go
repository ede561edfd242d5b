package bus

import (
	"context"
	"fmt"
)

// Most readers of revisions care only about the definitions, so they pass over loads. With the revisions
//
//	7 edit, 8 load, 9 load, 10 edit, 11 load
//
// the last edit of 8 and 9 is 7, the edit before 10 is 7, and the next edit after 7, 8 or 9 is 10. A change that was
// planned on 8 is still valid on 9, and is then stored as 10.

// previousEdit returns the edit or interim revision before the revision's last edit. That must not be 0.
func (m *Manifest) previousEdit() uint64 {
	if m.previous > 0 {
		return m.previous
	}
	return m.LastEdit() - 1
}

// ManifestAt returns the manifest of a revision; 0 is the one before the first.
func (d *Definitions) ManifestAt(ctx context.Context, revision uint64) (Manifest, error) {
	return d.manifest(ctx, revision)
}

// LastEdit returns the newest revision that is no load: see [Manifest.LastEdit].
func (d *Definitions) LastEdit(ctx context.Context) (uint64, error) {
	newest, err := d.Newest(ctx)
	if err != nil {
		return 0, err
	}
	return d.lastEditAt(ctx, newest)
}

// lastEditAt is [Manifest.LastEdit] for a revision's number.
func (d *Definitions) lastEditAt(ctx context.Context, revision uint64) (uint64, error) {
	if revision == 0 {
		return 0, nil
	}
	r, err := d.readRecord(ctx, revision)
	if err != nil {
		return 0, err
	}
	if r.Edit > 0 {
		return r.Edit, nil
	}
	return revision, nil
}

// lastEditManifest returns the manifest of a revision's last edit.
func (d *Definitions) lastEditManifest(ctx context.Context, revision uint64) (Manifest, error) {
	m, err := d.manifest(ctx, revision)
	if err != nil || !m.isLoad() {
		return m, err
	}
	return d.manifest(ctx, m.edit)
}

// NextEdit returns the first revision after a given one that is no load, or 0 if there is none. It may be an interim
// revision.
func (d *Definitions) NextEdit(ctx context.Context, after uint64) (uint64, error) {
	high, err := d.LastEdit(ctx)
	if err != nil || high <= after {
		return 0, err
	}
	// Bisect. All revisions between after and low are loads, and high is an edit. The first probe is the usual answer.
	low := after + 1
	for probe := low; low < high; probe = (low + high) / 2 {
		edit, err := d.lastEditAt(ctx, probe)
		if err != nil {
			return 0, err
		}
		if edit > after {
			high = edit
		} else {
			low = probe + 1
		}
	}
	return high, nil
}

// checkBase returns an error that wraps [ErrConflict] unless a change that is based on one revision can follow the
// newest: only loads may lie between them.
func (d *Definitions) checkBase(ctx context.Context, base, newest uint64) error {
	if base == newest {
		return nil
	}
	edit, err := d.lastEditAt(ctx, newest)
	if err != nil {
		return err
	}
	if base < edit || base > newest {
		return fmt.Errorf("revision %d came after %d: %w", edit, base, ErrConflict)
	}
	return nil
}

// LastEdit is [Manifest.LastEdit] of the change's Revision.
func (c *Change) LastEdit() uint64 { return c.Revision - c.loads }

// basedOn sets the revision that the change follows.
func (c *Change) basedOn(m *Manifest) {
	c.Revision = m.Revision
	c.loads = m.Revision - m.LastEdit()
}

// Renumber returns a dry run's change as it follows the newest revision. If anything but loads has been stored since
// the dry run, the error wraps [ErrConflict].
func (d *Definitions) Renumber(ctx context.Context, change Change) (Change, error) {
	head, err := d.headForChange(ctx, &change.Revision)
	if err != nil {
		return Change{}, err
	}
	return d.renumber(ctx, change, head.revision)
}

// renumber moves a dry run's change behind the loads up to a revision. Its plan then keeps their rows.
func (d *Definitions) renumber(ctx context.Context, change Change, newest uint64) (Change, error) {
	if change.Revision == newest {
		return change, nil
	}
	now, defs, err := d.Revision(ctx, newest)
	if err != nil {
		return Change{}, err
	}
	change.basedOn(&now)
	if change.planned == nil {
		return change, nil
	}
	set := *change.planned.set
	set.models = now.Models
	change.Ahead = false
	return change, d.planChange(ctx, &change, &now, defs, &set)
}
