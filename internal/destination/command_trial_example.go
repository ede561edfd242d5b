package destination

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/example"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// quietMessagesMax is the most messages in an hour for which examples look further back for a rare event.
const quietMessagesMax = 2000

// invention is an invented entry.
type invention struct {
	entry      *usher.Transition
	attributes usher.Values
	examples   *example.Values
}

// invent returns an entry with the values that the options give, and examples for the rest.
func (s *Service) invent(ctx context.Context, encoder *outbound.Encoder, key usher.AudienceKey, o *TestOptions) (*invention, error) {
	given := map[string]json.RawMessage{}
	if len(o.Data) > 0 && (json.Unmarshal(o.Data, &given) != nil || given == nil) {
		return nil, control.Refusef(control.CodeInvalid, `data must be a JSON object, such as {"total": 12.5}`)
	}
	manifest, all, err := s.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.Concat(all, o.Drafts)
	byKey := map[usher.AudienceKey]*audience.Definition{}
	for _, d := range all {
		byKey[d.Audience] = d // a draft replaces the stored one
	}
	var carry []audience.Carried
	var entity *audience.Entity
	if d := byKey[key]; d != nil {
		carry = d.Carry
		if declared := byKey[audience.EntityKey(d.Scope)]; declared != nil {
			entity = declared.Entity
		}
	}
	plan := example.NewPlan(carry, attributesRead(encoder, all), all)
	plan.Level = manifest.Level()
	out := &invention{entry: new(usher.Transition), examples: s.examples(ctx, encoder, plan)}
	if out.attributes, err = withExamples(o.Attributes, out.examples.Attributes); err != nil {
		return nil, err
	}
	data := maps.Clone(out.examples.Data)
	maps.Copy(data, given)
	maps.DeleteFunc(data, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return out, json.Unmarshal(inventedEntry(key, entity, data), out.entry)
}

func inventedEntry(key usher.AudienceKey, entity *audience.Entity, data map[string]json.RawMessage) []byte {
	now := time.Now().UnixMilli()
	fields := map[string]any{
		"type": usher.Entered, "audience": key, "version": 1, "key": sampleUser, "userId": sampleUser, "n": 1,
		"position": membership.Position{At: now}.String(), "at": membership.FormatTime(now), "cause": "test",
		"expiresAt": nil, "because": []any{},
	}
	if entity != nil {
		fields["key"], fields["scope"] = membership.EntityKey(entity.Name, sampleUser), entity.Name
	}
	if entity != nil && !entity.Owned {
		delete(fields, "userId")
	}
	if len(data) > 0 {
		fields["data"] = data
	}
	wire, _ := json.Marshal(fields) // data is valid JSON
	return wire
}

// withExamples adds the attributes that are not given, and removes those that are given as null.
func withExamples(given usher.Values, examples map[string]json.RawMessage) (usher.Values, error) {
	all := usher.Values{}
	for name, text := range examples {
		var value any
		if err := json.Unmarshal(text, &value); err != nil {
			return nil, err
		}
		all[name] = value
	}
	maps.Copy(all, given)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	return all, nil
}

// examples invents the carried values, and the attributes that formulas read. It invents no address: the tester
// says where a message goes.
func (s *Service) examples(ctx context.Context, encoder *outbound.Encoder, plan *example.Plan) *example.Values {
	values := plan.Invent(s.recorded(ctx, plan), time.Now().UnixMilli())
	for _, address := range encoder.Addresses() {
		for _, read := range address.Reads {
			delete(values.Data, read.Name)
		}
		for _, read := range address.Attributes {
			delete(values.Attributes, read.Name)
		}
	}
	return &values
}

// attributesRead returns the attributes that formulas name, or all of a user's if one reads user as a whole.
func attributesRead(encoder *outbound.Encoder, all []*audience.Definition) (names []string) {
	whole := false
	for _, formula := range encoder.Formulas() {
		whole = whole || (formula.ReadsAttributes && len(formula.Attributes) == 0)
		for _, read := range formula.Attributes {
			names = append(names, read.Name)
		}
	}
	for _, d := range all {
		if whole && d.Attribute() != "" && d.Scope == "" {
			names = append(names, d.Attribute())
		}
	}
	return names
}

// recorded returns the recent events whose shapes a plan needs. Without a node's response there are none, and the
// examples follow from the names alone.
func (s *Service) recorded(ctx context.Context, plan *example.Plan) []journal.Named {
	var found journal.Catalog
	for _, over := range []time.Duration{time.Hour, 72 * time.Hour} {
		if plan.Covered(found.Events) || found.Messages > quietMessagesMax {
			break
		}
		var longer journal.Catalog
		if err := askNode(ctx, s.conn.NATS(), subject.RequestCatalog, map[string]int{"over": int(over.Seconds())}, &longer); err != nil {
			s.log.Debug("a test's examples are made without the recorded events", "err", err)
			break
		}
		found = longer
	}
	return found.Events
}
