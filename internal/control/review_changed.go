package control

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// FirstValueNotes returns a note for each changed condition that asks for a user's first value.
func FirstValueNotes(definitions []*audience.Definition) (found audience.Diagnostics) {
	wantsNone := func(o audience.Operator) bool {
		return (o.Op == audience.OpExists && o.Operand == false) || (o.Op == audience.OpBlank && o.Operand == true)
	}
	for _, d := range definitions {
		for _, c := range changesOfUsers(d) {
			if slices.ContainsFunc(c.From.Operators, wantsNone) {
				found = append(found, audience.Diagnostic{
					Place: c.Place, Note: true,
					Message: "a user's first identify is no change of " + c.Path + ", because an old customer's looks the same",
					Remedy:  "to welcome new users, write {trait: created_at, within_last: 1d}, or use their sign-up event",
				})
			}
		}
	}
	return found
}

// changesOfUsers returns the changed conditions of a definition of users that is not paused.
func changesOfUsers(d *audience.Definition) (all []*audience.Changed) {
	if d.Scope != "" || d.Status == audience.Paused {
		return nil
	}
	audience.Walk(d.When, func(c audience.Condition) {
		if changed, ok := c.(*audience.Changed); ok {
			all = append(all, changed)
		}
	})
	return all
}

const (
	// sourcesWindow is how long a message shows that its sender sets a trait.
	sourcesWindow = 24 * time.Hour
	// sourcesTimeout bounds the search for such messages, because a user is waiting.
	sourcesTimeout = 2 * time.Second
)

// TwoSourceWarnings reports the triggers on a change of a user's trait that both a sync and a server set. If the
// server sets pro, and an older export then adds the row with free, that looks like a downgrade.
// It checks the triggers that a plan's documents concern, or all stored ones if plan is nil.
func (s *Service) TwoSourceWarnings(ctx context.Context, plan *Plan) (found audience.Diagnostics, err error) {
	_, stored, err := s.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	if plan == nil {
		plan = &Plan{Documents: &Documents{Definitions: stored}}
	}
	definitions := slices.Concat(stored, plan.Documents.Definitions)
	if !slices.ContainsFunc(definitions, func(d *audience.Definition) bool { return changesOfUsers(d) != nil }) {
		return nil, nil
	}
	resources, err := s.documentsAfter(ctx, plan)
	if err != nil {
		return nil, err
	}
	sources := plan.Documents.triggeringChanges(resources, byKey(definitions))
	if len(sources) == 0 {
		return nil, nil
	}
	if err := s.findSyncs(ctx, sources, resources); err != nil {
		return nil, err
	}
	if err := s.findSenders(ctx, sources, stored); err != nil {
		return nil, err
	}
	for _, t := range sources {
		if t.server && (t.synced || t.imported) {
			found = append(found, t.warning())
		}
	}
	return found, nil
}

// traitSources says who sets the trait of a changed condition.
type traitSources struct {
	*audience.Changed
	server, synced bool
	imported       bool // by a first sync, or by a load that never runs again
}

func (t *traitSources) warning() audience.Diagnostic {
	other := "a sync"
	if !t.synced {
		other = "a first sync or an import"
	}
	return audience.Diagnostic{
		Place: t.Place, Lenient: true, Note: !t.synced,
		Message: fmt.Sprintf("both a server and %s set the trait %s, so a later sync's older value can fire this trigger", other, t.Path),
		Remedy:  "give the trait one source: let the server send it under another name, and read that name here",
	}
}

// reads reports whether the trait is a top-level one, or a part of it.
func (t *traitSources) reads(name string) bool {
	return t.Path == name || strings.HasPrefix(t.Path, name+".")
}

// triggeringChanges returns the changed conditions on which a trigger depends, if the documents have the condition,
// the trigger or a sync.
func (d *Documents) triggeringChanges(resources []*Document, definitions Definitions) (all []*traitSources) {
	hasSync := slices.ContainsFunc(d.Resources, func(doc *Document) bool { return doc.Spec.Supplies != nil })
	concerned := make(map[membership.AudienceKey]bool)
	var visit func(key membership.AudienceKey, given bool)
	visit = func(key membership.AudienceKey, given bool) {
		def := definitions[key]
		given = given || slices.Contains(d.Definitions, def)
		if was, seen := concerned[key]; def == nil || was || (seen && !given) {
			return
		}
		concerned[key] = given
		for _, other := range rules.Dependencies(def) {
			visit(other, given)
		}
	}
	for _, doc := range resources {
		if doc.Spec.Fit != nil {
			for _, trigger := range doc.Spec.Fit(definitions).Triggers {
				visit(trigger.Audience, hasSync || slices.Contains(d.Resources, doc))
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(concerned)) {
		if concerned[key] {
			for _, c := range changesOfUsers(definitions[key]) {
				all = append(all, &traitSources{Changed: c})
			}
		}
	}
	return all
}

// findSyncs notes the traits that stored syncs name, or have read in their last runs.
func (s *Service) findSyncs(ctx context.Context, sources []*traitSources, resources []*Document) error {
	var names []string
	for _, doc := range resources {
		if supply := doc.Spec.Supplies; supply != nil && supply.Scope == "" {
			names = append(names, supply.Traits...)
		}
	}
	for _, kind := range s.kinds {
		if kind.Supplied == nil {
			continue
		}
		byScope, err := kind.Supplied(ctx, s.conn)
		if err != nil {
			return err
		}
		names = append(names, byScope[""]...)
	}
	for _, t := range sources {
		t.synced = slices.ContainsFunc(names, t.reads)
	}
	return nil
}

// findSenders notes who has set the traits in the latest messages.
func (s *Service) findSenders(ctx context.Context, sources []*traitSources, stored []*audience.Definition) error {
	installation, err := s.conn.Installation(ctx)
	if err != nil {
		return err
	}
	var entities []audience.Versioned
	for _, d := range stored {
		if d.Entity != nil {
			entities = append(entities, audience.Versioned{Definition: d, Version: 1})
		}
	}
	decoder, err := rules.Compile(0, entities)
	if err != nil {
		return err
	}
	since := s.conn.Now().Add(-sourcesWindow).UnixNano()
	limited, cancel := context.WithTimeout(ctx, sourcesTimeout)
	defer cancel()
	err = s.conn.SampleLogs(limited, installation.Partitions, func(m *partition.Message) {
		if m.Time < since {
			return
		}
		sent := readSentTraits(decoder, m)
		for _, t := range sources {
			t.add(&sent)
		}
	})
	if limited.Err() != nil { // a part of the sample is evidence too
		return ctx.Err()
	}
	return err
}

// sentTraits are the traits that a trusted message gives a user, and the marks by which a sync's update is known.
type sentTraits struct {
	values       map[string]any
	isUpdate     bool
	imported     bool
	Initial      []string `json:"initial"`
	ChangedAfter int64    `json:"changedAfter"`
}

func readSentTraits(decoder *rules.RuleSet, m *partition.Message) (sent sentTraits) {
	if m.Kind == partition.EventMessage {
		ev, err := decoder.DecodeEvent(m.Payload, m.Encoding)
		if err == nil && ev.SetsTraits() && !ev.Public && decoder.ScopeOf(ev.Key) == "" {
			sent.values = ev.Traits
		}
	}
	if m.Kind == partition.TraitsMessage {
		u, err := rules.DecodeTraits(m.Payload, m.Encoding)
		if err == nil && !u.Public && decoder.ScopeOf(u.Key) == "" {
			sent = sentTraits{values: u.Traits, isUpdate: true, imported: u.Imported}
			_ = json.Unmarshal(m.Payload, &sent) // a sync sends JSON
		}
	}
	return sent
}

func (t *traitSources) add(sent *sentTraits) {
	for name, value := range sent.values {
		_, isList := value.([]any)
		_, isObject := value.(map[string]any)
		switch {
		case !t.reads(name):
		case sent.imported:
			t.imported = true
		case len(sent.Initial) > 0 || sent.ChangedAfter > 0:
			t.synced = true
		case sent.isUpdate && (isList || isObject): // a sync does not mark their changes either
		default:
			t.server = true
		}
	}
}
