// Package funnel accounts for every user who entered an audience: held out, or how far their
// message came.
//
// A funnel keeps no counters, which a crash or a retry would put out of step. [Read] joins three
// stored sources: the audience's transitions, the enrollments in the users' snapshots, and the
// destinations' outcomes. It then puts each user into exactly one stage, so the stages add up.
package funnel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination"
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

	Entered      int      `json:"entered" doc:"The held-out users, and those of all stages."`
	HeldOut      int      `json:"heldOut"`
	Overall      Stages   `json:"overall" doc:"Each user at the destination where they came furthest."`
	Destinations []Stages `json:"destinations" nullable:"false" doc:"The same users at each stored destination of the audience, by name."`

	ConvertedTreated int             `json:"convertedTreated" doc:"Treated users who have converted, also if their goal window is open or nothing was delivered."`
	ConvertedHeldOut int             `json:"convertedHeldOut"`
	Lift             *measure.Report `json:"lift,omitempty" doc:"Absent without a holdout and a goal."`
}

// Stages divides the users who were not held out. A user with several entries counts in the first
// stage that one of them has reached.
type Stages struct {
	Destination string                   `json:"destination,omitempty"`
	Delivered   int                      `json:"delivered"`
	Pending     int                      `json:"pending" doc:"Not yet attempted, or waiting for a retry."`
	Failed      int                      `json:"failed" doc:"A dead letter that no redrive has delivered."`
	Unrecorded  int                      `json:"unrecorded" doc:"The outcome was lost in a crash, or it or the entry is no longer kept."`
	NoAddress   int                      `json:"noAddress"`
	Skipped     map[destination.Skip]int `json:"skipped" doc:"By the reason of the latest skip, except no_address."`
	Earlier     int                      `json:"earlier" doc:"They entered before the destination was added, or there is none."`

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
}

func resultOf(o destination.Outcome, skip destination.Skip) result {
	switch {
	case o == destination.OutcomeDelivered:
		return result{stage: delivered}
	case o == destination.OutcomePending:
		return result{stage: pending}
	case o == destination.OutcomeFailed:
		return result{stage: failed}
	case o == destination.OutcomeUnrecorded:
		return result{stage: unrecorded}
	case o == destination.OutcomeEarlier:
		return result{stage: earlier}
	case skip == destination.SkipNoAddress:
		return result{stage: noAddress}
	case skip == destination.SkipMerged:
		return result{merged, skip}
	}
	return result{skipped, skip}
}

func (r *result) improve(other result) {
	if other.stage >= r.stage {
		*r = other
	}
}

// Read returns an audience's funnel. The error wraps [bus.ErrUnknownAudience] if there is no such
// audience, and [ErrTooLarge] if it has too many entries.
func Read(ctx context.Context, conn *bus.Conn, destinations *destination.Service, key membership.AudienceKey) (*Report, error) {
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(definitions, func(d *audience.Definition) bool { return d.Audience == key && d.IsAudience() })
	if i < 0 {
		return nil, fmt.Errorf("%w: %q", bus.ErrUnknownAudience, audience.ClipWord(string(key)))
	}
	d := definitions[i]
	r := &Report{Audience: key, Scope: d.Scope, To: conn.Now().UTC().Truncate(time.Millisecond), Destinations: []Stages{}}
	p, err := readPopulation(ctx, conn, key)
	if err != nil {
		return nil, err
	}
	if d.Measured() {
		all, err := measure.Collect(ctx, conn, d, p.has, nil)
		if err != nil {
			return nil, err
		}
		r.Lift, r.From = all.Report, all.Report.Started
		for key, into := range all.Merged { // an ID that had exited has no transition for its merge
			p.merge(key, into)
		}
		p.enroll(all, r)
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
	treated, withoutEntry := p.treated()
	overall, own := make([]result, len(p.users)), make([]result, len(p.users))
	var current *Stages
	finish := func() {
		if current != nil {
			current.count(p, treated, own, withoutEntry)
			r.Overall.Deliveries += current.Deliveries
			r.Destinations = append(r.Destinations, *current)
			clear(own)
		}
	}
	err := destinations.EntryOutcomes(ctx, d, p.entries, func(name string) func(int, destination.Outcome, destination.Skip) {
		finish()
		current = &Stages{Destination: name}
		return func(entry int, o destination.Outcome, skip destination.Skip) {
			user, outcome := p.userOf(entry), resultOf(o, skip)
			own[user].improve(outcome)
			overall[user].improve(outcome)
			if outcome.stage == delivered {
				current.Deliveries++
			}
		}
	})
	finish()
	r.Overall.count(p, treated, overall, withoutEntry)
	r.Entered = r.HeldOut + len(treated) + withoutEntry
	return err
}

// count adds some users by their results, and others of whom nothing is recorded.
func (s *Stages) count(p *population, users []int32, results []result, others int) {
	s.Skipped, s.Unrecorded = make(map[destination.Skip]int), others
	for _, u := range users {
		switch r := results[u]; r.stage {
		case delivered:
			if s.Delivered++; p.users[u].converted {
				s.Converted++
			}
		case pending:
			s.Pending++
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
