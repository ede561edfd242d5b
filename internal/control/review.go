package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Definitions are audiences and attributes by key.
type Definitions map[membership.AudienceKey]*audience.Definition

// Fit is how a resource agrees with the definitions that it reads.
type Fit struct {
	// Errors refuse a change. Like Warnings they have no place; the service gives them one.
	Errors, Warnings audience.Diagnostics
	Addresses        []Address
	Triggers         []Trigger
	// IfComplete are further warnings, which hold only if no definition was missing.
	IfComplete audience.Diagnostics
}

// Trigger is a destination that sends an audience's new entries, and so skips those that an edit causes.
type Trigger struct {
	Destination string                 `json:"destination"`
	Audience    membership.AudienceKey `json:"audience"`
}

// Address is a carried field from which a destination takes the recipient's address.
type Address struct {
	Destination string                 `json:"destination"`
	Field       string                 `json:"field" doc:"The destination's field, such as map.profile.email."`
	Audience    membership.AudienceKey `json:"audience"`
	Carried     string                 `json:"carried" doc:"The name of the carried field."`
	Required    bool                   `json:"required" doc:"An entry without an address is skipped."`
	Untrusted   bool                   `json:"untrusted" doc:"It reads events or context of any key, which trusted_only would prevent."`
}

// Review is the fit of the resources that a change concerns.
type Review struct {
	Fit
	Timing
	// Definitions are those after the change. They are nil if there was nothing to compare.
	Definitions Definitions
}

// Review compares resources, and references to holdouts and entities, with the definitions that would follow
// a plan, whichever side its documents change. It notes the definitions that keep anonymous visitors, and leaves
// out the warnings that [Documents.Warnings] has. The result is incomplete, not nil, after an error.
func (s *Service) Review(ctx context.Context, plan *Plan) (*Review, error) {
	d := plan.Documents
	notes, err := s.visitorNotes(ctx, plan)
	if err != nil {
		s.log.Warn("the retention of anonymous visitors was not reviewed", "err", err)
	}
	lost, err := s.lostEntriesWarnings(ctx, plan)
	if err != nil {
		s.log.Warn("renamed and recreated audiences were not reviewed", "err", err)
	}
	copies, err := s.copiedCarryWarnings(ctx, plan)
	if err != nil {
		s.log.Warn("the campaigns' carried fields were not reviewed", "err", err)
	}
	notes = slices.Concat(notes, lost, copies, s.editFindings(plan), ResubscribeWarnings(d.Definitions...))
	notes = append(notes, FirstValueNotes(d.changedBy(plan))...)
	timing, mistimed, timingErr := s.reviewTiming(ctx, plan)
	notes = append(notes, mistimed...)
	docs, definitions, err := s.readers(ctx, d, plan)
	review := &Review{Fit: Fit{Warnings: d.Sorted(append(s.recreationWarnings(d, plan), notes...))}, Timing: timing, Definitions: definitions}
	if definitions == nil {
		return review, cmp.Or(err, timingErr)
	}
	review.Warnings = slices.Concat(review.Warnings, holdoutWarnings(d.Definitions, review.Definitions), scopeWarnings(d.Definitions, review.Definitions))
	review.Warnings = append(review.Warnings, entityPathWarnings(d.Definitions, review.Definitions)...)
	ofModels, err := s.modelWarnings(ctx, plan, definitions)
	if err != nil {
		s.log.Warn("the use of models was not reviewed", "err", err)
	}
	review.Warnings = append(review.Warnings, ofModels...)
	said := map[string]bool{}
	for _, w := range d.fitWarnings() {
		said[w.Message] = true
	}
	for _, doc := range docs {
		fit := doc.fit(review.Definitions)
		review.Warnings = append(review.Warnings, slices.DeleteFunc(fit.Warnings, func(w audience.Diagnostic) bool { return said[w.Message] })...)
		review.Addresses = append(review.Addresses, fit.Addresses...)
		review.Triggers = append(review.Triggers, fit.Triggers...)
	}
	review.Warnings = d.Sorted(review.Warnings)
	return review, timingErr
}

// readers returns the resources whose fit a plan may change, and the definitions after it. Those are nil
// after an error, and if there is nothing to compare.
func (s *Service) readers(ctx context.Context, d *Documents, plan *Plan) ([]*Document, Definitions, error) {
	docs, err := s.storedReaders(ctx, d, plan)
	docs = slices.DeleteFunc(append(docs, d.Resources...), func(doc *Document) bool { return doc.Spec.Fit == nil })
	if err != nil || len(d.Resources)+len(d.Definitions) == 0 {
		return nil, nil, err
	}
	_, definitions, err := s.definitionsAround(ctx, plan)
	return docs, definitions, err
}

// Recreated returns the added resources that have a [Kind.RecreationRisk] and replace a deleted one: they
// reuse its name, or the plan removes one of their kind, as in a rename.
func (s *Service) Recreated(plan *Plan) []Item {
	return slices.DeleteFunc(slices.Clone(plan.Resources), func(item Item) bool {
		kind, err := s.kinds.Find(item.Kind)
		if err != nil || kind.RecreationRisk == "" || item.Change != Added {
			return true
		}
		if plan.loadsModel(item) { // the model has the state of its sync
			return true
		}
		replaces := func(other Item) bool {
			return other.Kind == item.Kind && other.Change == Removed && !plan.loadsModel(other)
		}
		return item.Version == 1 && !slices.ContainsFunc(plan.Resources, replaces)
	})
}

func (s *Service) recreationWarnings(d *Documents, plan *Plan) (found audience.Diagnostics) {
	recreated := s.Recreated(plan)
	for _, doc := range d.Resources {
		kind, err := s.kinds.Find(doc.Kind)
		if err == nil && slices.ContainsFunc(recreated, func(item Item) bool { return item.Ref() == Ref{doc.Kind, doc.Name} }) {
			message := fmt.Sprintf("%s %s lacks the state of the deleted %[1]s: %[3]s", doc.Kind, doc.Name, kind.RecreationRisk)
			found = append(found, audience.Diagnostic{Place: doc.Place, Message: message})
		}
	}
	return found
}

// Reloaded returns the resources that a plan makes reload all their data.
func (s *Service) Reloaded(plan *Plan) (items []Item) {
	for _, w := range plan.writes {
		kind, err := s.kinds.Find(w.item.Kind)
		if err != nil || w.item.Change != Changed || w.next.Reloaded != w.next.Version {
			continue
		}
		if _, whole := kind.ReloadEffect(w.before.Spec, w.next.Spec); whole {
			items = append(items, w.item)
		}
	}
	return items
}

// editFindings reports the edits that make a resource reload its data, and those that have no effect.
func (s *Service) editFindings(plan *Plan) (found audience.Diagnostics) {
	for _, w := range plan.writes {
		kind, err := s.kinds.Find(w.item.Kind)
		if err != nil || w.item.Change != Changed {
			continue
		}
		doc := plan.Documents.resource(w.item.Kind, w.item.Name)
		if w.next.Reloaded == w.next.Version {
			effect, whole := kind.ReloadEffect(w.before.Spec, w.next.Spec)
			message := fmt.Sprintf("%s %s: %s", doc.Kind, doc.Name, effect)
			found = append(found, audience.Diagnostic{Place: doc.Place, Message: message, Note: !whole, Lenient: whole})
		}
		if kind.EditWarning == nil {
			continue
		}
		if warning := kind.EditWarning(w.edit()); warning != "" {
			message := fmt.Sprintf("%s %s: %s", doc.Kind, doc.Name, warning)
			found = append(found, audience.Diagnostic{Place: doc.Place, Message: message})
		}
	}
	return found
}

// logRecreations puts the warnings in the log of a node that has applied its start-up documents, which nobody reviews.
func (s *Service) logRecreations(actor Actor, r *Request, plan *Plan) {
	if actor.Via != ViaServe || r.Documents == nil {
		return
	}
	for _, w := range s.recreationWarnings(r.Documents, plan) {
		s.log.Warn("the start-up definitions replace a deleted resource", "detail", w.Message)
	}
}

// holdoutWarnings judges the references between the given definitions and the others of all.
func holdoutWarnings(given []*audience.Definition, all Definitions) (found audience.Diagnostics) {
	others := maps.Clone(all)
	maps.DeleteFunc(others, func(_ membership.AudienceKey, d *audience.Definition) bool { return d.IsDeclaration() })
	for _, d := range given {
		delete(others, d.Audience)
	}
	for _, d := range given {
		if d.IsDeclaration() {
			continue
		}
		found = append(found, audience.JudgeHoldouts(d, others)...)
		if d.Holdout == nil {
			continue
		}
		only := Definitions{d.Audience: d}
		for _, key := range slices.Sorted(maps.Keys(others)) {
			for _, w := range audience.JudgeHoldouts(others[key], only) {
				w.Place, w.Message = d.Place, "in audience "+string(key)+": "+w.Message
				found = append(found, w)
			}
		}
	}
	return found
}

// storedReaders returns the stored resources that a plan leaves as they are, but whose
// definitions it may change. Each has the place of such a definition.
func (s *Service) storedReaders(ctx context.Context, d *Documents, plan *Plan) (docs []*Document, err error) {
	changed := d.changedBy(plan)
	if len(changed) == 0 {
		return nil, nil
	}
	_, stored, err := s.conn.Definitions().Revision(ctx, plan.Definitions.Revision)
	if err != nil {
		return nil, err
	}
	all := byKey(stored)
	return s.unplanned(ctx, plan, func(r *Resource) (audience.Place, bool) {
		reads := slices.Concat(r.Audiences, r.Needs)
		if own := all[r.audience()]; own != nil {
			reads = append(reads, own.Followed())
		}
		at := slices.IndexFunc(changed, func(def *audience.Definition) bool {
			return len(r.Audiences) == 0 || slices.Contains(reads, def.Audience)
		})
		if at < 0 {
			at = slices.IndexFunc(changed, func(def *audience.Definition) bool {
				return def.Attribute() != "" || def.Cap != nil || def.Consent() != ""
			})
		}
		return changed[max(at, 0)].Place, at >= 0
	})
}

// changedBy returns the definitions that a plan adds or changes.
func (d *Documents) changedBy(plan *Plan) []*audience.Definition {
	return slices.DeleteFunc(slices.Clone(d.Definitions), func(def *audience.Definition) bool {
		return versionIn(plan.Definitions.Unchanged, def.Audience) > 0
	})
}

// unplanned returns the stored resources that a plan does not name, and to which choose gives a place.
func (s *Service) unplanned(ctx context.Context, plan *Plan, choose func(*Resource) (audience.Place, bool)) (docs []*Document, err error) {
	for _, kind := range s.kinds {
		stored, err := s.Resources(ctx, kind.Name)
		if err != nil {
			return nil, err
		}
		for _, r := range stored {
			place, chosen := choose(&r)
			if !chosen || slices.ContainsFunc(plan.Resources, func(item Item) bool { return item.Ref() == Ref{kind.Name, r.Name} }) {
				continue
			}
			if spec, err := kind.Parse(r.Name, r.Spec); err == nil { // the status of an invalid one says so
				docs = append(docs, &Document{Kind: kind.Name, Name: r.Name, Place: place, Spec: spec})
			}
		}
	}
	return docs, nil
}

// fitWarnings compares the resources with their audiences, where the documents define both.
func (d *Documents) fitWarnings() (found audience.Diagnostics) {
	definitions := byKey(d.Definitions)
	for _, doc := range d.Resources {
		if doc.Spec.Fit != nil && len(doc.Spec.Audiences) > 0 {
			fit := doc.fit(definitions)
			found = append(found, fit.Warnings[:len(fit.Warnings)-len(fit.IfComplete)]...)
		}
	}
	return found
}

// fit gives the findings the document's place, and appends IfComplete to the warnings.
func (doc *Document) fit(definitions Definitions) Fit {
	fit := doc.Spec.Fit(definitions)
	for _, found := range []audience.Diagnostics{fit.Errors, fit.Warnings, fit.IfComplete} {
		for i := range found {
			found[i].Place = doc.Place
		}
	}
	fit.Warnings = append(fit.Warnings, fit.IfComplete...)
	return fit
}

// byKey lets later definitions replace earlier ones.
func byKey(definitions []*audience.Definition) Definitions {
	all := make(Definitions, len(definitions))
	for _, def := range definitions {
		all[def.Audience] = def
	}
	return all
}

// ReviewHistory returns the conditions with incomplete history that a plan adds or changes, and those whose
// history it discards. Call it from [Request.Confirm], before the plan is stored.
func (s *Service) ReviewHistory(ctx context.Context, plan *Plan) (history.Review, error) {
	var keys []membership.AudienceKey
	for _, e := range slices.Concat(plan.Definitions.Added, plan.Definitions.Changed) {
		keys = append(keys, e.Key)
	}
	if len(keys)+len(plan.Definitions.Removed) == 0 || plan.Definitions.Cancels() { // after a cancellation, the active conditions keep their history
		return history.Review{}, nil
	}
	set, err := s.conn.Definitions().Planned(ctx, &plan.Definitions)
	if err != nil || set == nil {
		return history.Review{}, err
	}
	h, err := history.Load(ctx, s.conn)
	if err != nil {
		return history.Review{}, err
	}
	if err := h.Save(ctx, s.conn); err != nil {
		s.log.Warn("the history record was not updated", "err", err)
	}
	return h.Review(ctx, s.conn, set, keys...)
}
