package control

import (
	"cmp"
	"context"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// FalsePremises returns the premises of findings that do not hold in the installation after a plan. It leaves out
// those that it cannot check, as for lack of permission, so that their findings are reported.
func (s *Service) FalsePremises(ctx context.Context, plan *Plan) (premises []audience.Premise) {
	declaresEntity := slices.ContainsFunc(plan.Changes(), func(item Item) bool { return item.Kind == KindEntity })
	if declaresEntity && s.lacksPublicKey(ctx) { // only the note on an entity has this premise
		premises = append(premises, audience.PublicKeyExists)
	}
	stored, err := s.unplanned(ctx, plan, func(*Resource) (audience.Place, bool) { return audience.Place{}, true })
	if err != nil {
		return premises
	}
	return append(premises, refutedBy(stored)...)
}

func (s *Service) lacksPublicKey(ctx context.Context) bool {
	keys, err := s.conn.WriteKeys().List(ctx)
	return err == nil && !slices.ContainsFunc(keys, func(key bus.WriteKey) bool { return key.Public })
}

func refutedBy(resources []*Document) (premises []audience.Premise) {
	for _, doc := range resources {
		premises = append(premises, doc.Spec.Refutes...)
	}
	return premises
}

// withoutRefuted removes the findings whose premise is false.
func withoutRefuted(found audience.Diagnostics, falsePremises []audience.Premise) audience.Diagnostics {
	return slices.DeleteFunc(found, func(d audience.Diagnostic) bool {
		return slices.ContainsFunc(falsePremises, d.Premise.Implies)
	})
}

// Applicable returns the findings about the documents that concern a change. It removes those whose premise is
// false, and the notes on definitions that the change leaves as they are.
func (d *Documents) Applicable(found audience.Diagnostics, changes []Item, falsePremises []audience.Premise) audience.Diagnostics {
	changed := make(map[membership.AudienceKey]bool, len(changes))
	for _, item := range changes {
		if key, ok := item.Ref().Key(); ok {
			changed[key] = true
		}
	}
	return slices.DeleteFunc(withoutRefuted(slices.Clone(found), falsePremises), func(w audience.Diagnostic) bool {
		if !w.Note {
			return false
		}
		def := d.definitionAt(w.Place)
		return def != nil && !changed[def.Audience]
	})
}

// definitionAt returns the definition that contains a place, or nil if it lies in a resource or in no document.
func (d *Documents) definitionAt(at audience.Place) (found *audience.Definition) {
	var start audience.Place
	contains := func(other audience.Place) bool {
		return other.File == at.File && comparePlaces(start, other) <= 0 && comparePlaces(other, at) <= 0
	}
	for _, def := range d.Definitions {
		if contains(def.Place) {
			found, start = def, def.Place
		}
	}
	if slices.ContainsFunc(d.Resources, func(doc *Document) bool { return contains(doc.Place) }) {
		return nil
	}
	return found
}

func comparePlaces(a, b audience.Place) int {
	return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
}
