package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// KindChannel is the kind of resource through which others can send; see [Spec.Channel].
const KindChannel = "channel"

// checkChannels refuses a plan after which a resource would lack its channel, or not suit it.
func (s *Service) checkChannels(ctx context.Context, d *Documents, plan *Plan) error {
	channels := map[string][]byte{}
	for i := range plan.channels {
		channels[plan.channels[i].Name] = plan.channels[i].Spec
	}
	changed := map[string]bool{}
	for _, w := range plan.writes {
		if w.item.Kind == KindChannel {
			channels[w.item.Name], changed[w.item.Name] = w.next.Spec, true
		}
	}
	for _, doc := range d.Resources {
		if doc.Spec.Channel == "" {
			continue
		}
		if err := doc.Spec.Suits(channels[doc.Spec.Channel]); err != nil {
			return d.Sorted(audience.Diagnostics{{Place: doc.Place, Message: fmt.Sprintf("%s %s: %v", doc.Kind, doc.Name, err)}})
		}
	}
	if len(changed) == 0 {
		return nil
	}
	others, err := s.unplanned(ctx, plan, func(r *Resource) (audience.Place, bool) { return audience.Place{}, changed[r.Channel] })
	for _, doc := range others {
		if err := doc.Spec.Suits(channels[doc.Spec.Channel]); err != nil {
			return Refusef(CodeInUse, "%s %s uses channel %s: change or delete it first, or it would fail with: %v", doc.Kind, doc.Name, doc.Spec.Channel, err)
		}
	}
	return err
}

// Restricted reports whether ctx is that of an HTTP caller who is no administrator.
func Restricted(ctx context.Context) bool {
	caller, overHTTP := auth.PrincipalFrom(ctx)
	return overHTTP && !caller.Scope.Includes(auth.Admin)
}

// Authorize refuses a plan that a [Restricted] caller may not store. [Service.Apply] calls it, except in a dry run.
func (s *Service) Authorize(ctx context.Context, plan *Plan) error {
	if !Restricted(ctx) {
		return nil
	}
	guarded, err := s.guarded(ctx, plan)
	if err != nil {
		return err
	}
	if len(guarded) > 0 && len(plan.TakenPrefixes) > 0 {
		return Refusef(CodeForbidden, "%s. That could end their exclusion from a channel, so it requires the scope %s", plan.TakenPrefixes[0], auth.Admin)
	}
	for _, item := range plan.Changes() {
		if item.Kind == audience.KindConsent || slices.ContainsFunc(plan.writes, func(w resourceWrite) bool { return w.item == item && w.admin }) {
			return Refusef(CodeForbidden, "changing a %s requires the scope %s, and %s would be %s", item.Kind, auth.Admin, item.Ref(), item.Change)
		}
		if key, isDefinition := item.Ref().Key(); isDefinition && guarded[key] != "" {
			return Refusef(CodeForbidden, "%s %s decides whom channel %s may reach, so only an administrator can change it", item.Kind, item.Name, guarded[key])
		}
	}
	return nil
}

// guarded returns the definitions on which a channel depends, before or after a plan, each with such a channel's name.
func (s *Service) guarded(ctx context.Context, plan *Plan) (map[membership.AudienceKey]string, error) {
	found := map[membership.AudienceKey]string{}
	if len(plan.channels) == 0 {
		return found, nil
	}
	_, all, err := s.conn.Definitions().Revision(ctx, plan.Definitions.Revision)
	if plan.Documents != nil {
		all = slices.Concat(all, plan.Documents.Definitions)
	}
	for i := range plan.channels {
		for _, key := range withInfluences(all, plan.channels[i].Needs...) {
			found[key] = plan.channels[i].Name
		}
	}
	if err == nil && slices.ContainsFunc(plan.Changes(), func(item Item) bool { return item.Kind == KindModel }) {
		err = s.guardModels(ctx, plan, found)
	}
	return found, err
}

// guardModels adds the models that a channel's definitions read, before or after a plan that changes a model. A new id
// path changes what every path through it means, also in an exclusion.
func (s *Service) guardModels(ctx context.Context, plan *Plan, guarded map[membership.AudienceKey]string) error {
	for _, p := range []*Plan{plan.empty(), plan} {
		set, err := s.rulesAfter(ctx, p)
		if err != nil {
			return err
		}
		for i := range plan.channels {
			for _, name := range modelsRead(set, plan.channels[i].Needs...) {
				guarded[audience.ModelKey(name)] = plan.channels[i].Name
			}
		}
	}
	return nil
}

// withInfluences returns some definitions, and all that affect them: those that they read, their caps, and the lists
// whose traits they read.
func withInfluences(all []*audience.Definition, keys ...membership.AudienceKey) (found []membership.AudienceKey) {
	keys = slices.Clone(keys)
	for ; len(keys) > 0; keys = keys[1:] {
		if slices.Contains(found, keys[0]) {
			continue
		}
		found = append(found, keys[0])
		for _, d := range all {
			if d.Audience != keys[0] && d.Cap.Index(keys[0]) < 0 {
				continue
			}
			keys = append(append(keys, d.Audience), rules.Dependencies(d)...)
			audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
				for _, read := range audience.TraitsRead(c) {
					if list, isList := strings.CutPrefix(read.Path, listdef.Trait("")); isList {
						keys = append(keys, membership.AudienceKey(list))
					}
				}
			})
		}
	}
	return found
}

// Exclusion says how the channels' exclusions depend on a list.
type Exclusion struct {
	Direct bool // a channel excludes the list
	Read   bool // a channel excludes an audience that reads the list, and may negate it
}

// ExclusionOf returns how the stored channels depend on a list, under some definitions.
func (s *Service) ExclusionOf(ctx context.Context, all []*audience.Definition, list membership.AudienceKey) (Exclusion, error) {
	channels, err := s.Resources(ctx, KindChannel)
	var needs []membership.AudienceKey
	for i := range channels {
		needs = append(needs, channels[i].Needs...)
	}
	readsList := func(key membership.AudienceKey) bool {
		return key != list && slices.Contains(withInfluences(all, key), list)
	}
	return Exclusion{Direct: slices.Contains(needs, list), Read: slices.ContainsFunc(needs, readsList)}, err
}
