package rules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// zoneCheck collects evidence about a tz that names a trait.
type zoneCheck struct {
	audience.TimeZone
	at         audience.Place // of its first use in a definition
	found      int            // how often the trait had a value
	unknown    int            // how often that named no zone
	badSamples samples
	lenient    bool // only enter_during uses it, which earlier releases did not check
}

// wantZones adds the zones of a definition that traits name, each once.
func (s *Sightings) wantZones(d *audience.Definition) {
	first := len(s.ofZones)
	want := func(at audience.Place, z audience.TimeZone) {
		if z.Trait != "" && !slices.ContainsFunc(s.ofZones[first:], func(known *zoneCheck) bool { return known.TimeZone == z }) {
			s.ofZones = append(s.ofZones, &zoneCheck{TimeZone: z, at: at})
		}
	}
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
		for _, read := range audience.TraitsRead(c) {
			want(read.Place, read.Zone)
		}
	})
	if d.MaxEntries != nil {
		want(d.Place, d.MaxEntries.Zone)
	}
	if hours := d.EnterDuring; hours != nil {
		others := len(s.ofZones)
		want(hours.Place, hours.TimeZone())
		for _, added := range s.ofZones[others:] {
			added.lenient = true
		}
	}
}

func (z *zoneCheck) take(traits map[string]any, zones *audience.Zones) {
	v := lookup(traits, z.Trait)
	blank := v.kind == textValue && v.text == "" // as from an empty cell
	if v.kind == missingValue || blank {
		return
	}
	z.found++
	if v.zone(zones) == nil {
		z.unknown++
		z.badSamples.add("", &v)
	}
}

func (z *zoneCheck) finding() audience.Diagnostic {
	return audience.Diagnostic{
		Place: z.at, Lenient: z.lenient,
		Message: fmt.Sprintf("the trait %s: %d of %d recorded values are not time zones, so %s applies to those users",
			z.Trait, z.unknown, z.found, cmp.Or(z.Name, "UTC")),
		Remedy: z.badSamples.String() + "; send an IANA name, such as America/Los_Angeles",
	}
}
