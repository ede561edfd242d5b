package generate

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The audiences that [Timings] adds. Their right results are plain enough to be checked without the auditor.
const (
	// Sale has a silent schedule, and a rule that time alone never makes true.
	Sale membership.AudienceKey = "sale"
	// SaleMail is an announcement in every revision.
	SaleMail membership.AudienceKey = "sale-mail"
	// SaleEcho begins the keys of the audiences that only repeat or negate Sale, at once or after SaleDelay.
	SaleEcho  = "sale-echo"
	SaleDelay = 2 * minute
)

// Timings gives some audiences of each revision a schedule or enter_during, adds a sale, and edits them.
type Timings struct {
	generator
	span     int64
	settings map[membership.AudienceKey]timing
	sale     []audience.Versioned
}

type timing struct {
	schedule *audience.Schedule
	hours    *audience.TimeOfDay
}

// Timings returns a set that is still empty. Most dates are less than span milliseconds after their revision.
func (s *Source) Timings(span int64) *Timings {
	return &Timings{
		generator: generator{Source: s, language: Whole},
		span:      max(span, int64(second)),
		settings:  make(map[membership.AudienceKey]timing),
	}
}

// Extend returns a revision that is stored at now, with schedules and hours. Some dates are at or just after one of
// the given instants, which are those of messages. Call it after [Caps.Extend], which would replace an announcement's
// limit. It changes nothing in a run that begins at a level without those words.
func (t *Timings) Extend(revision uint64, defs []audience.Versioned, now int64, instants []int64) []audience.Versioned {
	if t.acrossLevels && !t.firstLevel.HasTiming() {
		return defs
	}
	out := slices.Clone(defs)
	for i, v := range out {
		if !v.IsAudience() {
			continue
		}
		settings, known := t.settings[v.Audience]
		if !known || t.chance(15) {
			settings = timing{hours: t.entryHours()}
			if t.chance(40) {
				settings.schedule = t.schedule(now, instants, t.chance(35))
			}
			t.settings[v.Audience] = settings
		}
		out[i].Definition = settings.apply(*v.Definition)
	}
	for i, d := range t.drawSale(now, instants) {
		v := audience.Versioned{Definition: d, Version: revision}
		if i == len(t.sale) {
			t.sale = append(t.sale, v)
		} else if t.chance(25) {
			t.sale[i] = v
		}
	}
	return append(out, t.sale...)
}

func (s timing) apply(d audience.Definition) *audience.Definition {
	d.Schedule, d.EnterDuring = s.schedule, s.hours
	if d.Announces() {
		d.MaxEntries = &audience.MaxEntries{Count: 1, Per: audience.PerLifetime, NewEntriesOnly: true}
	}
	return &d
}

// drawSale draws a sale, its announcement, and audiences that refer to them.
func (t *Timings) drawSale(now int64, instants []int64) []*audience.Definition {
	active := func() audience.Condition {
		return &audience.Count{
			Count:  []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
			Within: audience.Window{Last: pick(t.Source, 2*minute, 30*minute, hour, 3*hour)},
		}
	}
	in := func(key membership.AudienceKey) audience.Condition { return &audience.Membership{Audience: key} }
	outside := func() audience.Condition { return &audience.Membership{Audience: Sale, NotMember: true} }

	sale := timing{schedule: t.schedule(now, instants, false)}
	mail := timing{schedule: t.schedule(now, instants, true), hours: t.entryHours()}
	if sale.schedule.Start != "" && t.chance(40) {
		mail.schedule = &audience.Schedule{Start: sale.schedule.Start, Zone: sale.schedule.Zone, Announce: true}
	}
	mixed := &audience.Definition{Audience: "sale-mixed", Follow: t.chance(50), EnterDuring: t.entryHours()}
	mixed.When = &audience.Group{
		Kind: pick(t.Source, audience.All, audience.All, audience.Any),
		Of: []audience.Condition{
			pick(t.Source, in(Sale), in(SaleMail), in(SaleEcho+"-late"), in(SaleEcho+"-held"), outside()),
			pick[audience.Condition](t.Source, active(), t.someHours()),
		},
	}
	if t.chance(20) {
		mixed.Schedule = t.schedule(now, instants, false)
	}
	t.lifecycle(mixed)
	return []*audience.Definition{
		sale.apply(audience.Definition{Audience: Sale, When: active(), Linger: pick(t.Source, 0, 10*minute)}),
		mail.apply(audience.Definition{
			Audience: SaleMail, When: pick(t.Source, in(Sale), active()), Follow: t.chance(70),
			HoldFor: pick(t.Source, 0, 0, minute),
			Status:  pick(t.Source, audience.Active, audience.Active, audience.Active, audience.Active, audience.Paused),
		}),
		{Audience: SaleEcho, When: pick(t.Source, in(Sale), outside()), Follow: t.chance(50)},
		{Audience: SaleEcho + "-held", When: &audience.Held{Of: pick(t.Source, in(Sale), outside()), For: SaleDelay}},
		{Audience: SaleEcho + "-late", When: pick(t.Source, in(Sale), outside()), HoldFor: SaleDelay, Linger: SaleDelay},
		mixed,
	}
}

// entryHours draws an enter_during, or mostly nil.
func (t *Timings) entryHours() *audience.TimeOfDay {
	if t.chance(70) {
		return nil
	}
	hours := t.someHours()
	if t.chance(20) {
		hours.Weekdays = pick(t.Source, []string{"mon"}, []string{"sat", "sun"})
	}
	return hours
}

func (t *Timings) schedule(now int64, instants []int64, announce bool) *audience.Schedule {
	for {
		s := &audience.Schedule{Zone: t.timeZone().Name, Announce: announce}
		if announce || t.chance(85) {
			s.Start = t.written(t.instant(now, instants), s.Zone)
		}
		if s.Start == "" || t.chance(70) {
			s.End = t.written(t.instant(now, instants), s.Zone)
		}
		if start, end := s.Bounds(); start < end {
			return s
		}
	}
}

// instant draws a start or an end. It may be past, coincide with a message or its deadline, or fall into the wait of a merge.
func (t *Timings) instant(now int64, instants []int64) int64 {
	if len(instants) > 0 && t.chance(50) {
		return pick(t.Source, instants...) + int64(pick(t.Source, 0, 1, second, t.duration()))
	}
	return now - t.span/10 + t.Int64N(t.span)
}

// written returns an instant in one of the allowed forms, some of which round it.
func (t *Timings) written(at int64, zone string) string {
	layout := pick(t.Source, "2006-01-02T15:04:05.999", "2006-01-02 15:04:05", "2006-01-02T15:04", time.RFC3339Nano)
	if t.chance(8) {
		layout = time.DateOnly
	}
	return time.UnixMilli(at).In(new(audience.Zones).Resolve(audience.TimeZone{Name: zone}, nil)).Format(layout)
}
