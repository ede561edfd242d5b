package audit

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// followChanges notes the members' fields with on_change before a message. The result is
// called after it, and writes down an exit and an entry for each audience in which only such a
// field has changed.
func (k *keyAudit) followChanges() (after func()) {
	before, written := make(map[membership.AudienceKey]membership.Values), len(k.out)
	for key, a := range k.audiences {
		if d, defined := k.rules.defs[key]; defined && a.isMember() && slices.ContainsFunc(d.Carry, func(f audience.Carried) bool { return f.OnChange }) {
			before[key] = k.onChange(key)
		}
	}
	return func() {
		for _, key := range k.rules.order {
			old, followed := before[key]
			a := k.audiences[key]
			if !followed || !a.isMember() || slices.ContainsFunc(k.out[written:], func(t Expected) bool { return t.Audience == key }) {
				continue
			}
			if text(old) == text(k.onChange(key)) {
				continue
			}
			d, why := k.rules.defs[key], cause{word: membership.CauseChanged}
			k.emit(key, a, membership.Exited, d.Version, why, false)
			exit := &k.out[len(k.out)-1]
			maps.DeleteFunc(exit.Data, func(name string, _ any) bool {
				return slices.ContainsFunc(d.Carry, func(f audience.Carried) bool { return f.OnChange && f.Name == name })
			})
			maps.Copy(old, exit.Data)
			exit.Data = old
			k.emit(key, a, membership.Entered, d.Version, why, false)
			k.out[len(k.out)-1].TimeAlone = false // although no message lies between the two
		}
	}
}

// onChange returns the values of an audience's fields with on_change. If one is uncertain, so is the
// membership record.
func (k *keyAudit) onChange(key membership.AudienceKey) membership.Values {
	var entry Expected
	entry.Audience, entry.Kind = key, membership.Entered
	k.carry(&entry)
	values := membership.Values{}
	for _, f := range k.rules.defs[key].Carry {
		if v, has := entry.Data[f.Name]; has && f.OnChange {
			values[f.Name] = v
		}
		if f.OnChange && slices.Contains(entry.anyData, f.Name) {
			k.markUncertain(key)
		}
	}
	return values
}
