package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// reviewAnnouncements says whom each announcement reaches, and returns the reasons to ask for confirmation. There is
// none in a script. The forecast is nil if nothing was counted.
func reviewAnnouncements(term *terminal, all []control.Announcement, f *recorded.Forecast) (concerns []string) {
	for _, a := range all {
		whom, counted := "everybody who qualifies", recorded.Recipients{}
		if f != nil {
			if i := slices.IndexFunc(f.Recipients, func(r recorded.Recipients) bool { return r.Audience == a.Audience }); i >= 0 {
				counted = f.Recipients[i]
				whom = "about " + count(counted.People, "recipient")
			}
		}
		sayAnnouncement(term, a, whom, counted)
		if term.interactive() && !term.asJSON {
			concerns = append(concerns, fmt.Sprintf("%s would be announced to %s", a.Audience, whom))
		}
	}
	return concerns
}

func sayAnnouncement(term *terminal, a control.Announcement, whom string, counted recorded.Recipients) {
	var names []string
	for _, s := range a.Senders {
		names = append(names, s.Destination)
	}
	term.say("warning: %s is announced to %s at %s, and to whoever qualifies later", a.Audience, whom, a.Format(a.Start))
	if len(names) == 0 {
		term.say("  no destination sends it yet: add one with `mode: trigger` before the start, because a later one misses those who have entered")
	} else {
		term.say("  sent by %s; consent, limits and holdouts apply as usual", strings.Join(names, ", "))
	}
	if counted.WithoutZone > 0 {
		term.say("  the time zone is unknown for %d of %d recipients, so %s is used for them", counted.WithoutZone, counted.People, counted.Zone)
	}
	for _, s := range a.Senders {
		if s.Capacity > 0 && s.Capacity < counted.People {
			term.say("warning: %s can send only about %d of those %d messages in time, and skips the others for good\n  %s",
				s.Destination, s.Capacity, counted.People, s.Remedy)
		}
	}
}

func sendsAnnouncement(plan *admin.Plan, destination string) bool {
	return slices.ContainsFunc(plan.Announcements, func(a control.Announcement) bool {
		return slices.ContainsFunc(a.Senders, func(s control.Sender) bool { return s.Destination == destination })
	})
}

// sayMissedStarts names the announcements of a stored plan whose start has passed during its backfill.
func sayMissedStarts(ctx context.Context, term *terminal, in admin.Installation, plan *admin.Plan) {
	for _, a := range plan.Announcements {
		listing, err := in.List(ctx, &admin.Query{Name: string(a.Audience)})
		if err != nil {
			term.say("cannot tell whether %s was active before its start: %v", a.Audience, err)
			continue
		}
		sayMissedStart(term, listing)
	}
}

func sayMissedStart(term *terminal, listing *admin.Listing) {
	for _, d := range listing.Documents {
		if s := d.Schedule; s != nil && s.MissedStart {
			term.say("warning: %s was not active everywhere at its start, %s, so people who qualified by then missed the announcement\n"+
				"  apply a new start once nothing is pending: it reaches only those who were missed", d.Key, s.Format(s.Start))
		}
	}
}

// sayHours says what the hours of the added and changed audiences and channels mean.
func sayHours(term *terminal, documents *control.Documents, plan *admin.Plan) {
	for _, d := range documents.Definitions {
		if d.EnterDuring != nil && !plan.Has(control.RefOf(d.Audience), control.Unchanged) {
			term.say("%s: members enter only %s", d.Audience, schedule.ZoneInScope(schedule.DescribeHours(d.EnterDuring), d.Scope))
		}
	}
	for _, doc := range documents.Resources {
		ref := control.Ref{Kind: doc.Kind, Name: doc.Name}
		if doc.Spec.Hours != nil && !plan.Has(ref, control.Unchanged) {
			term.say("%s: sends only %s", ref, schedule.DescribeHours(doc.Spec.Hours))
		}
	}
}
