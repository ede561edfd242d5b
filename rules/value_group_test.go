package rules

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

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

// record applies an event without describing conditions: a value has no truth.
func (u *groupedUser) record(at int64, properties string) {
	u.ev.Begin(u.st, "u", u.set, idle)
	u.ev.At(at)
	u.ev.Greet()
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
