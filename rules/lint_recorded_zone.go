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
}

// zonesOf returns every tz of one condition, without those of the conditions inside it.
func zonesOf(c audience.Condition) (at audience.Place, zones []audience.TimeZone) {
	if per := audience.PerOf(c); per != nil {
		zones = append(zones, per.Zone)
	}
	switch c := c.(type) {
	case *audience.TimeOfDay:
		return c.Place, append(zones, c.TimeZone())
	case *audience.Count:
		return c.Place, append(zones, c.Within.Zone)
	case *audience.Aggregate:
		return c.Place, append(zones, c.Within.Zone)
	case *audience.Trait:
		return c.Place, appendZones(zones, &c.Comparison)
	case *audience.ContextProperty:
		return c.Place, appendZones(zones, &c.Comparison)
	case *audience.AttributeRef:
		return c.Place, appendZones(zones, &c.Comparison)
	}
	return at, nil
}

func appendZones(zones []audience.TimeZone, c *audience.Comparison) []audience.TimeZone {
	for _, o := range c.Operators {
		zones = append(zones, o.Zone)
		if rows, ok := o.Operand.(*audience.Rows); ok {
			for i := range rows.Where {
				zones = appendZones(zones, &rows.Where[i])
			}
		}
	}
	return zones
}

// wantZones adds the zones of a definition that traits name, each once.
func (s *Sightings) wantZones(d *audience.Definition) {
	first := len(s.ofZones)
	want := func(at audience.Place, zones []audience.TimeZone) {
		for _, z := range zones {
			if z.Trait != "" && !slices.ContainsFunc(s.ofZones[first:], func(known *zoneCheck) bool { return known.TimeZone == z }) {
				s.ofZones = append(s.ofZones, &zoneCheck{TimeZone: z, at: at})
			}
		}
	}
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) { want(zonesOf(c)) })
	if d.MaxEntries != nil {
		want(d.Place, []audience.TimeZone{d.MaxEntries.Zone})
	}
}

func (z *zoneCheck) take(traits map[string]any, zones *audience.Zones) {
	v := lookup(traits, z.Trait)
	if v.kind == missingValue {
		return
	}
	if z.found++; v.zone(zones) == nil {
		z.unknown++
		z.badSamples.add("", &v)
	}
}

func (z *zoneCheck) finding() audience.Diagnostic {
	return audience.Diagnostic{
		Place: z.at,
		Message: fmt.Sprintf("the trait %s: %d of %d recorded values are not time zones, so %s applies to those users",
			z.Trait, z.unknown, z.found, cmp.Or(z.Name, "UTC")),
		Remedy: z.badSamples.String() + "; send an IANA name, such as America/Los_Angeles",
	}
}
