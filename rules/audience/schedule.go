package audience

import (
	"fmt"
	"regexp"
	"time"

	"github.com/usher-audiences/usher/internal/base/wallclock"
	"github.com/usher-audiences/usher/rules/membership"
)

// Schedule is the period outside which an audience has no members.
type Schedule struct {
	Place
	// Start and End are as written, such as 2027-11-26 or 2027-11-26T10:00. One of them may be empty.
	Start, End string
	// Zone is the IANA name of the zone of dates without an offset; empty means UTC.
	Zone string
	// Announce makes the entries at the start new ones, which triggers send.
	Announce bool
}

// scheduleDate is the syntax of start and end. Its groups are the time of day and the offset.
var scheduleDate = regexp.MustCompile(`^\d{4}-\d\d-\d\d(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$`)

// Announces reports whether the audience has a schedule with announce.
func (d *Definition) Announces() bool { return d.Schedule != nil && d.Schedule.Announce }

// Bounds returns the first instant of the schedule and the first one after it, in Unix milliseconds. A missing start
// is 0, and a missing end is [membership.Never]. A nil schedule has neither.
func (s *Schedule) Bounds() (start, end int64) {
	end = membership.Never
	if s == nil {
		return start, end
	}
	zone := new(Zones).Resolve(TimeZone{Name: s.Zone}, nil)
	if at, ok := scheduleInstant(s.Start, zone, 0); ok {
		start = at
	}
	if at, ok := scheduleInstant(s.End, zone, 1); ok {
		end = at
	}
	return start, end
}

// scheduleInstant resolves a date. One without a time stands for the beginning of the day that is daysLater.
func scheduleInstant(date string, zone *time.Location, daysLater int) (at int64, ok bool) {
	parts := scheduleDate.FindStringSubmatch(date)
	t, ok := membership.ParseDate(date)
	if parts == nil || !ok {
		return 0, false
	}
	clock, offset := parts[1], parts[2]
	if clock == "" {
		t = t.AddDate(0, 0, daysLater)
	}
	if offset == "" {
		t = wallclock.First(t, zone)
	}
	return t.UnixMilli(), true
}

func (p *parser) schedule(n *parserNode) *Schedule {
	m, ok := p.mappingOf(n, "schedule", "start", "end", "tz", "announce")
	if !ok {
		return nil
	}
	s := &Schedule{
		Place:    m.Place,
		Start:    p.scheduleDate(m.get("start"), "start"),
		End:      p.scheduleDate(m.get("end"), "end"),
		Announce: p.boolean(m.get("announce"), "announce"),
	}
	if tz := m.get("tz"); tz != nil && tz.kind == parserMap {
		p.report(tz.Place, "tz of a schedule must be a zone's name: it starts and ends for everybody at once",
			"write a name, such as Europe/Paris; for each user's own hours, add enter_during")
	} else {
		s.Zone = p.knownZone(tz)
	}
	switch start, end := s.Bounds(); {
	case s.Announce && m.get("start") == nil:
		p.report(m.get("announce").Place, "announce needs a start", "add the time of the announcement, such as start: 2027-11-26T10:00")
	case m.get("start") == nil && m.get("end") == nil:
		p.report(m.Place, "schedule has neither start nor end", parserExample("schedule"))
	case s.Start != "" && end <= start:
		p.report(m.get("end").Place, fmt.Sprintf("the end %s is not after the start %s", s.End, s.Start), "")
	}
	return s
}

// scheduleDate reads start or end. It returns "" for an absent or invalid one.
func (p *parser) scheduleDate(n *parserNode, what string) string {
	if !p.is(n, parserString, what, "a date, such as 2027-11-26 or 2027-11-26T10:00") {
		return ""
	}
	if _, ok := scheduleInstant(n.text, time.UTC, 0); !ok {
		p.report(n.Place, fmt.Sprintf("%s %q is not a date", what, ClipWord(n.text)), "write it as 2027-11-26 or 2027-11-26T10:00")
		return ""
	}
	return n.text
}

// checkAnnouncement requires the limit without which a moved start would send an announcement again.
func (p *parser) checkAnnouncement(d *Definition) {
	once := MaxEntries{Count: 1, Per: PerLifetime, NewEntriesOnly: true}
	if d.Announces() && (d.MaxEntries == nil || *d.MaxEntries != once) {
		p.report(d.Schedule.Place, "announce needs a limit of one new entry, so that nobody gets the announcement twice",
			"write max_entries: {count: 1, per: lifetime, new_entries_only: true}")
	}
}

func (s *Schedule) canonical() string {
	var out canonicalObject
	canonicalSet(&out, "start", s.Start)
	canonicalSet(&out, "end", s.End)
	canonicalSet(&out, "tz", s.Zone)
	canonicalSet(&out, "announce", s.Announce)
	return out.text()
}

func schemaSchedule() schema {
	date := func(description string) schema {
		return schema{"type": "string", "pattern": scheduleDate.String(), "description": description}
	}
	m := schemaMapping("", schema{
		"start":    date("The first day or instant: 2027-11-26 or 2027-11-26T10:00."),
		"end":      date("The last day, or the instant at which all members exit."),
		"tz":       schemaDescribed(schemaZoneName(), "The zone of start and end; the default is UTC."),
		"announce": schema{"type": "boolean", "description": "true makes triggers send the entries at the start."},
	})
	m["anyOf"] = []any{schema{"required": []string{"start"}}, schema{"required": []string{"end"}}}
	return m
}
