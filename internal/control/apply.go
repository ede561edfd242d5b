package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// attemptsMax bounds how often a change is planned again because of concurrent ones.
	attemptsMax = 32
	// textsAtOnce is how many source texts are stored concurrently.
	textsAtOnce = 16
)

// The kinds of definition in a [Ref] or an [Item]. Any other kind is a resource's.
const (
	KindAudience  = audience.KindAudience
	KindAttribute = audience.KindAttribute
	KindEntity    = audience.KindEntity
	KindModel     = audience.KindModel
)

// Ref names a definition or a resource.
type Ref struct{ Kind, Name string }

// Request is a change of definitions and resources. It has either Documents or Delete.
type Request struct {
	// Documents are added, or replace those of the same name.
	Documents *Documents
	// Prune also deletes the definitions that Documents lack, and likewise the resources
	// of each kind of which Documents have at least one. It leaves uploaded lists.
	Prune bool
	// KeepCampaigns makes Prune spare the [Launched] campaigns, with the definitions, channels and models' syncs that they need.
	KeepCampaigns bool
	// Upload marks the upload of a list. No other request changes a list's condition.
	Upload bool
	// ReservePrefixes allows a plan with [Plan.TakenPrefixes], which is otherwise refused with [CodeInUse].
	ReservePrefixes bool
	// Delete lists the audiences and resources to delete. If one does not exist, none is deleted.
	Delete []Ref

	// Revision, if set, is the revision of the definitions that must still be the newest, except for loads.
	Revision *uint64
	// Versions are those that objects must still have; 0 means that one must not exist.
	Versions map[Ref]uint64

	DryRun bool
	// Confirm, if set, is shown each plan before it is stored, also in a dry run. Its error
	// ends the request. It is called again if a concurrent change outdates the plan.
	Confirm func(context.Context, *Plan) error
	// Run, if set, runs each step that takes long with very many definitions, so that the
	// caller can report progress. It may abandon the step once ctx has ended.
	Run func(ctx context.Context, doing string, step func() (*Plan, error)) (*Plan, error)
}

func (r *Request) run(ctx context.Context, doing string, step func() (*Plan, error)) (*Plan, error) {
	if r.Run == nil {
		return step()
	}
	return r.Run(ctx, doing, step)
}

// Apply checks a request as a whole, stores it and records it, unless it changes nothing.
// Definitions change in one atomic revision; resources are stored one by one beside it.
// Once storing has begun, the end of ctx does not interrupt it. Apply does not wait for
// the nodes to activate the revision.
func (s *Service) Apply(ctx context.Context, actor Actor, r *Request) (*Plan, error) {
	var concurrent []Item
	for attempt := 1; ; attempt++ {
		plan, err := r.run(ctx, "checking them against the active definitions", func() (*Plan, error) { return s.plan(ctx, r) })
		if err != nil {
			return nil, err
		}
		plan.Concurrent = concurrent
		if err := s.checkStarts(ctx, actor, plan); err != nil {
			return nil, err
		}
		if err := s.confirm(ctx, r, plan); err != nil {
			return nil, err
		}
		if r.DryRun {
			return plan, nil
		}
		if err := s.Authorize(ctx, plan); err != nil {
			return nil, err
		}
		storing := context.WithoutCancel(ctx)
		_, err = r.run(storing, "storing the definitions", func() (*Plan, error) { return plan, s.commit(storing, actor, r, plan) })
		if err == nil {
			s.logRecreations(actor, r, plan)
			return plan, nil
		}
		if CodeOf(err) != CodeConflict || attempt == attemptsMax {
			return nil, err
		}
		newer, err := s.changedSince(ctx, plan)
		if err != nil {
			return nil, err
		}
		concurrent = append(concurrent, newer...)
	}
}

// confirm returns an error unless the caller accepts a plan.
func (s *Service) confirm(ctx context.Context, r *Request, plan *Plan) error {
	if r.DryRun && r.Confirm == nil {
		return nil
	}
	if _, err := r.run(ctx, "looking for users with an entity's prefix", func() (*Plan, error) { return plan, s.findTakenPrefixes(ctx, plan) }); err != nil {
		return err
	}
	if len(plan.TakenPrefixes) > 0 && !r.ReservePrefixes && !r.DryRun {
		return Refusef(CodeInUse, "%s; choose another name, or confirm with `usher apply --yes` or reservePrefixes", plan.TakenPrefixes[0])
	}
	if r.Confirm == nil {
		return nil
	}
	return r.Confirm(ctx, plan)
}

// changedSince returns the definitions, and the plan's resources, that changed after it was made.
func (s *Service) changedSince(ctx context.Context, plan *Plan) ([]Item, error) {
	newer, err := s.conn.Definitions().Since(ctx, plan.Definitions.Revision)
	if err != nil {
		return nil, err
	}
	items := (&Plan{Definitions: newer}).Changes()
	for _, w := range plan.writes {
		now, err := s.conn.Records(resourceRecords(w.item.Kind)).Get(ctx, w.item.Name)
		if err != nil {
			return nil, err
		}
		if !w.expects(now.Revision) {
			items = append(items, Item{Kind: w.item.Kind, Name: w.item.Name, Change: Changed})
		}
	}
	return items, nil
}

func (s *Service) commit(ctx context.Context, actor Actor, r *Request, plan *Plan) error {
	// Confirmation may have taken long, and an outdated plan should not begin to be stored.
	if err := s.checkCurrent(ctx, plan); err != nil {
		return err
	}
	if err := s.checkStarts(ctx, actor, plan); err != nil {
		return err
	}
	var err error
	if entry := plan.entry(r); len(entry.Items) == 0 { // at most comments differ
		err = s.store(ctx, actor, plan)
	} else {
		err = s.Audited(ctx, actor, entry, func() error {
			err := s.store(ctx, actor, plan)
			entry.Revision = plan.entry(r).Revision // a load may have taken the planned one
			entry.Items = plan.Changes()
			if err == nil && len(entry.Items) == 0 {
				return ErrUnchanged
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	if !plan.Definitions.Empty() {
		s.sign(ctx, actor, plan.Definitions.Revision)
	}
	if r.Documents != nil {
		if err := s.keepTexts(ctx, actor, r.Documents, plan.Definitions.Unchanged); err != nil {
			s.log.Warn("the definitions are stored, but not their comments", "err", err)
		}
	}
	return nil
}

// checkCurrent returns a conflict if a plan is outdated. If only models were loaded since, it renumbers the plan.
func (s *Service) checkCurrent(ctx context.Context, plan *Plan) error {
	change, err := s.conn.Definitions().Renumber(ctx, plan.Definitions)
	if err != nil {
		return err
	}
	plan.Definitions = change
	if len(plan.writes) == 0 {
		return nil
	}
	newer, err := s.changedSince(ctx, plan)
	if err == nil && len(newer) > 0 {
		return Refusef(CodeConflict, "%s %s was changed concurrently", newer[0].Kind, newer[0].Name)
	}
	return err
}

// store writes the widened resources, the definitions, and then the other resources. Once anything is stored, a failure
// is no longer a refusal, so its error has no [Code].
func (s *Service) store(ctx context.Context, actor Actor, plan *Plan) error {
	if err := s.dateResources(ctx, actor, plan); err != nil {
		return err
	}
	begun, err := s.storeWidened(ctx, plan)
	if err != nil {
		return err
	}
	made, err := s.conn.Definitions().Make(ctx, plan.Definitions)
	if err != nil && begun && CodeOf(err) != CodeConflict { // after a conflict, the next attempt stores the rest
		return errStoredInPart(err)
	}
	if err != nil {
		return err
	}
	expected := plan.Definitions.NextRevision()
	plan.Definitions = made
	repeated, err := s.renumberRules(ctx, plan, expected)
	if err != nil {
		return errStoredInPart(err)
	}
	rest := slices.DeleteFunc(slices.Clone(plan.writes), func(w resourceWrite) bool { return w.widens() })
	_, err = s.storeResources(ctx, plan, slices.Concat(repeated, rest), begun || !made.Empty())
	return err
}

func errStoredInPart(err error) error {
	return errors.New("the change is stored only in part; repeat it to finish: " + err.Error())
}

// storeResources makes some of a plan's writes. It is told, and reports, whether any of the plan is stored.
func (s *Service) storeResources(ctx context.Context, plan *Plan, writes []resourceWrite, begun bool) (bool, error) {
	for _, w := range writes {
		records := s.conn.Records(resourceRecords(w.item.Kind))
		_, err := records.SwapJSON(ctx, w.item.Name, w.next, w.revision)
		if errors.Is(err, bus.ErrRecordChanged) && w.expects(0) {
			_, err = records.SwapJSON(ctx, w.item.Name, w.next, 0)
		}
		if errors.Is(err, bus.ErrRecordChanged) && s.alreadyStored(ctx, w.next) {
			plan.Resources[slices.Index(plan.Resources, w.item)].Change = Unchanged
			continue
		}
		if err != nil && begun {
			return true, errStoredInPart(err)
		}
		if err != nil {
			return false, err
		}
		begun = begun || w.item.Change != Unchanged
	}
	return begun, nil
}

// dateResources sets the times from which destinations start, by the servers' clock. They precede
// the plan's revision, so that a destination gets all of that revision's transitions.
func (s *Service) dateResources(ctx context.Context, actor Actor, plan *Plan) (err error) {
	if len(plan.writes) == 0 {
		return nil
	}
	var pending Pending
	if slices.ContainsFunc(plan.writes, func(w resourceWrite) bool { return w.item.Change == Added || w.item.Change == Changed }) {
		if pending, err = s.pending(ctx, plan.Definitions.Revision); err != nil {
			return err
		}
		if err := s.bindRules(ctx, plan, pending); err != nil {
			return err
		}
	}
	s.conn.ReadClock(ctx)
	now := s.conn.Now().UTC().Truncate(time.Millisecond)
	for _, w := range plan.writes {
		if w.item.Change == Added || w.item.Change == Changed {
			w.next.Updated, w.next.By = now, actor.Name
		}
		if w.item.Change == Changed {
			w.next.Reach = w.edit().reach(now)
		}
		if w.item.Change != Added {
			continue
		}
		w.next.Created = now
		w.next.Start = pending.start(&w.next.Resource)
		if !w.next.Start.IsZero() {
			plan.Joined = append(plan.Joined, w.item.Ref())
		}
	}
	return nil
}

// alreadyStored reports whether another writer has made the same change, as nodes do that
// start together with the same files.
func (s *Service) alreadyStored(ctx context.Context, want *storedResource) bool {
	have, _, err := s.readResource(ctx, want.Kind, want.Name)
	return err == nil && have.Deleted == want.Deleted && (want.Deleted || bytes.Equal(have.Spec, want.Spec))
}

// sign stores the author that an audience's version history shows.
func (s *Service) sign(ctx context.Context, actor Actor, revision uint64) {
	if err := s.conn.Definitions().Sign(ctx, revision, actor.Name); err != nil {
		s.log.Warn("the revision is stored, but not its author", "revision", revision, "err", err)
	}
}

// keepTexts stores how the definitions are written, for editing them in the console. An unchanged one keeps its
// time and author.
func (s *Service) keepTexts(ctx context.Context, actor Actor, d *Documents, unchanged []bus.ManifestEntry) error {
	isUnchanged := make(map[membership.AudienceKey]bool, len(unchanged))
	for _, e := range unchanged {
		isUnchanged[e.Key] = true
	}
	written := slices.DeleteFunc(slices.Clone(d.Definitions), func(def *audience.Definition) bool { return d.texts[def] == "" })
	now := time.Now().UTC()
	storing, ctx := errgroup.WithContext(ctx)
	storing.SetLimit(textsAtOnce)
	for _, def := range written {
		storing.Go(func() error {
			next := bus.Written{Text: d.texts[def], By: actor.Name, At: now}
			if isUnchanged[def.Audience] {
				before, kept, err := s.conn.Definitions().Written(ctx, def)
				if err != nil || before.Text == next.Text {
					return err
				}
				if kept {
					next.By, next.At = before.By, before.At
				}
			}
			return s.conn.Definitions().Keep(ctx, def, next)
		})
	}
	return storing.Wait()
}

// SetForgetAnonymous stores a revision with another retention of anonymous visitors, unless
// it is the current one. With 0 they expire like other users.
func (s *Service) SetForgetAnonymous(ctx context.Context, actor Actor, retention audience.Millis) (bus.Change, error) {
	before, err := s.conn.Definitions().Manifest(ctx)
	if err != nil {
		return bus.Change{}, err
	}
	return s.SetVisitorRetentions(ctx, actor, retention, before.ForgetBlank)
}

// SetVisitorRetentions is [Service.SetForgetAnonymous] that also sets the retention of blank visitors.
func (s *Service) SetVisitorRetentions(ctx context.Context, actor Actor, anonymous, blank audience.Millis) (bus.Change, error) {
	definitions := s.conn.Definitions()
	before, err := definitions.Manifest(ctx)
	if err != nil {
		return bus.Change{}, err
	}
	var changes []string
	if anonymous != before.ForgetAnonymous {
		changes = append(changes, fmt.Sprintf("anonymous visitors: %v, before %v", anonymous, before.ForgetAnonymous))
	}
	if blank != before.ForgetBlank {
		changes = append(changes, fmt.Sprintf("blank visitors: %v, before %v", blank, before.ForgetBlank))
	}
	if len(changes) == 0 {
		return bus.Change{Revision: before.Revision}, nil
	}
	entry := &Entry{Action: "retention.edit", Detail: strings.Join(changes, "; ")}
	return s.revise(ctx, actor, entry, func(ctx context.Context) (bus.Change, error) {
		return definitions.SetVisitorRetentions(ctx, anonymous, blank)
	})
}

// revise records and signs the revision that store makes, if it makes one.
func (s *Service) revise(ctx context.Context, actor Actor, entry *Entry, store func(context.Context) (bus.Change, error)) (change bus.Change, err error) {
	ctx = context.WithoutCancel(ctx)
	err = s.Audited(ctx, actor, entry, func() error {
		if change, err = store(ctx); change.Empty() && err == nil {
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
