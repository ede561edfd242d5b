// Package schedule judges the dates and hours of audiences and their messages: when an audience runs, whether its
// rule outlasts a wait or a night, and how many messages fit into an announcement. It reads no clock and does no I/O.
package schedule

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Definitions are those to which an audience may refer. Some may be missing, and those of a file may form a cycle.
type Definitions = map[membership.AudienceKey]*audience.Definition

// The values of [Status.State].
const (
	Scheduled = "scheduled"
	Running   = "running"
	Ended     = "ended"
)

// Dates are the period in which an audience can have members.
type Dates struct {
	Start int64  `json:"start,omitempty" doc:"In Unix milliseconds. Absent without a start."`
	End   int64  `json:"end,omitempty" doc:"The first instant without members, in Unix milliseconds. Absent without an end."`
	Zone  string `json:"tz" doc:"The time zone in which the dates were written." example:"Europe/Paris"`
}

// Status is an audience's schedule at one instant.
type Status struct {
	State string `json:"state" enum:"scheduled,running,ended"`
	Dates
	Announce    bool `json:"announce,omitempty"`
	MissedStart bool `json:"missedStart,omitempty" doc:"The announcement was not active everywhere at its start. Only a request for one definition reports it."`
}

// Of returns an audience's status at now, or nil if it has no dates. A follower runs only while its original does.
func Of(d *audience.Definition, all Definitions, now int64) *Status {
	s := Status{State: Running, Announce: d.Announces()}
	for _, one := range append([]*audience.Definition{d}, campaign.Originals(d, all)...) {
		if one.Schedule != nil {
			s.narrow(one.Schedule)
		}
	}
	switch {
	case s.Zone == "":
		return nil
	case s.end() <= now:
		s.State = Ended
	case now < s.Start:
		s.State = Scheduled
	}
	return &s
}

// LaterEnd begins the advice for an audience that ends too soon.
const LaterEnd = "choose a later end"

// WithOriginalsEnd adds to a remedy with [LaterEnd] which followed audiences have that end, because extending the
// follower alone would change nothing.
func WithOriginalsEnd(remedy string, d *audience.Definition, all Definitions) string {
	status := Of(d, all, 0)
	if status == nil || !strings.HasPrefix(remedy, LaterEnd) {
		return remedy
	}
	var limiting []string
	for _, original := range campaign.Originals(d, all) {
		if _, end := original.Schedule.Bounds(); end == status.End {
			limiting = append(limiting, string(original.Audience))
		}
	}
	if len(limiting) == 0 {
		return remedy
	}
	return fmt.Sprintf("%s; %s cannot outlast %s, which it follows", remedy, d.Audience, either(limiting))
}

// Is reports whether a status, which may be nil, has a state. An audience without dates is always running.
func (s *Status) Is(state string) bool {
	if s == nil {
		return state == Running
	}
	return s.State == state
}

func (d *Dates) narrow(by *audience.Schedule) {
	start, end := by.Bounds()
	d.Start = max(d.Start, start)
	if end < d.end() {
		d.End = end
	}
	d.Zone = cmp.Or(d.Zone, by.Zone, "UTC")
}

func (d *Dates) end() int64 { return cmp.Or(d.End, membership.Never) }

// Format writes an instant in the zone of the dates, as in "2027-11-26 10:00 Europe/Paris".
func (d *Dates) Format(at int64) string { return d.clock(at) + " " + d.Zone }

// Text describes the period, as in "from 2027-11-26 10:00 until 2027-12-01 00:00 Europe/Paris".
func (d *Dates) Text() string {
	var words []string
	if d.Start != 0 {
		words = append(words, "from", d.clock(d.Start))
	}
	if d.End != 0 {
		words = append(words, "until", d.clock(d.End))
	}
	return strings.Join(append(words, d.Zone), " ")
}

func (d *Dates) clock(at int64) string {
	return strings.TrimSuffix(inZone(at, d.Zone).Format(time.DateTime), ":00")
}

func inZone(at int64, name string) time.Time {
	return time.UnixMilli(at).In(new(audience.Zones).Resolve(audience.TimeZone{Name: name}, nil))
}

// SameAnnouncement reports whether an earlier version of an announcement, which may be nil, announced at the same start.
func SameAnnouncement(earlier, d *audience.Definition) bool {
	if earlier == nil || !earlier.Announces() {
		return false
	}
	was, _ := earlier.Schedule.Bounds()
	start, _ := d.Schedule.Bounds()
	return was == start
}

// IsActive reports whether an audience and those that it follows are neither paused nor shadows.
func IsActive(d *audience.Definition, all Definitions) bool {
	return d.Status == audience.Active && campaign.InactiveOriginal(d, all) == nil
}

// IsLimited reports whether an entry into an audience can prevent a later one.
func IsLimited(d *audience.Definition, all Definitions) bool {
	for _, other := range all {
		if other.Cap.Index(d.Audience) >= 0 {
			return true
		}
	}
	return d.MaxEntries != nil || d.Cooldown > 0
}
