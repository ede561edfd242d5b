package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Whether a trigger on current rows is safe depends on its audience, all that this refers to, the caps, the channel
// and the model's sync. A change of any of them can make it unsafe. So the checks judge the whole installation as it
// is after a plan, and refuse the faults that it did not have before.

// ModelLoad describes how a resource loads a model.
type ModelLoad struct {
	// Interval returns the longest scheduled time between two runs, or 0 if the resource runs only on request.
	Interval func() time.Duration
	// IsText is set if the document shows that its source has only text. It reports whether a column has no type.
	IsText func(column string) bool
}

// ModelSync is the stored sync that loads a model.
type ModelSync struct {
	Name    string
	StaleAt time.Time // zero if it runs only on request
}

// modelUse is some compiled definitions, with the resources that read their audiences and load their models.
type modelUse struct {
	set       *rules.RuleSet
	resources []*Document
}

// loader returns the resource that loads a model, or nil.
func (u *modelUse) loader(model string) *Document {
	for _, doc := range u.resources {
		if doc.Spec.Loads != nil && doc.loadedModel() == model {
			return doc
		}
	}
	return nil
}

// modelFault is a reason to refuse a change. It has no place yet.
type modelFault struct {
	audience.Diagnostic
	// about lists the documents that could be corrected, the most likely first.
	about []Ref
}

// faults returns the triggers and channels that a model's ordinary loads would make send wrong messages.
func (u *modelUse) faults() (found []modelFault) {
	judge, definitions := campaign.NewRowRules(u.set), definitionsOf(u.set)
	readsRows := func(key membership.AudienceKey) bool { return len(judge.Deciding(key)) > 0 }
	for _, doc := range u.resources {
		if excluded := judge.Deciding(doc.Spec.Excludes); len(excluded) > 0 {
			found = append(found, exclusionFault(doc, excluded[0].Model))
		}
		mayRead := len(doc.Spec.Audiences) == 0 || slices.ContainsFunc(doc.Spec.Audiences, readsRows)
		if doc.Spec.Fit == nil || !mayRead {
			continue
		}
		for _, trigger := range doc.Spec.Fit(definitions).Triggers {
			if d := definitions[trigger.Audience]; d.Status != audience.Shadow {
				found = append(found, u.triggerFaults(judge, doc, d)...)
			}
		}
	}
	return found
}

func definitionsOf(set *rules.RuleSet) Definitions {
	all := make(Definitions)
	for _, d := range slices.Concat(set.Definitions(), set.Attributes(), set.Declarations()) {
		all[d.Audience] = d.Definition
	}
	return all
}

func (all Definitions) hasModel() bool {
	for _, d := range all {
		if d.Model != nil {
			return true
		}
	}
	return false
}

// compile returns a rule set whose findings have the places of the definitions.
func (all Definitions) compile() (*rules.RuleSet, error) {
	versioned := make([]audience.Versioned, 0, len(all))
	for _, d := range all { // Compile sorts them
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	return rules.Compile(1, versioned)
}

func exclusionFault(channel *Document, model string) modelFault {
	key := channel.Spec.Excludes
	fault := modelFault{about: []Ref{channel.ref(), RefOf(key)}}
	fault.Message = fmt.Sprintf("channel %s excludes %s, which depends on the current rows of model %s: a truncated feed would end the exclusion",
		channel.Name, key, model)
	fault.Remedy = "exclude by a trait or a list, and give each campaign require: with an audience of the users whose row allows the message"
	return fault
}

// triggerFaults judges one audience of a trigger.
func (u *modelUse) triggerFaults(judge *campaign.RowRules, trigger *Document, d *audience.Definition) (found []modelFault) {
	about := []Ref{RefOf(d.Audience), trigger.ref()}
	subject := fmt.Sprintf("%s %s", trigger.Kind, trigger.Name)
	if model := judge.Repeats(d.Audience); model != "" {
		fault := modelFault{about: about}
		fault.Message = fmt.Sprintf("%s would send again whenever a row of model %s changes back, because nothing limits the entries into %s",
			subject, model, d.Audience)
		fault.Remedy = fmt.Sprintf("give audience %s max_entries: {count: 1, within: 30d, new_entries_only: true}, a cooldown or a cap", d.Audience)
		found = append(found, fault)
	}
	var reported []string
	for _, missing := range judge.MissingRows(d.Audience) {
		loader := u.loader(missing.Model)
		interval := intervalOf(loader)
		if missing.Hold > interval || slices.Contains(reported, missing.Model) {
			continue
		}
		reported = append(reported, missing.Model)
		fault := modelFault{about: about}
		fault.Message = fmt.Sprintf("%s would send to a user whose row of model %s has not arrived yet, because a missing row satisfies %s",
			subject, missing.Model, d.Audience)
		fault.Remedy = fmt.Sprintf("negate inside where, as in where: {plan: {neq: trial}}, which no missing row satisfies; or give audience %s ", d.Audience)
		if interval == 0 {
			fault.Remedy += "a hold_for that is longer than the time between two loads"
		} else {
			fault.about = append(slices.Clone(about), loader.ref())
			fault.Remedy += fmt.Sprintf("a hold_for longer than the %v between two runs of %s %s, such as hold_for: %v",
				interval, loader.Kind, loader.Name, 2*interval)
		}
		found = append(found, fault)
	}
	return found
}

// intervalOf returns the longest time between two runs of a loader. It is 0 without a loader or a schedule.
func intervalOf(loader *Document) audience.Millis {
	if loader == nil {
		return 0
	}
	return audience.Millis(loader.Spec.Loads.Interval().Milliseconds())
}

func (doc *Document) ref() Ref { return Ref{doc.Kind, doc.Name} }

// placeOf returns the place of the first of some objects that the documents define, or no place.
func (d *Documents) placeOf(refs ...Ref) audience.Place {
	for _, ref := range refs {
		if doc := d.resource(ref.Kind, ref.Name); doc != nil {
			return doc.Place
		}
		for _, def := range d.Definitions {
			if RefOf(def.Audience) == ref {
				return def.Place
			}
		}
	}
	return audience.Place{}
}

// refuse returns the error for some faults, or nil if there is none.
func (d *Documents) refuse(faults []modelFault) error {
	if len(faults) == 0 {
		return nil
	}
	found := make(audience.Diagnostics, len(faults))
	for i, fault := range faults {
		found[i] = fault.Diagnostic
		found[i].Place = d.placeOf(fault.about...)
	}
	return d.Sorted(found)
}

// checkModels is [Service.checkModels] for documents that are complete.
func (d *Documents) checkModels() error {
	all := byKey(d.Definitions)
	if len(d.Resources) == 0 || !all.hasModel() {
		return nil
	}
	set, err := all.compile()
	if err != nil {
		return d.Locate(err)
	}
	use := &modelUse{set: set, resources: d.Resources}
	return d.refuse(use.faults())
}

// checkModels refuses a plan that makes a trigger or a channel unsafe, or takes the sync from a model in use.
func (s *Service) checkModels(ctx context.Context, plan *Plan) error {
	after, err := s.modelUseAfter(ctx, plan)
	if err != nil {
		return err
	}
	if err := after.checkLoaders(plan); err != nil {
		return err
	}
	faults := after.faults()
	if len(faults) == 0 {
		return nil
	}
	// Two concurrent changes can leave a fault together. It must not block every later change, such as a pause.
	before, err := s.modelUseAfter(ctx, plan.empty())
	if err != nil {
		return err
	}
	for _, old := range before.faults() {
		faults = slices.DeleteFunc(faults, func(f modelFault) bool { return f.Message == old.Message })
	}
	if plan.Documents != nil {
		return plan.Documents.refuse(faults)
	}
	if len(faults) > 0 {
		return Refusef(CodeInUse, "%s; before this deletion, %s", faults[0].Message, faults[0].Remedy)
	}
	return nil
}

// empty returns a plan that changes nothing in the revision on which p was made.
func (p *Plan) empty() *Plan {
	unchanged := new(Plan)
	unchanged.Definitions.Revision = p.Definitions.Revision
	return unchanged
}

// rulesAfter returns the rule set as it is once a plan is stored. It reads no rows.
func (s *Service) rulesAfter(ctx context.Context, plan *Plan) (*rules.RuleSet, error) {
	set, err := s.conn.Definitions().Planned(ctx, &plan.Definitions)
	if err == nil && set == nil {
		_, set, err = s.conn.Definitions().RuleSet(ctx, plan.Definitions.Revision)
	}
	return set, err
}

// modelUseAfter returns the definitions and resources as they are once a plan is stored.
func (s *Service) modelUseAfter(ctx context.Context, plan *Plan) (*modelUse, error) {
	set, err := s.rulesAfter(ctx, plan)
	if err != nil {
		return nil, err
	}
	resources, err := s.documentsAfter(ctx, plan)
	return &modelUse{set: set, resources: resources}, err
}

// documentsAfter returns the valid resources that exist once a plan is stored.
func (s *Service) documentsAfter(ctx context.Context, plan *Plan) ([]*Document, error) {
	all, err := s.unplanned(ctx, plan, func(*Resource) (audience.Place, bool) { return audience.Place{}, true })
	if plan.Documents != nil {
		all = append(all, plan.Documents.Resources...)
	}
	return all, err
}

// checkLoaders refuses a plan that deletes the sync of a model in use, or gives it another model, without a successor.
func (u *modelUse) checkLoaders(plan *Plan) error {
	for _, w := range plan.writes {
		model := modelAmong(w.before.Needs)
		if model == "" || u.loader(model) != nil {
			continue
		}
		if reader := u.reader(model); reader != "" {
			return Refusef(CodeInUse, "%s %s loads model %s, which %s reads, so its rows would never change again: "+
				"remove those references first; to change the source, edit the sync", w.item.Kind, w.item.Name, model, reader)
		}
	}
	return nil
}

// reader returns an audience or attribute that reads a model, or "".
func (u *modelUse) reader(model string) membership.AudienceKey {
	for _, d := range slices.Concat(u.set.Definitions(), u.set.Attributes()) {
		if slices.Contains(modelsRead(u.set, d.Audience), model) {
			return d.Audience
		}
	}
	return ""
}

// modelsRead returns the models that some definitions read, also through others. A name may repeat.
func modelsRead(set *rules.RuleSet, keys ...membership.AudienceKey) (names []string) {
	for _, key := range keys {
		for _, read := range set.ModelReads(key) {
			names = append(names, read.Model)
		}
	}
	return names
}
