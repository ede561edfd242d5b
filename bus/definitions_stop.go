package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A stop is a change that only pauses or deletes audiences. It must not wait for an earlier edit's backfill
// (rule 27), so it is then stored as two revisions. The first, an interim revision, is the active definitions
// with those audiences paused. It deletes none, because a pending edit may share or inherit their conditions.
// The second is the usual one, with the pending edits too. The logs skip the pending revisions, activate the
// interim one at once, and backfill the second.
//
// All logs take the same path. A record names each revision's successor, and is created once: by the first
// node that is about to append that successor, or by the stop. If the node wins, its backfill has ended, and
// the logs skip the interim revision instead.
//
// An interim revision is never the newest. Its record contains the second, which any reader of the head
// stores if the writer did not.

// Interim marks a revision that only activates a stop ahead of pending edits.
type Interim struct {
	// Follows is the only revision after which a log may activate it.
	Follows uint64 `json:"follows"`
	// Pending is the oldest revision whose edits it lacks.
	Pending uint64 `json:"pending"`
}

// successorKey is the prefix of the records of successors.
const successorKey = "after."

// pendingMax bounds the revisions that a stop passes.
const pendingMax = 64

// successor returns the revision that follows another in every log. Unless it is final, a stop may still
// replace it with a higher one. after must not be the newest revision.
func (d *Definitions) successor(ctx context.Context, after uint64) (next uint64, final bool, err error) {
	if next, final, err = d.recordedSuccessor(ctx, after); final || err != nil {
		return next, final, err
	}
	m, err := d.manifest(ctx, after+1)
	if err == nil && m.Interim != nil {
		return after + 2, false, nil
	}
	return after + 1, false, err
}

func (d *Definitions) recordedSuccessor(ctx context.Context, after uint64) (next uint64, found bool, err error) {
	m, err := d.get(ctx, successorKey+strconv.FormatUint(after, 10))
	if err != nil || m == nil {
		return 0, false, err
	}
	if next, err = strconv.ParseUint(string(m.Data), 10, 64); err != nil {
		return 0, false, fmt.Errorf("the successor of revision %d: %w", after, err)
	}
	return next, true, nil
}

// claimSuccessor records a revision's successor unless it has one, and returns the recorded one.
func (d *Definitions) claimSuccessor(ctx context.Context, after, next uint64) (uint64, error) {
	stored, err := d.create(ctx, successorKey+strconv.FormatUint(after, 10), strconv.AppendUint(nil, next, 10))
	if stored || err != nil {
		return next, err
	}
	next, found, err := d.recordedSuccessor(ctx, after)
	if err == nil && !found {
		err = fmt.Errorf("the successor of revision %d: %w", after, ErrNoRevision)
	}
	return next, err
}

// finalSuccessor is successor for a caller that will append the result to a log.
func (d *Definitions) finalSuccessor(ctx context.Context, after uint64) (uint64, error) {
	next, final, err := d.successor(ctx, after)
	if final || err != nil {
		return next, err
	}
	return d.claimSuccessor(ctx, after, next)
}

// Next returns the revision that the logs activate after the given one, which must not be the newest. That is
// the next number, unless a pause or deletion has passed a pending edit.
func (d *Definitions) Next(ctx context.Context, revision uint64) (uint64, error) {
	next, _, err := d.successor(ctx, revision)
	return next, err
}

// completeInterim makes an interim revision the successor of its base if it still can, and stores the revision
// after it. It returns that manifest.
func (d *Definitions) completeInterim(ctx context.Context, r *manifestRecord) (Manifest, error) {
	var then manifestRecord
	if err := json.Unmarshal(r.Then, &then); err != nil {
		return Manifest{}, fmt.Errorf("revision %d: %w", r.Revision+1, err)
	}
	if _, err := d.claimSuccessor(ctx, r.Interim.Follows, r.Revision); err != nil {
		return Manifest{}, err
	}
	_, err := d.create(ctx, revisionKey+strconv.FormatUint(then.Revision, 10), r.Then) // every writer has the same content
	return then.Manifest, err
}

// pendingAt returns the newest revision that a log may have, followed by the later ones up to newest. It
// returns nil if there are no later ones, if no node has ever activated a revision, or beyond pendingMax.
func (d *Definitions) pendingAt(ctx context.Context, newest *Manifest) ([]Manifest, error) {
	all := []Manifest{*newest}
	for all[0].Revision > 0 && len(all) <= pendingMax {
		if all[0].Evaluation < rules.EvaluationVersion { // earlier builds recorded no successors
			return all, nil
		}
		next, found, err := d.recordedSuccessor(ctx, all[0].Revision-1)
		if err != nil {
			return nil, err
		}
		if found {
			return slices.DeleteFunc(all, func(m Manifest) bool { return m.Revision < next }), nil
		}
		m, err := d.manifest(ctx, all[0].Revision-1)
		if err != nil {
			return nil, err
		}
		all = slices.Insert(all, 0, m)
	}
	return nil, nil
}

// planStop completes the plan of a change from one set to another, if it only pauses or deletes audiences.
func (d *Definitions) planStop(ctx context.Context, c *Change, newest *Manifest, from, to *definitionSet) (err error) {
	edits := func(e ManifestEntry) bool {
		return from.defs[e.Key].Status == audience.Paused || to.defs[e.Key].Status != audience.Paused
	}
	if len(c.Added) > 0 || c.Placeholders || c.ForgetAnonymous || slices.ContainsFunc(c.Changed, edits) {
		return nil
	}
	p := c.planned
	if p.interim, err = d.planInterim(ctx, newest, c); err != nil {
		return err
	}
	if c.Ahead = p.interim != nil; c.Ahead {
		p.next.Revision++
	}
	for _, e := range slices.Concat(c.Changed, c.Removed) {
		p.stops = append(p.stops, e.Key)
	}
	p.referred = to.refersTo(c.Changed)
	return nil
}

// planInterim returns the interim revision for a stop of the newest revision. It returns nil if no backfill is
// pending, or if the stop cannot be applied without the pending edits.
func (d *Definitions) planInterim(ctx context.Context, newest *Manifest, stop *Change) (*plan, error) {
	all, err := d.pendingAt(ctx, newest)
	if err != nil || len(all) < 2 || recreates(all) {
		return nil, err
	}
	base := all[0]
	needed, err := d.needsBackfill(ctx, base.Revision, newest.Revision)
	if err != nil || !needed {
		return nil, err
	}
	defs, err := d.load(ctx, base.Audiences)
	if err != nil {
		return nil, err
	}
	set := newDefinitionSet(base, defs)
	for _, e := range slices.Concat(stop.Changed, stop.Removed) {
		set.pause(e)
	}
	if set.refersTo(stop.Removed) {
		return nil, nil //nolint:nilnil // a pending edit removes the reference, and the pause would move its members
	}
	m := set.manifest(newest.Revision + 1)
	if m.Interim = (&Interim{Follows: base.Revision, Pending: base.Revision + 1}); base.Interim != nil {
		m.Interim.Pending = base.Interim.Pending
	}
	return &plan{next: m, docs: set.changed()}, set.check(m)
}

// refersTo reports whether a definition that is not paused refers to one of some others.
func (s *definitionSet) refersTo(others []ManifestEntry) bool {
	listed := make(map[membership.AudienceKey]bool, len(others))
	for _, e := range others {
		listed[e.Key] = true
	}
	for key, def := range s.defs {
		if def.Status != audience.Paused && !listed[key] && slices.ContainsFunc(rules.Dependencies(def), func(k membership.AudienceKey) bool { return listed[k] }) {
			return true
		}
	}
	return false
}

// recreates reports whether a definition of the first revision is deleted and added again by the last. It
// must start empty then, so the logs cannot skip those revisions.
func recreates(all []Manifest) bool {
	last := &all[len(all)-1]
	return slices.ContainsFunc(all[1:len(all)-1], func(m Manifest) bool {
		return m.Interim == nil && slices.ContainsFunc(difference(all[0], m).Removed, func(e ManifestEntry) bool {
			_, back := last.entry(e.Key)
			return back
		})
	})
}

// needsBackfill reports whether a change from one revision to another reads the log.
func (d *Definitions) needsBackfill(ctx context.Context, from, to uint64) (bool, error) {
	_, before, err := d.RuleSet(ctx, from)
	if err != nil {
		return false, err
	}
	_, after, err := d.RuleSet(ctx, to)
	return err == nil && rules.NewReplay(before, after) != nil, err
}

// pause pauses the set's own definition of an audience, if it has one. That gets the version of the stop's
// entry if both are equal. Otherwise the stop is a deletion or includes an edit, and the version stays.
func (s *definitionSet) pause(stopped ManifestEntry) {
	def := s.defs[stopped.Key]
	if def == nil || !def.IsAudience() {
		return
	}
	paused := *def
	paused.Status = audience.Paused
	e := s.entries[stopped.Key]
	if e.Digest = paused.Digest(); e.Digest == stopped.Digest {
		e = stopped
	}
	s.entries[e.Key], s.defs[e.Key], s.edited[e.Key] = e, &paused, true
}

// Stops returns the audiences that a dry run's change pauses or deletes, if it does nothing else, and whether
// other definitions refer to one.
func (c *Change) Stops() (keys []membership.AudienceKey, referred bool) {
	if c.planned == nil {
		return nil, false
	}
	return c.planned.stops, c.planned.referred
}

// NextRevision returns the revision that a dry run's change will have, or Revision if it is empty or stored.
func (c *Change) NextRevision() uint64 {
	if c.planned == nil {
		return c.Revision
	}
	return c.planned.next.Revision
}
