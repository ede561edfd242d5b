package generate

import (
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// zoneNames are zones with many different midnights, the extreme offsets among them, and
// with changes of offset. Those of Havana and Santiago skip or repeat midnight.
func (s *Source) zoneNames() []string {
	if s.acrossLevels {
		return correctedZones()
	}
	return []string{
		"Europe/London", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe", "Pacific/Kiritimati", "Etc/GMT+12",
		"Pacific/Pago_Pago", "Pacific/Auckland", "Atlantic/Azores", "America/Havana", "America/Santiago", "America/Denver", "Asia/Tokyo",
	}
}

// timeZone draws a tz: the default, a fixed zone or the user's.
func (d *generator) timeZone() audience.TimeZone {
	z := audience.TimeZone{Trait: pick(d.Source, "", "timezone")}
	if d.chance(75) {
		z.Name = pick(d.Source, d.zoneNames()...)
	}
	return z
}

func (d *generator) period() audience.Period {
	return pick(d.Source, audience.PeriodDay, audience.PeriodDay, audience.PeriodWeek, audience.PeriodMonth)
}

// calendarComparison draws within_next on a path to dates, or a test in a zone of "born",
// or its anniversaries, beside it. Only trait and context conditions may take the zone from a trait.
func (d *generator) calendarComparison(path string, userZone bool) audience.Comparison {
	if d.chance(40) {
		return compare(path, audience.OpWithinNext, d.duration())
	}
	c := compare("born", pick(d.Source, audience.OpWithinLast, audience.OpWithinNext), pick(d.Source, hour, 3*hour, 24*hour, 24*hour, 400*24*hour))
	op := &c.Operators[0]
	if op.Yearly = d.chance(70); !op.Yearly && d.chance(30) {
		op.Op = audience.OpMoreThanAgo
	}
	if op.Zone = d.timeZone(); !userZone {
		op.Zone.Trait = ""
	}
	return c
}

// birthday draws a date whose anniversary is near now, or now and then another value.
func birthday(s *Source, now int64) any {
	day := time.UnixMilli(now).UTC().AddDate(-pick(s, 0, 0, 0, 1, 1, 20, 35, 55, 70), 0, s.IntN(3)-1)
	return pick[any](s, day.Format(time.DateOnly), day.Format(time.DateOnly), day.Format(time.DateOnly)+"T23:30:00-05:00",
		day.Format(time.RFC3339), day.Format(time.DateTime), day.Unix(), day.UnixMilli(), day.Truncate(time.Hour).Unix(), 19900105,
		"2000-02-29", []any{"1999-01-01", day.Format(time.DateOnly)}, "May", nil)
}

// calendarTraits adds a zone and a birthday to some trait updates.
func (t *Traffic) calendarTraits(traits map[string]any, now int64) {
	if t.chance(45) {
		traits["timezone"] = pick(t.Source, t.zoneNames()...)
		if t.chance(20) {
			traits["timezone"] = pick[any](t.Source, "UTC", "Mars/Olympus", "europe/london", "Europe/", "", 2, []any{"Asia/Tokyo"}, nil)
		}
	}
	t.addBirthday(traits, now)
}

func (t *Traffic) addBirthday(to map[string]any, now int64) {
	if t.chance(35) {
		to["born"] = birthday(t.Source, now)
	}
}
