package rules

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Watched is a membership whose audience has fields with on_change, and the values of those fields.
type Watched struct {
	// Exit ends the membership. It is valid until the rule set changes.
	Exit   Change
	Values membership.Values
}

// ChangesTraits reports whether an input can change the traits of its key.
func (in *Input) ChangesTraits() bool {
	if in.Kind == EventInput {
		return in.Event.SetsTraits() || in.Event.Import != nil
	}
	return in.Kind == TraitsInput || in.Kind == TransferInput
}

// Watch returns the key's memberships that have fields with on_change, in the order of evaluation.
func (e *Evaluator) Watch() (all []Watched) {
	if e.set.values == nil {
		return nil
	}
	for _, rec := range e.state.members {
		a := e.set.decisions[rec.decision].audience
		if a.Definition == nil || len(a.Carry) == 0 || !rec.visible() {
			continue
		}
		if values, watched := e.watchedValues(a.Audience); watched {
			exit := Change{Audience: a, Kind: membership.Exited, Shadow: a.Status == audience.Shadow, decision: rec.decision}
			all = append(all, Watched{exit, values})
		}
	}
	return all
}

func (e *Evaluator) watchedValues(key membership.AudienceKey) (values membership.Values, watched bool) {
	var out collected
	for _, f := range e.set.values.carry[key] {
		if f.OnChange {
			watched = true
			out.add(f.Name, e.compute(f.value, !f.FromPages))
		}
	}
	return out.values, watched
}

// Changed reports whether the user is still a member, and a field with on_change has a new value.
func (e *Evaluator) Changed(w *Watched) bool {
	if !e.isMember(w.Exit.decision) {
		return false
	}
	now, _ := e.watchedValues(w.Exit.Audience.Audience)
	return !reflect.DeepEqual(now, w.Values) && !bytes.Equal(now.AppendJSON(nil), w.Values.AppendJSON(nil))
}

// CarryWatched gives an exit's fields with on_change their earlier values.
func (e *Evaluator) CarryWatched(t *membership.Transition, w *Watched) {
	var out collected
	for _, f := range e.set.values.carry[t.Audience] {
		if f.OnChange {
			out.add(f.Name, valueResult{value: w.Values[f.Name]})
		} else if f.OnExit {
			out.add(f.Name, e.compute(f.value, !f.FromPages))
		}
	}
	t.Omitted = e.fit(out.values, membership.CarriedMax)
	t.Data = nil
	t.Inexact = out.inexact
	if len(out.values) > 0 {
		t.Data = out.values
	}
}

// EmptyField is a carried field whose value is missing, white space, or a list of those.
type EmptyField struct {
	Name string
	// Public is set if the field would have a value with the traits that a public key set.
	Public bool
}

// EmptyFields returns the fields that an entry into an audience would lack at the
// evaluator's instant.
func (e *Evaluator) EmptyFields(key membership.AudienceKey) (empty []EmptyField) {
	for _, f := range e.set.values.carry[key] {
		if isEmpty(e.compute(f.value, !f.FromPages).value) {
			empty = append(empty, EmptyField{f.Name, !isEmpty(e.compute(f.value, false).value)})
		}
	}
	return empty
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case string:
		return strings.TrimSpace(value) == ""
	case []any:
		return !slices.ContainsFunc(value, func(item any) bool { return !isEmpty(item) })
	}
	return value == nil
}

// CarriedAttributes returns the current key's attributes as carried fields would read them: without the
// traits that a public key set.
func (e *Evaluator) CarriedAttributes() membership.Values {
	var out collected
	for _, a := range e.set.attributes() {
		if a.scope == e.scope {
			out.add(a.name, e.compute(a.value, true))
		}
	}
	e.fit(out.values, ProfileMax)
	return out.values
}
