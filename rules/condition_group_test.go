package rules

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// groupedUser feeds events to one condition with per.
type groupedUser struct {
	*subject
	t   *testing.T
	seq uint64
}

func newGroupedUser(t *testing.T, when string) *groupedUser {
	t.Helper()
	return newGroupedUserOf(t, "audience: a\nwhen: "+when)
}

func newGroupedUserOf(t *testing.T, definition string) *groupedUser {
	t.Helper()
	defs, err := Parse("f", []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	set, err := Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	return &groupedUser{subject: newSubject(set, fewOccurrences), t: t}
}

func (u *groupedUser) event(at int64, name, properties string) func(*Evaluator) {
	ev, err := u.set.DecodeEvent(fmt.Appendf(nil, `{"event":%q,"userId":"u","properties":{%s}}`, name, properties), membership.JSON)
	if err != nil {
		u.t.Fatal(err)
	}
	u.seq++
	seq := u.seq
	ev.Timestamp = at
	return func(e *Evaluator) { e.Count(ev, seq, 0, true) }
}

func (u *groupedUser) send(at int64, name, properties string) membership.Reason {
	u.apply(at, u.event(at, name, properties))
	return u.ev.reason(0)
}

func TestGroupLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		padding, fit int
	}{"occurrences": {0, audience.OccurrencesMax}, "key bytes": {1024 - 4, audience.GroupKeyBytesMax / 1024}} {
		u := newGroupedUser(t, "{event: A, per: k, since: B, within: lifetime}")
		for i := range c.fit + 2 {
			got := u.send(int64(1+i), "A", fmt.Sprintf(`"k":"%04d%s"`, i, strings.Repeat("x", c.padding)))
			if got.Observed != min(i+1, c.fit) || got.Inexact != (i >= c.fit) {
				t.Fatalf("%s: after %d events: got %+v", name, i+1, got)
			}
		}
		u.reload(t)
		if got := u.send(10_000, "B", ""); got.Observed != 0 || got.Inexact {
			t.Errorf("%s: after since: got %+v, want an exact 0", name, got)
		}
	}
}

func TestOneEventWithTooManyGroupsIsInexact(t *testing.T) {
	t.Parallel()
	var numbers []string
	for i := range 100 {
		numbers = append(numbers, fmt.Sprint(i))
	}
	u := newGroupedUser(t, "{sum: n, of: A, per: k, gt: 0}")
	got := u.send(1, "A", fmt.Sprintf(`"k":[%s],"n":[%[1]s]`, strings.Join(numbers, ",")))
	if !got.Inexact || len(u.st.references) != audience.OccurrencesMax {
		t.Errorf("got %+v with %d occurrences", got, len(u.st.references))
	}
}

// A streak stays exact however many events a day has.
func TestGroupedCountKeepsLittle(t *testing.T) {
	t.Parallel()
	for per, want := range map[string]int{"{calendar: day}": 3 * 3, "{calendar: day, tz: {trait: zone}}": 3 * 96 * 3, "k": 5 * 3} {
		u := newGroupedUser(t, "{event: A, count: 2, groups: 3, within: 7d, per: "+per+"}")
		var got membership.Reason
		for i := range int64(3 * 24 * 60) {
			got = u.send(1+i*60_000, "A", fmt.Sprintf(`"k":%d`, i%5))
		}
		if !got.True || got.Inexact || len(u.st.references) != want {
			t.Errorf("%s: got %+v with %d occurrences, want %d", per, got, len(u.st.references), want)
		}
	}
}

// The exit is exact even if it lies beyond the occurrences that one evaluation examines.
func TestGroupDeadlineBeyondLookahead(t *testing.T) {
	t.Parallel()
	const events = 4 * groupLookahead
	const exit = events - 1 + 3_600_000
	for _, groups := range []int64{2, events / 2, events} {
		u := newGroupedUser(t, "{sum: n, of: A, per: k, gt: 0, groups: 2, within: 1h}")
		for i := range int64(events) {
			u.send(1+i, "A", fmt.Sprintf(`"k":%d,"n":1`, i%groups))
		}
		if x, _ := Explain(u.st, "u", u.set, idle, u.now, "a", nil); x.Changes == nil || *x.Changes != exit {
			t.Errorf("%d groups: explain: got %+v, want a change at %d", groups, x, exit)
		}
		if got := u.apply(2*exit, func(*Evaluator) {}); strings.Count(got, "changed") != 1 || !strings.HasPrefix(got, fmt.Sprint("changed ", exit, " ")) {
			t.Errorf("%d groups: got %s, want one exit at %d", groups, got, exit)
		}
	}
}

// An event that one history keeps for only some of its groups is completed by another.
func TestGroupsJoinPartlyKeptEvents(t *testing.T) {
	t.Parallel()
	u := newGroupedUser(t, "{event: A, per: k, groups: 2, within: lifetime}")
	both := u.event(1, "A", `"k":["x","y"]`)
	u.apply(1, both)
	u.apply(1, func(e *Evaluator) {
		e.drop(0, 0, 1)
		_ = e.MergeHistory(&Transfer{history: e.OnEmptyState(func() { both(e) })})
	})
	if got := u.ev.reason(0); !got.True || len(u.st.references) != 2 {
		t.Errorf("got %+v with %d occurrences", got, len(u.st.references))
	}
}

// TestGroupIndexChangesNothing compares an index that follows every change with one that is
// rebuilt for each evaluation, through late events, merges, undone steps and reloads.
func TestGroupIndexChangesNothing(t *testing.T) {
	t.Parallel()
	indexed, changes := 0, 0
	for seed := range *summaryCases {
		r := dice{rand.New(rand.NewPCG(seed, 1))}
		when := r.groupedCondition()
		set := newGroupedUser(t, when).set
		set.conds[0].leaf.(*groupLeaf).keep = int(r.one(20, audience.OccurrencesMax))
		fast, plain := newSubject(set, r.IntN(4)), newSubject(set, math.MaxInt32)
		gapMax, lateMax := r.one(0, 100, 700, 12_000, 4_000_000), r.one(0, 500, 9999, 1_000_000)
		at := int64(dayMillis - 20_000)
		for i := range 100 {
			at += r.Int64N(gapMax + 1)
			step := r.step(t, set, at, at-r.Int64N(lateMax+1), uint64(i+1))
			switch zone := r.word("UTC", "Asia/Kolkata", "America/Denver"); r.IntN(30) {
			case 0:
				fast.reload(t)
			case 1:
				step = func(e *Evaluator) {
					_ = e.Update(&TraitUpdate{Traits: map[string]any{"zone": zone}}, at, uint64(i+1), 0)
				}
			case 2, 3:
				fast.undo(t, at, step)
			}
			got, want := fast.apply(at, step), plain.apply(at, step)
			if got != want || string(fast.encoded()) != string(plain.encoded()) {
				t.Fatalf("seed %d, step %d: %s\ngot  %s\nwant %s", seed, i, when, got, want)
			}
			indexed, changes = indexed+len(fast.st.summaries), changes+strings.Count(got, "changed")
		}
	}
	if indexed == 0 || changes == 0 {
		t.Errorf("%d steps with an index, %d transitions: want some of both", indexed, changes)
	}
}

func (r dice) groupedCondition() string {
	compared := fmt.Sprintf("%s: %d", r.word("gte", "lt", "eq", "neq"), r.one(1, 2, 4, 9))
	measure := "event: [A, B, C], count: {" + compared + "}"
	if r.IntN(3) > 0 {
		measure = fmt.Sprintf("%s: %s, of: [A, B, C], %s", r.word("sum", "avg", "min", "max", "distinct"), r.word("n", "price"), compared)
	}
	return fmt.Sprintf("{%s, per: %s, groups: %d, within: %s%s}", measure,
		r.word("sku", "n", "price", "{calendar: day}", "{calendar: day, tz: {trait: zone}}"), r.one(1, 1, 2, 3),
		r.word("session", "lifetime", "2s", "20s", "2d", "{session: true, last: 8s}", "{this: day, tz: {trait: zone}}"),
		r.word("", "", ", since: {event: D, where: {n: 1}}"))
}

func TestGroupSumOfHugeNumbers(t *testing.T) {
	t.Parallel()
	sum := &aggregateLeaf{kind: audience.Sum}
	var tl tally
	for _, step := range []struct {
		x    float64
		sign int
		want float64
	}{{0.1, 1, 0.1}, {1e308, 1, 1e308}, {1e308, 1, math.Inf(1)}, {-1e308, 1, 1e308}, {1e308, -1, 0.1}} {
		tl.count(sum, math.Float64bits(step.x), step.sign)
		if got := tl.result(sum); got != step.want {
			t.Errorf("after %d x %g: got %g, want %g", step.sign, step.x, got, step.want)
		}
	}
}

func newGroupValue(t *testing.T, value string) *groupedUser {
	t.Helper()
	return newGroupedUserOf(t, "attribute: top\nvalue: "+value)
}

func TestGroupValue(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"{event: A, per: k, within: lifetime}":                                       `[{"key":"b","value":2},{"key":"a","value":2},{"key":"c","value":1},{"key":"d","value":1}]`,
		"{event: A, per: k, keep: 1, within: lifetime}":                              `[{"key":"b","value":2}]`,
		"{event: A, per: k, count: {eq: 1}, within: lifetime}":                       `[{"key":"c","value":1},{"key":"d","value":1}]`,
		"{event: A, per: k, count: 3, within: lifetime}":                             `null`,
		"{event: A, per: k, within: 36h}":                                            `[{"key":"b","value":1},{"key":"c","value":1},{"key":"d","value":1}]`,
		"{sum: n, of: A, per: k, gt: 0, within: lifetime}":                           `[{"key":"b","value":9},{"key":"a","value":0.3}]`,
		"{event: A, per: {calendar: week}, within: lifetime}":                        `[{"key":"1969-12-29","value":3},{"key":"1970-01-05","value":2}]`,
		"{event: A, per: {calendar: month, tz: America/Denver}, within: lifetime}":   `[{"key":"1970-01","value":4},{"key":"1969-12","value":1}]`,
		"{max: n, of: A, per: {calendar: day, tz: Asia/Tokyo}, keep: 1, within: 9d}": `[{"key":"1970-01-06","value":5}]`,
	} {
		u := newGroupValue(t, value)
		for _, e := range []struct {
			day        int64
			properties string
		}{{0, `"k":"a","n":0.1`}, {1, `"k":"b","n":4`}, {2, `"k":"a","n":0.2`}, {4, `"k":["d","c"],"n":-1`}, {5, `"k":"b","n":5`}} {
			u.record(1+e.day*dayMillis, e.properties)
		}
		if got, err := json.Marshal(u.ev.Attributes(false).Values["top"]); err != nil || string(got) != want {
			t.Errorf("%s:\ngot  %s, %v\nwant %s", value, got, err, want)
		}
	}
}

// record applies an event without describing conditions: a value has no result.
func (u *groupedUser) record(at int64, properties string) {
	u.ev.Begin(u.st, "u", u.set, idle)
	u.ev.At(at)
	u.ev.InitKey()
	u.event(at, "A", properties)(u.ev)
	u.ev.Evaluate()
}

func TestGroupValueLength(t *testing.T) {
	t.Parallel()
	for keep, inexact := range map[string]int{"": 1, ", keep: 100": 0} {
		u := newGroupValue(t, "{event: A, per: k, within: 1h"+keep+"}")
		for i := range int64(3 * audience.KeepMax) {
			u.record(1+i, fmt.Sprintf(`"k":%d`, i%(audience.KeepMax+1)))
		}
		got := u.ev.Attributes(false)
		list, _ := got.Values["top"].([]any)
		if len(list) != audience.KeepMax || len(got.Inexact) != inexact || got.ExpiresAt == nil || got.ExpiresAt.UnixMilli() != 1+3_600_000 {
			t.Fatalf("%q: got %d groups, inexact %v, expiry %v", keep, len(list), got.Inexact, got.ExpiresAt)
		}
		if first := list[0].(map[string]any); first["key"] != "97" || first["value"] != 3.0 {
			t.Errorf("%q: the first is %v, want the latest of those with 3", keep, first)
		}
	}
}

func TestGroupValueRefusals(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"attribute: a\nvalue: {event: A, per: k, groups: 2}", "attribute: a\nvalue: {event: A, keep: 2}",
		"audience: a\nwhen: {event: A, per: k, keep: 2}", "audience: a\nwhen: {sum: n, of: A, per: k}",
	} {
		if _, err := Parse("f", []byte(text)); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
