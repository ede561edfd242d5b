// Package funnel accounts for every user who entered an audience: held out, or how far their
// message came.
//
// A funnel keeps no counters, which a crash or a retry would put out of step. [Read] joins three
// stored sources: the audience's transitions, the enrollments in the users' snapshots, and the
// destinations' outcomes. It then puts each user into exactly one stage, so the stages add up.
// [Lift] uses the same join to say how many treated users got a delivery.
package funnel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Report is an audience's funnel. It counts users, not entries.
type Report struct {
	Audience membership.AudienceKey `json:"audience"`
	Scope    string                 `json:"scope,omitempty" doc:"The entity whose keys are counted in place of users."`
	From     *time.Time             `json:"from,omitempty" doc:"The measurement's first enrollment, or else the oldest stored entry. Users who had exited before it, and erased ones, are left out."`
	To       time.Time              `json:"to" doc:"Entries are counted up to this time. Held-out users and conversions are complete only up to the lift report's asOf."`

	Entered      int         `json:"entered" doc:"The held-out users, and those of all stages."`
	HeldOut      int         `json:"heldOut"`
	Mode         preset.Mode `json:"mode,omitempty" enum:"trigger,mirror" doc:"Trigger if the audience has one, because a mirror beside it sends no message. Absent without a destination."`
	Overall      Stages      `json:"overall" doc:"Counts each user once, at the furthest stage that they reached at any destination of that mode."`
	Destinations []Stages    `json:"destinations" nullable:"false" doc:"The same users at each stored destination of the audience, by name."`

	Days []Day `json:"days,omitempty" nullable:"false" doc:"The overall deliveries and conversions by UTC day, oldest first: at most the last 90. Absent without a trigger."`

	ConvertedTreated int             `json:"convertedTreated" doc:"Treated users who have converted, also if their goal window is open or nothing was delivered."`
	ConvertedHeldOut int             `json:"convertedHeldOut"`
	Lift             *measure.Report `json:"lift,omitempty" doc:"Absent without a holdout and a goal."`
}

// Stages divides the users who were not held out. A user with several entries counts in the first
// stage that one of them has reached.
type Stages struct {
	Destination string                   `json:"destination,omitempty"`
	Delivered   int                      `json:"delivered"`
	Pending     int                      `json:"pending" doc:"Not yet attempted, or waiting for a retry or for the channel's hours."`
	Failed      int                      `json:"failed" doc:"A dead letter that no redrive has delivered."`
	Unrecorded  int                      `json:"unrecorded" doc:"The outcome was lost in a crash, or it or the entry is no longer kept."`
	NoAddress   int                      `json:"noAddress"`
	Skipped     map[destination.Skip]int `json:"skipped" doc:"By the reason of the latest skip, except no_address."`
	Earlier     int                      `json:"earlier" doc:"They entered before the destination was added, or there is none."`

	Open       int `json:"open" doc:"Not a stage: the skipped users, and those without an address, whose entry is still tried again."`
	QuietHours int `json:"quietHours" doc:"Not a stage: the pending users whose message waits for the channel's hours."`
	Deliveries int `json:"deliveries" doc:"Not a stage: the delivered entries, of which a user can have several."`
	Converted  int `json:"converted" doc:"Not a stage: the delivered users who have converted."`
}

// stage is how far a user's message came. A later constant takes precedence.
type stage uint8

const (
	earlier stage = iota
	merged        // the entry of another ID has the outcome, unless that one is outside the period
	skipped
	noAddress
	unrecorded
	failed
	pending
	delivered
)

// result is a user's best outcome.
type result struct {
	stage stage
	skip  destination.Skip
	open  bool // some entry is still tried again
}

func resultOf(o destination.EntryOutcome) result {
	switch {
	case o.Outcome == destination.OutcomeDelivered:
		return result{stage: delivered}
	case o.Outcome == destination.OutcomePending:
		return result{stage: pending, skip: o.Skip}
	case o.Outcome == destination.OutcomeFailed:
		return result{stage: failed}
	case o.Outcome == destination.OutcomeUnrecorded:
		return result{stage: unrecorded}
	case o.Outcome == destination.OutcomeEarlier:
		return result{stage: earlier}
	case o.Skip == destination.SkipNoAddress:
		return result{stage: noAddress, open: o.Open}
	case o.Skip == destination.SkipMerged:
		return result{stage: merged, skip: o.Skip}
	}
	return result{skipped, o.Skip, o.Open}
}

func (r *result) improve(other result) {
	open := r.open || other.open
	if other.stage >= r.stage {
		*r = other
	}
	r.open = open
}

// Read returns an audience's funnel. The error wraps [bus.ErrUnknownAudience] if there is no such
// audience, and [ErrTooLarge] if it has too many entries.
func Read(ctx context.Context, conn *bus.Conn, destinations *destination.Service, key membership.AudienceKey) (*Report, error) {
	d, err := measure.FindAudience(ctx, conn, key)
	if err != nil {
		return nil, err
	}
	return read(ctx, conn, destinations, d, nil, nil)
}

// Lift reports on an audience's current measurement. It includes the deliveries, unless the audience is too large for a funnel.
func Lift(ctx context.Context, conn *bus.Conn, key membership.AudienceKey, progress func(measure.Progress)) (*measure.Report, error) {
	return LiftExcluding(ctx, conn, key, "", progress)
}

// LiftExcluding is [Lift] without the members of another audience, unless its key is empty. See [measure.FindExcluded].
func LiftExcluding(ctx context.Context, conn *bus.Conn, key, exclude membership.AudienceKey, progress func(measure.Progress)) (*measure.Report, error) {
	d, err := measure.Find(ctx, conn, key)
	if err != nil {
		return nil, err
	}
	excluded, err := measure.FindExcluded(ctx, conn, d, exclude)
	if err != nil {
		return nil, err
	}
	r, err := read(ctx, conn, destination.NewService(conn, destination.ServiceConfig{}), d, excluded, progress)
	if err == nil {
		return r.Lift, nil
	}
	if !errors.Is(err, ErrTooLarge) {
		return nil, err
	}
	all, err := measure.Collect(ctx, conn, d, nil, progress)
	if err == nil {
		err = all.Exclude(ctx, conn, excluded)
	}
	if err != nil {
		return nil, err
	}
	return all.Report, nil
}

// read returns a funnel. With an excluded audience, only its Lift is meaningful.
func read(ctx context.Context, conn *bus.Conn, destinations *destination.Service, d *audience.Definition, excluded *measure.Excluded, progress func(measure.Progress)) (*Report, error) {
	r := &Report{Audience: d.Audience, Scope: d.Scope, To: conn.Now().UTC().Truncate(time.Millisecond), Destinations: []Stages{}}
	p, err := readPopulation(ctx, conn, d.Audience)
	if err != nil {
		return nil, err
	}
	mayHaveUnrecordedMerges := d.Scope == "" && slices.ContainsFunc(p.users, user.mayHaveSignedIn)
	if d.Measured() || mayHaveUnrecordedMerges {
		all, err := measure.Collect(ctx, conn, d, p.precedes, progress)
		if err == nil {
			err = all.Exclude(ctx, conn, excluded)
		}
		if err != nil {
			return nil, err
		}
		for key, into := range all.Merged {
			// A device's next visitor is told apart by an enrollment, or else by being a member.
			if d.Measured() || p.users[p.byKey[key]].mayHaveSignedIn() {
				p.merge(key, into)
			}
		}
		if d.Measured() {
			r.Lift, r.From = all.Report, all.Report.Started
			p.enroll(all, r)
		}
	}
	if r.From == nil && len(p.entries) > 0 {
		r.From = new(time.UnixMilli(p.oldest()).UTC())
	}
	if r.From != nil {
		p.dropEndedBefore(r.From.UnixMilli())
	}
	return r, r.addStages(ctx, destinations, d, p)
}

func (r *Report) addStages(ctx context.Context, destinations *destination.Service, d *audience.Definition, p *population) error {
	all, err := destinations.OutcomesOf(ctx, d)
	if err != nil {
		return err
	}
	for _, outcomes := range all {
		if r.Mode != preset.Trigger {
			r.Mode = outcomes.Mode
		}
	}
	treated, withoutEntry := p.treated()
	overall, own := make([]result, len(p.users)), make([]result, len(p.users))
	timely := make([]stage, len(p.users)) // as overall, of the outcomes that bear on the lift
	daily := newDailyCounts()
	for _, outcomes := range all {
		stages, counts := Stages{Destination: outcomes.Name}, outcomes.Mode == r.Mode
		clear(own)
		err := outcomes.Each(ctx, p.entries, func(entry int, o destination.EntryOutcome) {
			u, outcome := p.userOf(entry), resultOf(o)
			own[u].improve(outcome)
			if outcome.stage == delivered {
				stages.Deliveries++
			}
			if counts {
				overall[u].improve(outcome)
				daily.add(p, entry, o)
			}
			if counts && r.inWindow(p.users[u], p.entries[entry], o) {
				timely[u] = max(timely[u], outcome.stage)
			}
		})
		if err != nil {
			return fmt.Errorf("destination %s: %w", outcomes.Name, err)
		}
		stages.count(p, treated, own, withoutEntry)
		r.Destinations = append(r.Destinations, stages)
		if counts {
			r.Overall.Deliveries += stages.Deliveries
		}
	}
	r.Overall.count(p, treated, overall, withoutEntry)
	r.Entered = r.HeldOut + len(treated) + withoutEntry
	if r.Mode == preset.Trigger {
		r.Days = daily.until(r.To)
	}
	if r.Lift != nil && len(all) > 0 {
		r.addDelivery(p, treated, timely)
	}
	return nil
}

// inWindow reports whether an entry's delivery can affect the user's measured conversion. A mirror's copy
// of a membership lasts, so it may precede the enrollment.
func (r *Report) inWindow(u user, e destination.Entry, o destination.EntryOutcome) bool {
	triggeredBeforeEnrollment := r.Mode == preset.Trigger && e.At < u.enrolledAt
	if !u.enrolled || triggeredBeforeEnrollment {
		return false
	}
	earliest := max(e.At, o.Settled)
	if o.Outcome == destination.OutcomePending {
		earliest = r.To.UnixMilli()
	}
	return r.Lift.Goal == nil || earliest < u.enrolledAt+r.Lift.Goal.Within
}

func (r *Report) addDelivery(p *population, treated []int32, timely []stage) {
	d := &measure.Delivery{Mode: string(r.Mode)}
	for _, u := range treated {
		if timely[u] == delivered {
			d.Delivered++
		} else if p.users[u].enrolled && timely[u] != pending && timely[u] != unrecorded {
			d.Missed++
		}
	}
	r.Lift.SetDelivery(d)
}

// count adds some users by their results, and others of whom nothing is recorded.
func (s *Stages) count(p *population, users []int32, results []result, others int) {
	s.Skipped, s.Unrecorded = make(map[destination.Skip]int), others
	for _, u := range users {
		r := results[u]
		if r.open && r.stage <= noAddress {
			s.Open++
		}
		switch r.stage {
		case delivered:
			s.Delivered++
			if p.users[u].converted {
				s.Converted++
			}
		case pending:
			s.Pending++
			if r.skip == destination.QuietHours {
				s.QuietHours++
			}
		case failed:
			s.Failed++
		case unrecorded:
			s.Unrecorded++
		case noAddress:
			s.NoAddress++
		case skipped, merged:
			s.Skipped[r.skip]++
		case earlier:
			s.Earlier++
		}
	}
}
