package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A stop is a change that pauses or deletes audiences. It must not wait for a backfill, its own or an earlier
// edit's (rule 27), so it is then stored as two revisions. The first, an interim revision, is the active
// definitions with those audiences paused, not deleted, because a pending edit may share or inherit their conditions.
// The second is the usual one, with the pending edits too. The logs skip the pending revisions, activate the
// interim one at once, and backfill the second.
//
// A change that undoes a pending edit is stored in the same way, which cancels that edit's backfill. Its interim
// revision may equal the active one.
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

// successorsSince is the first evaluation version whose builds record successors.
const successorsSince = 17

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
// returns nil if there are no later ones, if no node has ever read a log, or beyond pendingMax.
func (d *Definitions) pendingAt(ctx context.Context, newest *Manifest) ([]Manifest, error) {
	all := []Manifest{*newest}
	for all[0].Revision > 0 && len(all) <= pendingMax {
		if all[0].Evaluation < successorsSince {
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
	if all[0].Revision > 0 {
		return nil, nil
	}
	if read, err := d.conn.Checkpoint(ctx, 0); read == nil {
		return nil, err
	}
	return all, nil
}

// planStop completes the plan of a change from one set to another, if it is a stop or undoes a pending edit.
func (d *Definitions) planStop(ctx context.Context, c *Change, newest *Manifest, from, to *definitionSet) (err error) {
	paused := slices.DeleteFunc(slices.Clone(c.Changed), func(e ManifestEntry) bool {
		return from.defs[e.Key].Status == audience.Paused || to.defs[e.Key].Status != audience.Paused
	})
	st := stop{paused: paused, removed: c.Removed, changed: c.Changed, to: to, next: c.planned.next}
	st.edits = len(c.Added) > 0 || c.Placeholders || c.ForgetAnonymous || len(paused) < len(c.Changed)
	if len(c.Changed)+len(c.Removed) == 0 {
		return nil
	}
	p := c.planned
	if p.interim, err = d.planInterim(ctx, newest, &st); err != nil {
		return err
	}
	if p.interim != nil {
		p.next.Revision++
	}
	if st.edits { // the change as a whole is not ahead
		return nil
	}
	for _, e := range slices.Concat(paused, c.Removed) {
		p.stops = append(p.stops, e.Key)
	}
	c.Ahead, p.referred = p.interim != nil, to.refersTo(paused)
	return nil
}

// stop describes a change that may have to pass a backfill.
type stop struct {
	paused, removed []ManifestEntry
	changed         []ManifestEntry // including paused
	edits           bool            // it also does something else
	to              *definitionSet  // its result
	next            Manifest        // of to
}

// undone counts the definitions that the change deletes and base lacks, or that it restores to their form in base.
func (st *stop) undone(base *Manifest) (n int) {
	for _, e := range st.removed {
		if _, active := base.entry(e.Key); !active {
			n++
		}
	}
	for _, e := range st.changed {
		if active, _ := base.entry(e.Key); active.Digest == e.Digest {
			n++
		}
	}
	return n
}

// planInterim returns the interim revision for a stop of the newest revision. It returns nil if there is no
// backfill to pass, or if the stop cannot be applied without the edits.
func (d *Definitions) planInterim(ctx context.Context, newest *Manifest, st *stop) (*plan, error) {
	all, err := d.pendingAt(ctx, newest)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	if len(all) == 1 && !st.edits {
		return nil, nil //nolint:nilnil // no revision is pending
	}
	base := all[0]
	undone := st.undone(&base)
	rollback := st.edits && undone > 0
	if len(st.paused)+len(st.removed) == 0 && !rollback {
		return nil, nil //nolint:nilnil // an ordinary edit
	}
	needed, err := d.needsBackfill(ctx, base.Revision, newest.Revision, st)
	if err != nil || !needed {
		return nil, err
	}
	defs, err := d.load(ctx, base.Audiences)
	if err != nil {
		return nil, err
	}
	set := newDefinitionSet(base, defs)
	if !set.pauseAll(st) && !rollback {
		return nil, nil //nolint:nilnil // the change takes effect in order
	}
	if removed, err := d.removeRecreated(ctx, set, all, &st.next); err != nil || !removed {
		return nil, err
	}
	m := set.manifest(newest.Revision + 1) // with the rows of base
	m.previous = newest.edit
	m.Interim = &Interim{Follows: base.Revision, Pending: base.Revision + 1}
	if base.Interim != nil {
		m.Interim.Pending = base.Interim.Pending
	}
	return &plan{next: m, docs: set.changed(), undone: undone}, set.check(m)
}

// pauseAll pauses a stop's audiences, and reports whether the set is then a useful interim revision.
//
// If an edit removes a reference to a stopped audience, the pause alone would move the referrer's members. A
// stop that is reported as done must not be partial, but one with edits may leave such audiences to them.
func (s *definitionSet) pauseAll(st *stop) bool {
	entries := slices.Concat(st.paused, st.removed)
	for st.edits && s.refersTo(entries) {
		referred := s.referredBesides(entries)
		entries = slices.DeleteFunc(entries, func(e ManifestEntry) bool { return referred[e.Key] })
	}
	running := slices.ContainsFunc(entries, func(e ManifestEntry) bool {
		def := s.defs[e.Key]
		return def != nil && def.Attribute() == "" && def.Status != audience.Paused
	})
	for _, e := range entries {
		s.pause(e)
	}
	if st.edits {
		return running
	}
	return !s.refersTo(st.removed)
}

// refersTo reports whether a definition that is not paused refers to one of some others.
func (s *definitionSet) refersTo(others []ManifestEntry) bool {
	referred := s.referredBesides(others)
	return slices.ContainsFunc(others, func(e ManifestEntry) bool { return referred[e.Key] })
}

// referredBesides returns the keys that definitions refer to, except paused definitions and some others.
func (s *definitionSet) referredBesides(others []ManifestEntry) map[membership.AudienceKey]bool {
	listed, referred := make(map[membership.AudienceKey]bool, len(others)), make(map[membership.AudienceKey]bool)
	for _, e := range others {
		listed[e.Key] = true
	}
	for key, def := range s.defs {
		if def.Status != audience.Paused && !listed[key] {
			for _, k := range rules.Dependencies(def) {
				referred[k] = true
			}
		}
	}
	return referred
}

// removeRecreated removes from an interim set the definitions that a pending revision deletes and next has
// again, because they must start empty. It reports false if that would change more: another definition refers
// to one, or an edit up to the deletion takes over its state.
func (d *Definitions) removeRecreated(ctx context.Context, set *definitionSet, all []Manifest, next *Manifest) (bool, error) {
	for _, m := range all {
		recreated := slices.DeleteFunc(difference(all[0], m).Removed, func(e ManifestEntry) bool {
			_, back := next.entry(e.Key)
			def := set.defs[e.Key]
			return !back || def == nil || def.Model != nil // a model's rows come with each revision
		})
		if m.Interim != nil || len(recreated) == 0 {
			continue
		}
		with, err := set.compile(set.manifest(0))
		if err != nil {
			return false, err
		}
		for _, e := range recreated {
			set.remove(e.Key)
		}
		without, referred := set.compile(set.manifest(0))
		if referred != nil {
			return false, nil //nolint:nilerr // the change takes effect in order
		}
		_, to, err := d.RuleSet(ctx, m.Revision)
		if err != nil || !reflect.DeepEqual(rules.Origins(without, to), rules.Origins(with, to)) {
			return false, err
		}
	}
	return true, nil
}

// needsBackfill reports whether the pending edits, or the stop's own, read the log.
func (d *Definitions) needsBackfill(ctx context.Context, base, newest uint64, st *stop) (bool, error) {
	_, before, err := d.RuleSet(ctx, base)
	if err != nil {
		return false, err
	}
	_, after, err := d.RuleSet(ctx, newest)
	if err == nil && st.edits && rules.NewReplay(before, after) == nil {
		after, err = st.to.compile(st.next)
	}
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
	e.Digest = paused.Digest()
	if e.Digest == stopped.Digest {
		e = stopped
	}
	s.entries[e.Key] = e
	s.defs[e.Key] = &paused
	s.edited[e.Key] = true
}

// Stops returns the audiences that a dry run's change pauses or deletes, if it does nothing else, and whether
// other definitions refer to one.
func (c *Change) Stops() (keys []membership.AudienceKey, referred bool) {
	if c.planned == nil {
		return nil, false
	}
	return c.planned.stops, c.planned.referred
}

// Cancels reports whether a dry run's change only undoes edits that are still being backfilled, and so moves nobody.
func (c *Change) Cancels() bool {
	if c.planned == nil || c.planned.interim == nil || c.Placeholders || c.ForgetAnonymous {
		return false
	}
	return c.planned.interim.undone == len(c.Added)+len(c.Changed)+len(c.Removed)
}

// NextRevision returns the revision that a dry run's change will have, or Revision if it is empty or stored.
func (c *Change) NextRevision() uint64 {
	if c.planned == nil {
		return c.Revision
	}
	return c.planned.next.Revision
}
