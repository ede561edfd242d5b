package bus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Definitions stores an installation's audience definitions, by revision.
//
// A definition is immutable and stored under its digest. A revision is an immutable manifest of digests.
// Creating manifest n + 1, by compare-and-set, activates it. The head record only tracks the highest number.
type Definitions struct{ conn *Conn }

// ApplyOptions configures [Definitions.Apply]. The zero value adds and replaces definitions, and deletes
// none.
type ApplyOptions struct {
	// PruneMissing deletes the audiences that are not among the documents.
	PruneMissing bool
	// DryRun reports the change without storing it.
	DryRun bool
	// On, if set, is the revision that the change is based on. If another edit has followed it, nothing changes
	// and the error wraps [ErrConflict]. The load of a model is no edit.
	On *uint64
}

// Change is the result of applying definitions, or of a dry run. Revision is the active revision: the old one
// after a dry run or if nothing changed.
type Change struct {
	Revision  uint64
	Added     []ManifestEntry
	Changed   []ManifestEntry
	Unchanged []ManifestEntry
	Removed   []ManifestEntry // with their last version
	// Placeholders says that the list of placeholder ids changed.
	Placeholders bool
	// ForgetAnonymous says that a retention of anonymous visitors changed, or that of the blank ones.
	ForgetAnonymous bool
	// Channels says that [Manifest.Channels] changed.
	Channels bool
	// Level says that the level changed: see [Definitions.Finalize].
	Level bool
	// Ahead says that the change only pauses or deletes audiences, and takes effect before the backfill of an
	// earlier revision ends. Revision itself becomes active only after that.
	Ahead bool

	planned *plan  // set by a dry run
	loads   uint64 // between Revision and its last edit
}

// plan is a revision that has compiled and is ready to be stored.
type plan struct {
	next Manifest
	docs map[string]*audience.Definition // the new definitions, by digest
	set  *definitionSet                  // all definitions of next; nil for an interim revision

	stops    []membership.AudienceKey // the audiences that it pauses or deletes, if it does nothing else
	referred bool                     // other definitions refer to them
	interim  *plan                    // the revision before next that activates the stop at once, or nil
	undone   int                      // of an interim revision: how many pending edits its change undoes
}

// Empty reports whether nothing changed.
func (c *Change) Empty() bool {
	return len(c.Added)+len(c.Changed)+len(c.Removed) == 0 && !c.Placeholders && !c.ForgetAnonymous && !c.Channels && !c.Level
}

// applyAttemptsMax is how often a change is tried when it conflicts with others.
const applyAttemptsMax = 10

// Definitions returns the installation's definitions.
func (c *Conn) Definitions() *Definitions { return &Definitions{conn: c} }

// Apply adds and replaces definitions as one revision. If one is invalid, none is stored and the error has
// the rules package's diagnostics with their positions. The error wraps [ErrConflict] after repeated
// concurrent changes.
func (d *Definitions) Apply(ctx context.Context, docs []*audience.Definition, opts ApplyOptions) (Change, error) {
	if opts.PruneMissing { // docs will be the whole set
		if err := audience.CheckSet(docs); err != nil {
			return Change{}, err
		}
	}
	return d.change(ctx, opts, func(set *definitionSet) error {
		wanted := make(map[membership.AudienceKey]bool, len(docs))
		for _, doc := range docs {
			if wanted[doc.Audience] {
				return audience.CheckSet(docs) // reports the positions of both
			}
			if err := doc.CheckEdit(set.defs[doc.Audience]); err != nil {
				return err
			}
			wanted[doc.Audience] = true
			set.put(doc)
		}
		for key := range set.entries {
			if opts.PruneMissing && !wanted[key] {
				set.remove(key)
			}
		}
		return nil
	})
}

// Make stores the change that a dry run returned. If another edit has been stored since, nothing is stored
// and the error wraps [ErrConflict]. After loads, the change gets a later revision than planned.
func (d *Definitions) Make(ctx context.Context, change Change) (Change, error) {
	for range applyAttemptsMax {
		head, err := d.headForChange(ctx, &change.Revision)
		if err != nil {
			return Change{}, err
		}
		if change.planned == nil { // an empty change
			return change, nil
		}
		if change, err = d.renumber(ctx, change, head.revision); err != nil {
			return Change{}, err
		}
		stored, err := d.publish(ctx, head, change.planned)
		if err != nil {
			return Change{}, err
		}
		if stored {
			return d.stored(ctx, change), nil
		}
	}
	return Change{}, fmt.Errorf("%w, %d times: retry", ErrConflict, applyAttemptsMax)
}

// stored returns a dry run's change as it is once its plan is stored.
func (d *Definitions) stored(ctx context.Context, change Change) Change {
	if interim := change.planned.interim; interim != nil && change.Ahead {
		next, _, err := d.recordedSuccessor(ctx, interim.next.Interim.Follows)
		change.Ahead = err == nil && next == interim.next.Revision // after an error, callers merely wait longer
	}
	change.Revision, change.planned = change.planned.next.Revision, nil
	change.loads = 0
	return change
}

// headForChange is head with the checks for a change: only loads may have followed *on, unless on is nil, and
// the evaluation version must be this build's.
func (d *Definitions) headForChange(ctx context.Context, on *uint64) (headState, error) {
	head, err := d.head(ctx)
	if err == nil && on != nil {
		err = d.checkBase(ctx, *on, head.revision)
	}
	switch {
	case err != nil:
		return headState{}, err
	case head.evaluation != 0 && head.evaluation < rules.EvaluationVersion:
		return headState{}, fmt.Errorf("the installation has evaluation %d, this build has %d: %w; use the build that the nodes run, or upgrade the nodes first (docs/upgrade.md)",
			head.evaluation, rules.EvaluationVersion, ErrEvaluation)
	}
	return head, nil
}

// Delete removes audiences as one revision; their members exit. The error
// wraps [ErrUnknownAudience] if one does not exist, and none is removed.
func (d *Definitions) Delete(ctx context.Context, keys ...membership.AudienceKey) (Change, error) {
	return d.remove(ctx, ApplyOptions{}, keys)
}

// DeleteOn is Delete based on a given revision. If another edit has followed it, nothing changes and the error
// wraps [ErrConflict].
func (d *Definitions) DeleteOn(ctx context.Context, revision uint64, keys ...membership.AudienceKey) (Change, error) {
	return d.remove(ctx, ApplyOptions{On: &revision}, keys)
}

func (d *Definitions) remove(ctx context.Context, opts ApplyOptions, keys []membership.AudienceKey) (Change, error) {
	var remaining *definitionSet
	change, err := d.change(ctx, opts, func(set *definitionSet) error {
		remaining = set
		var unknown []string
		for _, key := range keys {
			if !set.remove(key) {
				unknown = append(unknown, string(key))
			}
		}
		if len(unknown) > 0 {
			return fmt.Errorf("%w: %s", ErrUnknownAudience, strings.Join(unknown, ", "))
		}
		return nil
	})
	if _, invalid := errors.AsType[audience.Diagnostics](err); invalid && remaining != nil {
		if uses := remaining.usesOf(change.Removed); len(uses) > 0 {
			return change, uses
		}
	}
	return change, err
}

// Current returns the newest revision with its definitions, sorted by key. Before the first change that is
// revision 0.
func (d *Definitions) Current(ctx context.Context) (Manifest, []*audience.Definition, error) {
	head, err := d.head(ctx)
	if err != nil {
		return Manifest{}, nil, err
	}
	return d.Revision(ctx, head.revision)
}

// Since returns the changes from a revision to the newest.
func (d *Definitions) Since(ctx context.Context, revision uint64) (Change, error) {
	now, err := d.Manifest(ctx)
	if err != nil {
		return Change{}, err
	}
	before, err := d.manifest(ctx, revision)
	if err != nil {
		return Change{}, err
	}
	change := difference(before, now)
	change.basedOn(&now)
	return change, nil
}

// Revision returns a revision with its definitions, sorted by key; revision 0 has none. Revisions are
// immutable and never deleted.
func (d *Definitions) Revision(ctx context.Context, revision uint64) (Manifest, []*audience.Definition, error) {
	m, err := d.manifest(ctx, revision)
	if err != nil {
		return Manifest{}, nil, err
	}
	defs, err := d.load(ctx, m.Audiences)
	return m, defs, err
}

// change applies edit to the newest revision and stores the result as the next one. It starts over after a
// concurrent change.
func (d *Definitions) change(ctx context.Context, opts ApplyOptions, edit func(*definitionSet) error) (Change, error) {
	for range applyAttemptsMax {
		head, err := d.headForChange(ctx, opts.On)
		if err != nil {
			return Change{}, err
		}
		now, defs, err := d.Revision(ctx, head.revision)
		if err != nil {
			return Change{}, err
		}
		set := newDefinitionSet(now, defs)
		if err := edit(set); err != nil {
			return Change{}, err
		}
		next := set.manifest(now.Revision + 1)
		change := difference(now, next)
		change.basedOn(&now)
		if change.Empty() {
			return change, nil
		}
		if err := set.checkAfter(next, &now, defs); err != nil {
			return change, err
		}
		if err := d.planChange(ctx, &change, &now, defs, set); err != nil {
			return Change{}, err
		}
		if opts.DryRun {
			return change, nil
		}
		stored, err := d.publish(ctx, head, change.planned)
		if err != nil {
			return Change{}, err
		}
		if stored {
			return d.stored(ctx, change), nil
		}
	}
	return Change{}, fmt.Errorf("%w, %d times: retry", ErrConflict, applyAttemptsMax)
}

// planChange gives a change its plan: to store a set after the newest revision, which has the definitions defs.
func (d *Definitions) planChange(ctx context.Context, c *Change, newest *Manifest, defs []*audience.Definition, set *definitionSet) error {
	c.planned = &plan{next: set.manifest(newest.Revision + 1), docs: set.changed(), set: set}
	c.planned.next.previous = newest.edit
	return d.planStop(ctx, c, newest, newDefinitionSet(*newest, defs), set)
}

// definitionSet is a revision being edited.
type definitionSet struct {
	entries map[membership.AudienceKey]ManifestEntry
	defs    map[membership.AudienceKey]*audience.Definition
	edited  map[membership.AudienceKey]bool

	evaluation      int      // as [Manifest.Evaluation]
	placeholders    []string // as [Manifest.PlaceholderIDs]
	forgetAnonymous audience.Millis
	forgetBlank     audience.Millis
	channels        []rules.Channel
	models          []model.Stored // of the revision that it was made from
}

func newDefinitionSet(m Manifest, defs []*audience.Definition) *definitionSet {
	s := &definitionSet{
		entries: make(map[membership.AudienceKey]ManifestEntry, len(defs)),
		defs:    make(map[membership.AudienceKey]*audience.Definition, len(defs)),
		edited:  make(map[membership.AudienceKey]bool),

		evaluation:      max(m.Evaluation, rules.EvaluationVersion), // a takeover stores no revision
		placeholders:    m.PlaceholderIDs,
		forgetAnonymous: m.ForgetAnonymous,
		forgetBlank:     m.ForgetBlank,
		channels:        m.Channels,
		models:          m.Models,
	}
	for i, e := range m.Audiences {
		s.entries[e.Key], s.defs[e.Key] = e, defs[i]
	}
	return s
}

func (s *definitionSet) level() level.Level { return level.Of(s.evaluation) }

// put adds or replaces a definition. An equivalent definition keeps its version, but diagnostics use the new
// document's positions.
func (s *definitionSet) put(def *audience.Definition) {
	e := s.entries[def.Audience]
	digest := def.Digest()
	if e.Digest != digest {
		e = ManifestEntry{Key: def.Audience, Version: e.Version + 1, Digest: digest}
		s.edited[def.Audience] = true
	}
	s.entries[def.Audience], s.defs[def.Audience] = e, def
}

func (s *definitionSet) remove(key membership.AudienceKey) bool {
	_, ok := s.entries[key]
	delete(s.entries, key)
	delete(s.defs, key)
	delete(s.edited, key)
	return ok
}

// check returns an error unless the whole revision compiles.
func (s *definitionSet) check(m Manifest) error {
	_, err := s.compile(m)
	return err
}

// checkAfter is check for an edit of a revision with some definitions. It also refuses to take a model or an id path
// away from a definition that reads through it.
func (s *definitionSet) checkAfter(m Manifest, before *Manifest, defs []*audience.Definition) error {
	to, err := s.compile(m)
	if err != nil {
		return err
	}
	changesModel := slices.ContainsFunc(before.Models, func(stored model.Stored) bool {
		was, _ := before.entry(audience.ModelKey(stored.Name))
		return s.entries[was.Key] != was
	})
	if !changesModel {
		return nil
	}
	from, err := newDefinitionSet(*before, defs).compile(*before)
	if err != nil {
		return err
	}
	return rules.CheckModelEdit(from, to)
}

func (s *definitionSet) compile(m Manifest) (*rules.RuleSet, error) {
	versioned := make([]audience.Versioned, len(m.Audiences))
	defs := make([]*audience.Definition, len(m.Audiences))
	for i, e := range m.Audiences {
		defs[i] = s.defs[e.Key]
		versioned[i] = audience.Versioned{Definition: defs[i], Version: e.Version}
	}
	if err := audience.CheckSet(defs); err != nil {
		return nil, err
	}
	return rules.CompileAt(rules.EvaluationVersion, m.Level(), m.Revision, versioned)
}

// changed returns the new definitions by digest.
func (s *definitionSet) changed() map[string]*audience.Definition {
	out := make(map[string]*audience.Definition, len(s.edited))
	for key := range s.edited {
		out[s.entries[key].Digest] = s.defs[key]
	}
	return out
}

func (s *definitionSet) manifest(revision uint64) Manifest {
	m := Manifest{Revision: revision, Evaluation: s.evaluation}
	m.Audiences = slices.SortedFunc(maps.Values(s.entries), func(a, b ManifestEntry) int { return strings.Compare(string(a.Key), string(b.Key)) })
	m.PlaceholderIDs, m.Channels = s.placeholders, s.channels
	m.ForgetAnonymous, m.ForgetBlank = s.forgetAnonymous, s.forgetBlank
	for _, name := range m.namesOf(audience.KindModel) {
		stored, _ := findModel(s.models, name)
		m.Models = append(m.Models, stored)
	}
	m.Digest = digestOf(&m)
	return m
}

// difference compares two manifests, both sorted by key.
func difference(before, after Manifest) Change {
	c := Change{
		Placeholders:    !sameIDs(before.PlaceholderIDs, after.PlaceholderIDs),
		ForgetAnonymous: before.ForgetAnonymous != after.ForgetAnonymous || before.ForgetBlank != after.ForgetBlank,
		Channels:        !slices.Equal(before.Channels, after.Channels),
		Level:           before.Level() != after.Level(),
	}
	for _, e := range after.Audiences {
		was, ok := before.entry(e.Key)
		switch {
		case !ok:
			c.Added = append(c.Added, e)
		case was != e:
			c.Changed = append(c.Changed, e)
		default:
			c.Unchanged = append(c.Unchanged, e)
		}
	}
	for _, e := range before.Audiences {
		if _, kept := after.entry(e.Key); !kept {
			c.Removed = append(c.Removed, e)
		}
	}
	return c
}

// PlanDelete is a dry run of [Definitions.Delete], whose result [Definitions.Make] stores.
func (d *Definitions) PlanDelete(ctx context.Context, keys ...membership.AudienceKey) (Change, error) {
	return d.remove(ctx, ApplyOptions{DryRun: true}, keys)
}

// usersListedMax is how many dependent definitions a refusal names.
const usersListedMax = 10

// usesOf returns a diagnostic for each removed definition that the set still refers to.
func (s *definitionSet) usesOf(removed []ManifestEntry) audience.Diagnostics {
	users := make(map[membership.AudienceKey][]string)
	for _, user := range slices.Sorted(maps.Keys(s.defs)) {
		for _, key := range rules.Dependencies(s.defs[user]) {
			name := string(user)
			if s.defs[user].Followed() == key {
				name = "the campaign " + name
			}
			users[key] = append(users[key], name)
		}
	}
	var uses audience.Diagnostics
	for _, e := range removed {
		names := slices.Compact(users[e.Key])
		if len(names) == 0 {
			continue
		}
		list := strings.Join(names[:min(len(names), usersListedMax)], ", ")
		if more := len(names) - usersListedMax; more > 0 {
			list += fmt.Sprintf(" and %d more", more)
		}
		uses = append(uses, audience.Diagnostic{
			Message: fmt.Sprintf("cannot delete %s: it is used by %s", e.Key, list),
			Remedy:  "remove those references first, or delete the definitions together",
		})
	}
	return uses
}

// The retention of anonymous visitors is a part of each revision, so that partitions change
// it at a position of their logs. Revision 0 has the installation's initial value.

// Configure returns a rule set with the revision's settings: its models' columns, its placeholder ids, its
// channels, its retentions of anonymous visitors and the evaluation version that stored it. The set must have been
// compiled at the revision's [Manifest.Level]. To evaluate, it also needs [Definitions.Bind].
func (m *Manifest) Configure(set *rules.RuleSet) *rules.RuleSet {
	set = set.WithColumns(m.columns()) // first, because it may compile again
	if set.Revision() == m.Revision {
		set = set.WithEdits(m.edit, m.previous)
	}
	set = set.WithPlaceholders(m.Placeholders()).WithChannels(m.Channels, nil).WithStoredBy(m.Evaluation)
	return set.WithForgetAnonymous(m.ForgetAnonymous).WithForgetBlank(m.ForgetBlank)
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

// SetVisitorRetentions is [Definitions.SetForgetAnonymous] that also sets [Manifest.ForgetBlank], in the same revision.
func (d *Definitions) SetVisitorRetentions(ctx context.Context, anonymous, blank audience.Millis) (Change, error) {
	if anonymous < 0 || blank < 0 {
		return Change{}, fmt.Errorf("retentions of anonymous visitors of %d and %d ms: must not be negative", anonymous, blank)
	}
	return d.change(ctx, ApplyOptions{}, func(set *definitionSet) error {
		set.forgetAnonymous, set.forgetBlank = anonymous, blank
		return nil
	})
}

// initialManifest returns revision 0, which is not stored.
func (d *Definitions) initialManifest(ctx context.Context) (Manifest, error) {
	inst, err := d.conn.Installation(ctx)
	if err != nil && !errors.Is(err, ErrNotInstalled) {
		return Manifest{}, err
	}
	head, err := d.readHead(ctx)
	if err != nil && !errors.Is(err, ErrNotInstalled) {
		return Manifest{}, err
	}
	m := Manifest{Evaluation: head.initialEvaluation(), ForgetAnonymous: inst.ForgetAnonymous, ForgetBlank: inst.ForgetBlank}
	m.Digest = digestOf(&m)
	return m, nil
}
