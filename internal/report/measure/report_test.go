package measure

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func near(got Interval, low, high float64) bool {
	return math.Abs(got.Low-low) <= 0.00005 && math.Abs(got.High-high) <= 0.00005
}

// The values are those of table II, method 10, in Newcombe, Statistics in Medicine 17 (1998), 873-890.
func TestNewcombeMatchesPublishedValues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		k1, n1, k2, n2 int
		low, high      float64
	}{
		{56, 70, 48, 80, 0.0524, 0.3339},
		{9, 10, 3, 10, 0.1705, 0.8090},
		{6, 7, 2, 7, 0.0582, 0.8062},
		{5, 56, 0, 29, -0.0381, 0.1926},
		{0, 10, 0, 20, -0.1611, 0.2775},
		{0, 10, 0, 10, -0.2775, 0.2775},
		{10, 10, 0, 20, 0.6791, 1},
	} {
		a, b := wilson(c.k1, c.n1), wilson(c.k2, c.n2)
		if got := newcombe(a, b); !near(got, c.low, c.high) || !near(newcombe(b, a), -c.high, -c.low) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
	if got := wilson(81, 263); !near(got, 0.2553, 0.3662) { // the same volume, 857-872
		t.Errorf("Wilson interval of 81 in 263: got %+v", got)
	}
}

func TestMeanDifference(t *testing.T) {
	t.Parallel()
	var a, b sample
	for _, x := range []float64{1, 2, 3} { // variance 1
		a.add(1e9 + x)
		b.add(1e9 + 2*x) // variance 4
	}
	radius := 1.959964 * math.Sqrt(5.0/3)
	if got := meanDifference(&a, &b); got.Estimate != -2 || !near(got, -2-radius, -2+radius) {
		t.Errorf("got %+v", got)
	}
}

func parse(t testing.TB, source string) []*audience.Definition {
	t.Helper()
	definitions, err := rules.Parse("", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return definitions
}

// group returns n enrollments of one instant, of which some converted with a revenue of 50.
func group(heldOut bool, n, converted int, at int64) []rules.Enrollment {
	return slices.Concat(
		slices.Repeat([]rules.Enrollment{{At: at, HeldOut: heldOut, Converted: true, Revenue: 50}}, converted),
		slices.Repeat([]rules.Enrollment{{At: at, HeldOut: heldOut}}, n-converted))
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	const holdout, goal = "holdout: {percent: 10}\n", "goal: {event: Bought, within: 1s, sum: total}\n"
	const closed, open = 1000, 1001 // enrollments, as of 2000
	for _, c := range []struct {
		name, settings   string
		treated, heldOut []rules.Enrollment
		verdict          Verdict
		figures          string // in the summary
	}{
		{"nobody", holdout + goal, nil, nil, TooEarly, ""},
		{"open windows", holdout + goal, group(false, 900, 900, open), group(true, 100, 0, open), TooEarly, "1s"},
		{"a small group", holdout + goal, group(false, 900, 900, closed), group(true, 29, 0, closed), TooEarly, "29"},
		{"few conversions", holdout + goal, group(false, 900, 0, closed), group(true, 100, 9, closed), TooEarly, "9 of 1000"},
		{"higher", holdout + goal, group(false, 70, 56, closed), group(true, 80, 48, closed), Higher, "5.2 and 33.4"},
		{"lower", holdout + goal, group(false, 80, 48, closed), group(true, 70, 56, closed), Lower, "5.2 and 33.4"},
		{"equal", holdout + goal, group(false, 90000, 90, closed), group(true, 10000, 10, closed), Inconclusive, "0.10%"},
		{"no goal", holdout, group(false, 9, 0, closed), group(true, 1, 0, closed), NoGoal, "9"},
		{"no holdout", goal, group(false, 10, 3, closed), nil, NoHoldout, "30.0%"},
		{"no holdout, open windows", goal, group(false, 10, 3, open), nil, NoHoldout, "1s"},
	} {
		d := parse(t, "audience: a\nwhen: {event: A}\n"+c.settings)[0]
		r := newReport(d, slices.Concat(c.treated, c.heldOut), time.UnixMilli(2000))
		var text strings.Builder
		if err := r.WriteText(&text); err != nil {
			t.Fatal(err)
		}
		if r.Verdict != c.verdict || r.Treated.Enrolled != len(c.treated) || r.HeldOut.Enrolled != len(c.heldOut) ||
			!strings.Contains(r.Summary, c.figures) || strings.Contains(text.String(), "NaN") {
			t.Errorf("%s: %s\n%s", c.name, r.Verdict, &text)
		}
		if c.verdict == Higher && (r.Treated.Revenue != 2800 || r.HeldOut.RevenuePerPerson != 30 || math.Abs(r.RevenueDifference.Estimate-10) > 1e-9) {
			t.Errorf("%s:\n%s", c.name, &text)
		}
	}
}

func TestReportsSayWhoWasReached(t *testing.T) {
	t.Parallel()
	d := parse(t, "audience: a\nwhen: {event: A}\nholdout: {percent: 10}\ngoal: {event: Bought, within: 1s}")[0]
	for _, c := range []struct {
		treated       []rules.Enrollment
		line, summary string
	}{
		{[]rules.Enrollment{{Reached: true}, {Reached: true}}, ": 2 of 2\n", ""},
		{[]rules.Enrollment{{Reached: true}, {Unreached: true}, {Unreached: true}}, ": 1 of 3\n", "2 of the 3 treated"},
		{[]rules.Enrollment{{Reached: true}, {}}, ": 1 of 2 (pending or not recorded for 1)\n", ""},
	} {
		r := newReport(d, append(c.treated, rules.Enrollment{HeldOut: true}), time.UnixMilli(2000))
		var text strings.Builder
		if err := r.WriteText(&text); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text.String(), c.line) || !strings.Contains(r.Summary, c.summary) || strings.Contains(r.Summary, "trigger") != (c.summary != "") {
			t.Errorf("%+v:\n%s", c.treated, &text)
		}
	}
}

func TestHalvesRoundAsInTheConsole(t *testing.T) {
	t.Parallel()
	for fraction, want := range map[float64]string{0.0625: "6.3", -0.0625: "-6.3", 0.3125: "31.3", 0.0624: "6.2", 0.00125: "0.13", 0: "0.0"} {
		if got := percent(fraction); got != want {
			t.Errorf("percent(%v) = %s, want %s", fraction, got, want)
		}
	}
}

func TestSummaryCallsOnlyASizeableShareDiluted(t *testing.T) {
	t.Parallel()
	for missed, want := range map[int]string{
		1:  " 1 of the 274 treated users got nothing from a trigger in time, which matters little.",
		13: " 13 of the 274 treated users got nothing from a trigger in time, which matters little.",
		14: " The result is diluted, and understates the effect of a delivery: 14 of the 274 treated users got nothing from a trigger in time.",
	} {
		r := Report{HoldoutPercent: 50, Treated: Arm{Enrolled: 274}, Verdict: NoGoal}
		r.SetDelivery(&Delivery{Mode: "trigger", Delivered: 274 - missed, Missed: missed})
		if got := strings.TrimPrefix(r.Summary, r.sentence()); got != want || !r.Diluted {
			t.Errorf("%d missed: got %q and the field diluted %t, want %q and true", missed, got, r.Diluted, want)
		}
	}
}
