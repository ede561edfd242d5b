// Package measure reports the lift of an audience: how its treated users converted,
// compared with those who were held out.
//
// Enrollments and conversions are part of each user's state. [Collect] reads them in one pass
// over the stored snapshots, which activates no user and needs no running node.
package measure

import (
	"fmt"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Verdict is the conclusion of a [Report].
type Verdict string

// The verdicts.
const (
	TooEarly     Verdict = "too_early"
	Higher       Verdict = "higher" // treated users convert more often
	Lower        Verdict = "lower"
	Inconclusive Verdict = "inconclusive" // the interval includes zero
	NoHoldout    Verdict = "no_holdout"
	NoGoal       Verdict = "no_goal"
)

// A report is [TooEarly] with fewer closed windows than closedMin in a group, or fewer
// conversions than conversionsMin in both together.
const (
	closedMin      = 30
	conversionsMin = 10
)

// dilutedPercentMin is the share of treated users without a delivery from which a summary calls the result
// diluted. The measured effect shrinks by about that share, so less is lost in the interval's width.
const dilutedPercentMin = 5

// Report is the result of an audience's current measurement.
type Report struct {
	Audience       membership.AudienceKey `json:"audience"`
	Scope          string                 `json:"scope,omitempty" doc:"The entity whose keys are enrolled and counted in place of users."`
	HoldoutPercent float64                `json:"holdoutPercent" doc:"0 without a holdout."`
	Goal           *Goal                  `json:"goal,omitempty"`
	AsOf           time.Time              `json:"asOf" doc:"Every message ingested before this time is included."`
	Started        *time.Time             `json:"started,omitempty" doc:"The first enrollment."`
	Treated        Arm                    `json:"treated"`
	HeldOut        Arm                    `json:"heldOut"`
	Reached        int                    `json:"reached" doc:"Treated users who entered in a way that a trigger sends, before their goal window closed. For what was sent, see delivery."`
	Unreached      int                    `json:"unreached" doc:"Treated users who were members already, or entered by an edit or an import. Those enrolled before this was recorded are in neither count."`
	Mixed          int                    `json:"mixed" doc:"Enrolled users whose merged ids were in both groups. Each counts in the group of its first enrollment."`
	Unreadable     int                    `json:"unreadable" doc:"Damaged snapshots, whose users are left out."`

	FormulaFailures int        `json:"formulaFailures,omitempty" doc:"Conversions, also in open windows, for which the goal's formula gave no amount. The revenue lacks them."`
	Excluded        *Exclusion `json:"excluded,omitempty" doc:"The users whom the request left out of all figures."`

	RateDifference    *Interval `json:"rateDifference,omitempty" doc:"Treated minus held out, with the 95% Newcombe interval."`
	RevenueDifference *Interval `json:"revenueDifference,omitempty" doc:"Revenue per user, treated minus held out, with the 95% normal interval. Absent until each group has 10 conversions."`
	Verdict           Verdict   `json:"verdict" enum:"too_early,higher,lower,inconclusive,no_holdout,no_goal"`
	Summary           string    `json:"summary" doc:"The result in one sentence, and one more for each reason to doubt it."`
	Diluted           bool      `json:"diluted,omitempty" doc:"The comparison includes treated users who got nothing: delivery.missed or, without delivery, unreached."`
	Delivery          *Delivery `json:"delivery,omitempty" doc:"Absent without a stored destination, or with more entries than a funnel reads."`
}

// Delivery divides the treated users by what receivers accepted. For the rest, it is pending or no longer recorded.
type Delivery struct {
	Mode      string `json:"mode" enum:"trigger,mirror" doc:"The destinations that count: the triggers or, without any, the mirrors."`
	Delivered int    `json:"delivered" doc:"Treated users with a delivery before their goal window closed."`
	Missed    int    `json:"missed" doc:"Treated users whose entries preceded the destination, were skipped, failed or were not delivered in time."`
}

// SetDelivery records what was delivered, or nil if that is unknown, and writes the summary accordingly.
func (r *Report) SetDelivery(d *Delivery) {
	missed, why := r.Unreached, "were members already or entered by an edit or an import, which a trigger skips"
	if d != nil {
		missed, why = d.Missed, "got nothing from a "+d.Mode+" in time"
	}
	r.Delivery = d
	r.Diluted = missed > 0 && r.HoldoutPercent > 0
	r.Summary = r.sentence()
	if r.Diluted {
		r.Summary += " " + r.dilution(missed, why)
	}
	if r.FormulaFailures > 0 {
		r.Summary += fmt.Sprintf(" The revenue is incomplete: the goal's formula gave no amount for %d of the goal events.", r.FormulaFailures)
	}
	if x := r.Excluded; x != nil && x.Assumed > 0 {
		r.Summary += fmt.Sprintf(" An edit, an import or an upload added %d of the excluded users to %s after their enrollment: if the campaign can affect who is in it, the result is biased.",
			x.Assumed, x.Audience)
	}
}

func (r *Report) dilution(missed int, why string) string {
	who := fmt.Sprintf("%d of the %d treated users %s", missed, r.Treated.Enrolled, why)
	if 100*missed < dilutedPercentMin*r.Treated.Enrolled {
		return who + ", which matters little."
	}
	return fmt.Sprintf("The result is diluted, and understates the effect of a delivery: %s.", who)
}

// Goal describes an audience's goal.
type Goal struct {
	Event   string `json:"event" doc:"The goal's events, in words."`
	Within  int64  `json:"withinMs"`
	Sum     string `json:"sum,omitempty" doc:"The property that is revenue."`
	Formula string `json:"formula,omitempty" doc:"The formula that gives the revenue, in place of sum."`
}

func (g *Goal) hasRevenue() bool { return g.Sum != "" || g.Formula != "" }

// Arm is the result of one group.
type Arm struct {
	Enrolled         int     `json:"enrolled"`
	Closed           int     `json:"closed" doc:"Users whose goal window has closed. The other figures cover only these."`
	Converted        int     `json:"converted"`
	Rate             float64 `json:"rate" doc:"From 0 to 1."`
	RateLow          float64 `json:"rateLow" doc:"The lower bound of the rate's 95% Wilson interval."`
	RateHigh         float64 `json:"rateHigh"`
	Revenue          float64 `json:"revenue"`
	RevenuePerPerson float64 `json:"revenuePerPerson"`
}

// tally adds up the enrollments of one group.
type tally struct {
	enrolled, converted int
	revenue             sample // of those whose window has closed
}

func (t *tally) rate() Interval { return wilson(t.converted, t.revenue.n) }

func (t *tally) arm() Arm {
	arm := Arm{Enrolled: t.enrolled, Closed: t.revenue.n, Converted: t.converted, Revenue: t.revenue.total}
	if arm.Closed > 0 {
		rate := t.rate()
		arm.Rate = rate.Estimate
		arm.RateLow = rate.Low
		arm.RateHigh = rate.High
		arm.RevenuePerPerson = arm.Revenue / float64(arm.Closed)
	}
	return arm
}

// newReport reports on the enrollments of a definition's measurement.
func newReport(d *audience.Definition, enrollments []rules.Enrollment, asOf time.Time) *Report {
	r := &Report{Audience: d.Audience, Scope: d.Scope, AsOf: asOf.UTC().Truncate(time.Millisecond)}
	if d.Holdout != nil {
		r.HoldoutPercent = d.Holdout.Percent
	}
	if d.Goal != nil {
		r.Goal = &Goal{Event: goalLabel(&d.Goal.Match), Within: int64(d.Goal.Within), Sum: d.Goal.Sum, Formula: d.Goal.Formula}
	}
	var treated, heldOut tally
	first := membership.Never
	for _, e := range enrollments {
		t := &treated
		if e.HeldOut {
			t = &heldOut
		}
		t.enrolled++
		first = min(first, e.At)
		if e.Reached {
			r.Reached++
		} else if e.Unreached {
			r.Unreached++
		}
		if e.Mixed {
			r.Mixed++
		}
		r.FormulaFailures += e.FormulaFailures
		if r.Goal == nil || e.At+r.Goal.Within > asOf.UnixMilli() {
			continue // counting early converters alone would raise the rate
		}
		t.revenue.add(e.Revenue)
		if e.Converted {
			t.converted++
		}
	}
	if first != membership.Never {
		r.Started = new(time.UnixMilli(first).UTC())
	}
	r.compare(&treated, &heldOut)
	r.SetDelivery(nil)
	return r
}

func (r *Report) compare(treated, heldOut *tally) {
	r.Treated, r.HeldOut = treated.arm(), heldOut.arm()
	closed := min(r.Treated.Closed, r.HeldOut.Closed)
	if closed > 0 {
		r.RateDifference = new(newcombe(treated.rate(), heldOut.rate()))
	}
	switch {
	case r.Goal == nil:
		r.Verdict = NoGoal
		return
	case r.HoldoutPercent == 0:
		r.Verdict = NoHoldout
		return
	case closed < closedMin || treated.converted+heldOut.converted < conversionsMin:
		r.Verdict = TooEarly
		return
	case r.RateDifference.Low > 0:
		r.Verdict = Higher
	case r.RateDifference.High < 0:
		r.Verdict = Lower
	default:
		r.Verdict = Inconclusive
	}
	// The normal interval needs some orders in each group: without any, a group has no variance.
	if r.Goal.hasRevenue() && min(treated.converted, heldOut.converted) >= conversionsMin {
		r.RevenueDifference = new(meanDifference(&treated.revenue, &heldOut.revenue))
	}
}
