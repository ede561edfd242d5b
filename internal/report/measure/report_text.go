package measure

import (
	"fmt"
	"io"
	"math"
	"math/big"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

func goalLabel(m *audience.Match) string {
	if label, named := strings.CutPrefix(m.Label(), "event "); named && len(m.Names) > 0 {
		return label
	}
	return m.Label()
}

// sentence states the result without statistical terms.
func (r *Report) sentence() string {
	t, h := &r.Treated, &r.HeldOut
	d := r.RateDifference
	switch r.Verdict {
	case NoGoal:
		return fmt.Sprintf("So far %d treated and %d held-out users are enrolled, but the audience has no goal to compare them by.", t.Enrolled, h.Enrolled)
	case NoHoldout:
		if t.Closed == 0 {
			return fmt.Sprintf("No user's %s goal window has closed yet, and without a holdout there will be no lift to measure.", audience.Millis(r.Goal.Within))
		}
		return fmt.Sprintf("%s%% of users converted, but without a holdout there is no telling how many would have anyway.", percent(t.Rate))
	case TooEarly:
		return "Too early to tell: " + r.lacks() + "."
	case Inconclusive:
		return fmt.Sprintf("No clear difference: %s%% of treated and %s%% of held-out users converted, and the true effect is likely between %s and %s percentage points.",
			percent(t.Rate), percent(h.Rate), signed(d.Low), signed(d.High))
	}
	direction, near, far := "raised", d.Low, d.High
	if r.Verdict == Lower {
		direction, near, far = "lowered", -d.High, -d.Low
	}
	return fmt.Sprintf("The campaign %s conversion from %s%% to %s%%, and the true change is likely between %s and %s percentage points.",
		direction, percent(h.Rate), percent(t.Rate), percent(near), percent(far))
}

// reach says how many treated users the campaign reached, as far as that is known.
func (r *Report) reach() string {
	how := "with an entry that a trigger would send (deliveries are unknown)"
	reached, missed := r.Reached, r.Unreached
	if d := r.Delivery; d != nil {
		how = "reached by a " + d.Mode + "'s delivery"
		reached, missed = d.Delivered, d.Missed
	}
	line := fmt.Sprintf("treated users %s: %d of %d", how, reached, r.Treated.Enrolled)
	if rest := r.Treated.Enrolled - reached - missed; rest > 0 {
		line += fmt.Sprintf(" (pending or not recorded for %d)", rest)
	}
	return line
}

// lacks says why a report is too early.
func (r *Report) lacks() string {
	t, h := &r.Treated, &r.HeldOut
	switch {
	case t.Enrolled+h.Enrolled == 0:
		return "nobody is enrolled yet"
	case min(t.Closed, h.Closed) < closedMin:
		return fmt.Sprintf("the %s goal window has closed for %d treated and %d held-out users, and each group needs %d",
			audience.Millis(r.Goal.Within), t.Closed, h.Closed, closedMin)
	default:
		return fmt.Sprintf("%d of %d users converted, and a comparison needs %d conversions", t.Converted+h.Converted, t.Closed+h.Closed, conversionsMin)
	}
}

// percent writes a fraction as a percentage with one decimal, or with two significant digits
// if it is below 1%, so that nothing but zero reads as zero.
func percent(fraction float64) string {
	x, decimals := 100*fraction, 1
	if size := math.Abs(x); size > 0 && size < 1 {
		decimals = 1 - int(math.Floor(math.Log10(size)))
	}
	return decimal(x, decimals)
}

// decimal rounds halves away from zero, as the console does. The fmt package would round 6.25 down.
func decimal(x float64, decimals int) string {
	shortest := strconv.FormatFloat(x, 'g', -1, 64)
	if exact, finite := new(big.Rat).SetString(shortest); finite {
		return exact.FloatString(decimals)
	}
	return shortest
}

func signedAmount(x float64) string {
	if x >= 0 {
		return "+" + decimal(x, 2)
	}
	return decimal(x, 2)
}

func signed(fraction float64) string {
	if fraction > 0 {
		return "+" + percent(fraction)
	}
	return percent(fraction)
}

// WriteText writes the report as a table, followed by its summary.
func (r *Report) WriteText(to io.Writer) error {
	var b strings.Builder
	b.WriteString(string(r.Audience))
	if r.HoldoutPercent > 0 {
		fmt.Fprintf(&b, ", %v%% held out", r.HoldoutPercent)
	}
	if r.Goal != nil {
		fmt.Fprintf(&b, ", goal %q within %s", r.Goal.Event, audience.Millis(r.Goal.Within))
	}
	if r.Scope != "" {
		fmt.Fprintf(&b, "\neach user below is one %s", r.Scope)
	}
	b.WriteString("\n")
	if r.Started != nil {
		fmt.Fprintf(&b, "started %s, ", r.Started.Format(time.RFC3339))
	}
	fmt.Fprintf(&b, "as of %s\n\n", r.AsOf.Format(time.RFC3339))
	r.writeTable(&b)
	b.WriteString("\n")
	if d := r.RateDifference; d != nil {
		fmt.Fprintf(&b, "conversion rate: %s points (95%% interval %s to %s)\n", signed(d.Estimate), signed(d.Low), signed(d.High))
	}
	if d := r.RevenueDifference; d != nil {
		fmt.Fprintf(&b, "revenue per user: %s (95%% interval %s to %s)\n", signedAmount(d.Estimate), signedAmount(d.Low), signedAmount(d.High))
	}
	if r.Treated.Enrolled > 0 {
		fmt.Fprintln(&b, r.reach())
	}
	if x := r.Excluded; x != nil {
		fmt.Fprintf(&b, "excluded as members of %s: %d treated, %d held out\n", x.Audience, x.Treated, x.HeldOut)
		if x.Later > 0 {
			fmt.Fprintf(&b, "still counted, because they joined %s after their enrollment: %d\n", x.Audience, x.Later)
		}
	}
	if r.Mixed > 0 {
		fmt.Fprintf(&b, "users with ids in both groups, counted in their first: %d\n", r.Mixed)
	}
	if r.Unreadable > 0 {
		fmt.Fprintf(&b, "damaged snapshots, left out: %d\n", r.Unreadable)
	}
	_, err := fmt.Fprintln(to, b.String()+r.Summary)
	return err
}

func (r *Report) writeTable(b *strings.Builder) {
	rows := [][]string{{"GROUP", "ENROLLED", "WINDOW CLOSED", "CONVERTED", "RATE", "REVENUE", "PER USER"}, r.Treated.row("treated")}
	if r.HoldoutPercent > 0 {
		rows = append(rows, r.HeldOut.row("held out"))
	}
	columns := len(rows[0])
	if r.Goal == nil {
		columns = 2
	} else if !r.Goal.hasRevenue() {
		columns -= 2
	}
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		_, _ = fmt.Fprintln(table, strings.Join(row[:columns], "\t")) // a Builder does not fail
	}
	_ = table.Flush()
}

func (a *Arm) row(name string) []string {
	row := []string{name, strconv.Itoa(a.Enrolled), strconv.Itoa(a.Closed)}
	if a.Closed == 0 {
		return append(row, "-", "-", "-", "-")
	}
	return append(row, strconv.Itoa(a.Converted), percent(a.Rate)+"%", decimal(a.Revenue, 2), decimal(a.RevenuePerPerson, 2))
}
