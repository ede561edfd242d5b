package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Announcement is an audience whose triggers will send to everybody who qualifies at its start.
type Announcement struct {
	Audience membership.AudienceKey `json:"audience"`
	schedule.Dates
	Senders []Sender `json:"senders" doc:"The triggers that read the audience, or one that refers to it."`
}

// Sender is a trigger that will send an announcement.
type Sender struct {
	Destination string `json:"destination"`
	Channel     string `json:"channel,omitempty"`
	Capacity    int    `json:"capacity,omitempty" doc:"About how many messages its rate and hours allow before max_age or the end. Absent without a limit."`
	Remedy      string `json:"remedy,omitempty" doc:"How to raise the capacity."`
}

// checkStarts refuses an active announcement whose new start has passed, because it would skip everybody who qualifies
// already. A node's start-up definitions are exempt, so that an old file cannot keep it from starting.
func (s *Service) checkStarts(ctx context.Context, actor Actor, plan *Plan) error {
	if actor.Via == ViaServe || plan.Documents == nil || !slices.ContainsFunc(plan.Documents.Definitions, (*audience.Definition).Announces) {
		return nil
	}
	before, after, err := s.definitionsAround(ctx, plan)
	if err != nil {
		return err
	}
	s.conn.ReadClock(ctx)
	now := s.conn.Now().UnixMilli()
	var wrong audience.Diagnostics
	for _, d := range plan.Documents.Definitions {
		if !d.Announces() || d.Status != audience.Active || schedule.SameAnnouncement(before[d.Audience], d) {
			continue
		}
		status := schedule.Of(d, after, now)
		if start, _ := d.Schedule.Bounds(); start <= now && !status.Is(schedule.Ended) {
			wrong = append(wrong, audience.Diagnostic{
				Place:   d.Schedule.Place,
				Message: fmt.Sprintf("the start of %s, %s, has passed, so nobody who qualifies already would get the announcement", d.Audience, status.Format(start)),
				Remedy:  "choose a start that leaves time for the backfill, such as in five minutes",
			})
		}
	}
	if len(wrong) > 0 {
		return plan.Documents.Sorted(wrong)
	}
	return nil
}

// reviewDates reviews an active audience that has dates, if the plan concerns it or one of its destinations.
func (t *timingReview) reviewDates(d *audience.Definition, status *schedule.Status) {
	readers := slices.DeleteFunc(slices.Clone(t.resources), func(r *plannedResource) bool { return !t.receives(r, d) })
	if !t.affected[d.Audience] && !slices.ContainsFunc(readers, (*plannedResource).edited) {
		return
	}
	var triggers, mirrors []*plannedResource
	for _, r := range readers {
		switch delivery := t.delivery(r); {
		case delivery == nil:
		case delivery.Trigger:
			triggers = append(triggers, r)
		case r.audience() != "": // one of all audiences cannot leave any out
			mirrors = append(mirrors, r)
		}
	}
	t.checkCancellation(d, status, triggers)
	if status.Is(schedule.Ended) {
		return
	}
	for _, r := range triggers {
		hours := t.delivery(r).Hours
		if whom := status.ClosedFor(hours); whom != "" && !schedule.SameHours(hours, d.EnterDuring) {
			remedy := schedule.WithOriginalsEnd(schedule.LaterEnd, d, t.after)
			t.warnf(d, remedy, "destination %s: the hours of channel %s stay closed for %s while %s runs, %s",
				r.Name, r.Channel, whom, d.Audience, status.Text())
		}
	}
	if d.Announces() {
		t.reviewAnnouncement(d, status, triggers, mirrors)
	}
}

// receives reports whether a resource is a destination that an audience's entries reach. It leaves out those of a
// follower, which has dates and so a review of its own, unless the audience announces.
func (t *timingReview) receives(r *plannedResource, d *audience.Definition) bool {
	if r.audience() == "" {
		return d.Scope == "" && t.delivery(r) != nil
	}
	read := t.after[r.audience()]
	if read == nil || !schedule.IsActive(read, t.after) {
		return false
	}
	if read != d && read.Followed() != "" && !d.Announces() {
		return false
	}
	return schedule.Feeds(d.Audience, read.Audience, t.after)
}

func (t *timingReview) reviewAnnouncement(d *audience.Definition, status *schedule.Status, triggers, mirrors []*plannedResource) {
	for _, r := range mirrors {
		t.warnf(d, "mirror an audience without announce, and announce through another that has follow: true",
			"the mirror %s reads the announcement %s, which admits each person only once: whoever exits never returns", r.Name, d.Audience)
	}
	if status.Is(schedule.Running) {
		if old := t.before[d.Audience]; old != nil && !schedule.IsActive(old, t.before) {
			t.warnf(d, "choose a new start, which reaches only those who have not entered yet",
				"the announcement %s becomes active after its start, so it skips everybody who qualifies already", d.Audience)
		}
		return
	}
	if !t.affected[d.Audience] && !slices.ContainsFunc(triggers, (*plannedResource).edited) {
		return
	}
	a := Announcement{Audience: d.Audience, Dates: status.Dates, Senders: []Sender{}}
	for _, r := range triggers {
		sender := Sender{Destination: r.Name, Channel: r.Channel}
		sender.Capacity, sender.Remedy = t.delivery(r).Capacity(status.Dates, d.EnterDuring)
		sender.Remedy = schedule.WithOriginalsEnd(sender.Remedy, d, t.after)
		a.Senders = append(a.Senders, sender)
	}
	t.Announcements = append(t.Announcements, a)
}

// checkCancellation reports dates that end memberships, because a trigger sends only to members. That is a warning
// while the audience runs, and otherwise a note.
func (t *timingReview) checkCancellation(d *audience.Definition, status *schedule.Status, triggers []*plannedResource) {
	if len(triggers) == 0 {
		return
	}
	var was *schedule.Status
	running := false
	if old := t.before[d.Audience]; old != nil {
		was = schedule.Of(old, t.before, t.now)
		running = was.Is(schedule.Running) && schedule.IsActive(old, t.before)
	}
	hadEnd := was != nil && was.End != 0
	endsSooner := status.End != 0 && (!hadEnd || status.End < was.End)
	switch {
	case running && status.Is(schedule.Scheduled):
		t.warnf(d, "first wait until nothing is pending, also for the morning; "+pauseRemedy,
			"postponing the start of %s removes its members, which cancels the unsent messages of %s for good", d.Audience, namesOf(triggers))
	case endsSooner && (running || !status.Is(schedule.Ended)):
		t.warnf(d, "", "the end of %s, %s, cancels the messages that %s has not sent by then", d.Audience, status.Format(status.End), namesOf(triggers))
		t.warnings[len(t.warnings)-1].Note = !running
	}
}

const pauseRemedy = "to stop sending for a while, use `usher destinations pause` instead, which keeps each message for its max_age"

// checkStop warns of a pause or a shadow that interrupts an announcement. Its members have had their one entry, so
// they do not return when the audience becomes active again.
func (t *timingReview) checkStop(d *audience.Definition) {
	old := t.before[d.Audience]
	if old == nil || old.Status != audience.Active || d.Status == audience.Active {
		return
	}
	var running []membership.AudienceKey
	for key, other := range t.before {
		if other.Announces() && schedule.IsActive(other, t.before) && schedule.Of(other, t.before, t.now).Is(schedule.Running) {
			running = append(running, key)
		}
	}
	var triggers []*plannedResource
	for _, r := range t.resources {
		interrupted := slices.ContainsFunc(running, func(announcement membership.AudienceKey) bool {
			read := cmp.Or(r.audience(), announcement)
			return schedule.Feeds(announcement, read, t.before) && t.removesMembers(d, read)
		})
		if interrupted && t.delivery(r) != nil && t.delivery(r).Trigger {
			triggers = append(triggers, r)
		}
	}
	if len(triggers) == 0 {
		return
	}
	change := fmt.Sprintf("pausing %s", d.Audience)
	if d.Status == audience.Shadow {
		change = fmt.Sprintf("making %s a shadow", d.Audience)
	}
	t.warnf(d, pauseRemedy, "%s interrupts an announcement, which cancels the unsent messages of %s for good", change, namesOf(triggers))
}

// removesMembers reports whether an audience that becomes paused or a shadow takes members from a stored one, which
// may be itself. A shadow is still evaluated, so it stops only its followers.
func (t *timingReview) removesMembers(stopped *audience.Definition, key membership.AudienceKey) bool {
	if !schedule.IsActive(t.before[key], t.before) || !schedule.Feeds(stopped.Audience, key, t.after) {
		return false
	}
	return stopped.Status == audience.Paused || !schedule.IsActive(t.after[key], t.after)
}

func namesOf(resources []*plannedResource) string {
	names := make([]string, len(resources))
	for i, r := range resources {
		names[i] = r.Name
	}
	return strings.Join(names, ", ")
}
