package example

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/rules/audience"
)

type object = map[string]any

// source is the events that one value reads.
type source struct {
	call  string
	names []string // names or patterns; at least one
	paths []path
}

// path leads from an event's root to a value that is read.
type path struct {
	names   []string
	numeric bool
}

// formulaPath matches a path in a formula, and any call of a method on it.
var formulaPath = regexp.MustCompile(`\b((?:properties|context)(?:\.\??\w+)+)(\(?)`)

// newSource describes the events of a count, or of an aggregate. per may be nil.
func newSource(m *audience.Match, per *audience.Per, of *audience.Aggregate) source {
	s := source{call: audience.CallTypes()[m.Call], names: m.Names}
	if len(s.names) == 0 {
		s.names = []string{"*"}
	}
	if per != nil && per.Path != "" {
		s.add(per.Path, false)
	}
	if of == nil {
		return s
	}
	numeric := !slices.Contains([]audience.AggregateKind{audience.First, audience.Last, audience.Distinct}, of.Kind)
	if of.Property != "" {
		s.add(of.Property, numeric)
	}
	for _, found := range formulaPath.FindAllStringSubmatch(of.Formula, -1) {
		text := strings.ReplaceAll(found[1], "?", "")
		if found[2] != "" {
			text = text[:strings.LastIndex(text, ".")]
		}
		s.add(text, numeric)
	}
	return s
}

func (s *source) add(text string, numeric bool) {
	names := strings.Split(text, ".")
	if !slices.Contains([]string{"properties", "context", "traits"}, names[0]) {
		names = slices.Insert(names, 0, "properties")
	}
	s.paths = append(s.paths, path{names, numeric})
}

// history returns the user's traits, two events of each source, and the entry. A source's events have its first name,
// or its last.
func (p *Plan) history(recorded []journal.Named, lastName bool, now int64) []object {
	person := inventor{now: now, person: true}
	traits := person.object(recordedTraits(recorded), p.traits)
	for _, trait := range p.traits {
		person.complete(traits, path{names: strings.Split(trait, ".")})
	}
	for i, of := range p.rows {
		traits[rowsTraitName(i)] = inventRows(of, now)
	}
	events := []object{{"type": "identify", "traits": traits}}
	type kind struct{ call, name string }
	var kinds []kind
	read := map[kind][]path{}
	for _, s := range p.sources {
		k := kind{s.call, s.names[0]}
		if lastName {
			k.name = s.names[len(s.names)-1]
		}
		if _, known := read[k]; !known {
			kinds = append(kinds, k)
		}
		read[k] = append(read[k], s.paths...)
	}
	for _, k := range kinds {
		for _, variant := range []int{1, 0} {
			events = append(events, inventor{now: now, variant: variant}.event(k.call, k.name, find(recorded, k.call, k.name), read[k]))
		}
	}
	return append(events, object{"type": "track", "event": entryEvent})
}

// event invents an event with some paths. It is shaped like the recorded ones, or without those is about a product.
func (in inventor) event(call, name string, like *journal.Named, paths []path) object {
	name = strings.Replace(name, "*", "Example", 1)
	event := object{"properties": in.product()}
	if like != nil {
		name = like.Name
		event, _ = in.value("", recordedEvent(like)).(object)
	}
	for _, read := range paths {
		in.complete(event, read)
	}
	event["type"] = call
	event["event"] = name
	event["name"] = name
	event["groupId"] = user
	return event
}

// find returns the most frequent recorded events of a name or a pattern, or nil.
func find(recorded []journal.Named, call, name string) *journal.Named {
	prefix, pattern := audience.NamePrefix(name)
	for i := range recorded {
		n := &recorded[i]
		matchesPattern := pattern && strings.HasPrefix(n.Name, prefix)
		if n.Type == call && (n.Name == name || matchesPattern) {
			return n
		}
	}
	return nil
}

// recordedEvent returns the latest event's context, and a value of each property that any of the events had.
func recordedEvent(n *journal.Named) object {
	var last struct{ Context object }
	if n.Last != nil {
		_ = json.Unmarshal(n.Last.Body, &last) // without it, the context is guessed
	}
	return object{"properties": recordedFields(n, object{}), "context": last.Context}
}

func recordedTraits(recorded []journal.Named) object {
	traits := object{}
	for i := range recorded {
		if n := &recorded[i]; n.Type == "identify" || n.Type == "traits" {
			recordedFields(n, traits)
		}
	}
	return traits
}

// recordedFields adds the most frequent value of each property that is not there yet, and prefers a list with members.
func recordedFields(n *journal.Named, into object) object {
	for _, p := range n.Properties {
		for _, v := range p.Values {
			known, isList := into[p.Name].([]any)
			emptyList := isList && len(known) == 0
			missing := into[p.Name] == nil || emptyList
			var value any
			if missing && json.Unmarshal(v.Value, &value) == nil {
				into[p.Name] = value
			}
		}
	}
	return into
}

func firstName(path string) string {
	name, _, _ := strings.Cut(path, ".")
	return name
}
