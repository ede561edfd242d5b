package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

// Difference lists the changed fields of one definition or resource.
type Difference struct {
	Kind   string  `json:"kind"`
	Name   string  `json:"name"`
	Fields []Field `json:"fields"`
}

// Field is a value that differs between two canonical forms.
type Field struct {
	Path   string `json:"path" example:"when.all[0].count.gte"`
	Before string `json:"before,omitempty" doc:"As JSON. Absent if the field is added."`
	After  string `json:"after,omitempty" doc:"As JSON. Absent if the field is removed."`
}

// compare sets the parts of a plan that need the stored documents.
func (d *Direct) compare(ctx context.Context, r *Request, definitions []*audience.Definition, plan *Plan) error {
	changes := plan.Changes()
	if !r.Fields {
		changes = slices.DeleteFunc(changes, func(item control.Item) bool {
			return item.Kind != control.KindAudience || item.Change != control.Changed
		})
	}
	if len(changes) == 0 {
		return nil
	}
	_, stored, err := d.conn.Definitions().Revision(ctx, plan.Revision)
	if err != nil {
		return err
	}
	before, after := byRef(stored), byRef(definitions)
	for _, item := range changes {
		ref := item.Ref()
		old, next := before[ref], after[ref]
		if old != nil && next != nil && old.Status == audience.Paused && next.Status == audience.Active {
			plan.Reactivates = append(plan.Reactivates, next.Audience)
		}
		if !r.Fields {
			continue
		}
		from, to := canonical(old), canonical(next)
		_, isDefinition := ref.Key()
		if !isDefinition {
			if from, to, err = d.specs(ctx, r.Documents, item); err != nil {
				return err
			}
		}
		fields := slices.DeleteFunc(diffValues("", from, to), func(f Field) bool { return f.Path == item.Kind }) // that field is the name
		for i := 0; isDefinition && i < len(fields); i++ {
			f := &fields[i]
			f.Before, f.After = naturalUnits(f.Path, f.Before), naturalUnits(f.Path, f.After)
		}
		plan.Differences = append(plan.Differences, Difference{item.Kind, item.Name, fields})
	}
	return nil
}

// durationField matches a duration in a canonical definition, which has milliseconds.
var durationField = regexp.MustCompile(`"(?:at|within|for|lasts|hold_for|linger|cooldown|replay|within_last|within_next|more_than_ago)":"(\d+)ms"`)

// naturalUnits writes the durations in a field's value as [audience.Definition.YAML] does.
func naturalUnits(path, value string) string {
	name := `"` + path[strings.LastIndex(path, ".")+1:] + `":`
	return durationField.ReplaceAllStringFunc(name+value, func(field string) string {
		digits := durationField.FindStringSubmatch(field)[1]
		ms, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return field
		}
		return strings.Replace(field, digits+"ms", audience.Millis(ms).String(), 1)
	})[len(name):]
}

func byRef(definitions []*audience.Definition) map[control.Ref]*audience.Definition {
	all := make(map[control.Ref]*audience.Definition, len(definitions))
	for _, def := range definitions {
		all[control.RefOf(def.Audience)] = def
	}
	return all
}

func canonical(def *audience.Definition) []byte {
	if def == nil {
		return []byte("{}")
	}
	return def.Canonical()
}

// specs returns a resource's canonical form before and after a change.
func (d *Direct) specs(ctx context.Context, documents *control.Documents, item control.Item) (before, after []byte, err error) {
	before, after = canonical(nil), canonical(nil)
	for _, doc := range documents.Resources {
		if doc.Kind == item.Kind && doc.Name == item.Name {
			after = doc.Spec.JSON
		}
	}
	if item.Change == control.Added {
		return before, after, nil
	}
	stored, err := d.svc.Resource(ctx, item.Kind, item.Name)
	if err != nil {
		return nil, nil, err
	}
	return stored.Spec, after, nil
}

// diffValues returns the innermost values in which two JSON texts differ. An empty text is an absent value.
// Values are compared as text, so that long integers keep their digits.
func diffValues(path string, before, after json.RawMessage) (fields []Field) {
	if bytes.Equal(before, after) {
		return nil
	}
	if old, next, ok := decodeBoth[map[string]json.RawMessage](before, after, '{'); ok {
		names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(next))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			fields = append(fields, diffValues(fieldPath(path, name), old[name], next[name])...)
		}
		return fields
	}
	if old, next, ok := decodeBoth[[]json.RawMessage](before, after, '['); ok {
		return diffLists(path, old, next)
	}
	return []Field{{path, readable(before), readable(after)}}
}

func decodeBoth[T any](before, after []byte, opening byte) (old, next T, ok bool) {
	ok = len(before) > 0 && len(after) > 0 && before[0] == opening && after[0] == opening &&
		json.Unmarshal(before, &old) == nil && json.Unmarshal(after, &next) == nil
	return old, next, ok
}

// diffLists skips the items that both lists have in the same order, so that an insertion does not show as a
// change of every later item. A removed item has its old index, and any other its new one.
func diffLists(path string, old, next []json.RawMessage) (fields []Field) {
	inOld, inNext := countItems(old), countItems(next) // of the items not yet passed
	for i, j := 0, 0; i < len(old) || j < len(next); {
		var before, after json.RawMessage
		if i < len(old) {
			before = old[i]
		}
		if j < len(next) {
			after = next[j]
		}
		kept, known := inNext[string(before)] > 0, inOld[string(after)] > 0
		switch {
		case kept && !known:
			before = nil
		case known && !kept:
			after = nil
		}
		index := j
		if after == nil {
			index = i
		}
		fields = append(fields, diffValues(fmt.Sprintf("%s[%d]", path, index), before, after)...)
		if before != nil {
			inOld[string(before)]--
			i++
		}
		if after != nil {
			inNext[string(after)]--
			j++
		}
	}
	return fields
}

func countItems(items []json.RawMessage) map[string]int {
	counts := make(map[string]int, len(items))
	for _, item := range items {
		counts[string(item)]++
	}
	return counts
}

var plainName = regexp.MustCompile(`^[\w-]+$`)

func fieldPath(path, name string) string {
	switch {
	case !plainName.MatchString(name):
		return path + "[" + strconv.Quote(name) + "]"
	case path == "":
		return name
	default:
		return path + "." + name
	}
}

// readable undoes the escapes for HTML that stored resources have, such as \u0026 in a URL.
func readable(value json.RawMessage) string {
	text := jsontext.Value(value).Clone()
	_ = text.Format(jsontext.ReorderRawObjects(true), jsontext.EscapeForJS(true)) // an absent value stays empty
	return string(text)
}
