package schedule

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	daytime    = "{hour: {gte: 9, lt: 21}, tz: UTC}"
	ownDaytime = "{hour: {gte: 9, lt: 21}, tz: {trait: timezone}}"
	others     = `
---
{entity: order, id: order_id, events: [Ordered], owned: true}
---
{entity: account, id: account_id, events: [Ordered]}
---
{audience: late, when: {event: Added, within: 1d}, hold_for: 20h}
---
{audience: lingering, when: {event: Added}, linger: 1d}
---
- {audience: day, when: {time: {hour: {gte: 9, lt: 21}}}}
- {audience: day-vip, when: {all: [{audience: day}, {trait: vip, eq: true}]}}
- {audience: day-lingering, when: {audience: day}, linger: 1d}
- {audience: day-once, when: {audience: day}, cooldown: 7d}
- {audience: birthday, when: {trait: born, yearly: true, within_last: 1d}}
- {audience: later, when: {audience: late}, hold_for: 1h}
- {audience: streak, when: {event: Added, within: 2d}, hold_for: 14d}
- {audience: cycle, when: {all: [{audience: cycle}, {audience: cycle}]}}
---
{audience: sale, when: {trait: vip, eq: true}, schedule: {start: 2027-11-26, end: 2027-11-30, tz: Europe/Paris}}
`
)

func parse(t *testing.T, text string) Definitions {
	t.Helper()
	definitions, err := rules.Parse("", []byte(text))
	testutil.Must(t, err)
	all := make(Definitions)
	for _, d := range definitions {
		all[d.Audience] = d
	}
	return all
}

func utc(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse("2006-01-02 15:04", text)
	testutil.Must(t, err)
	return at.UnixMilli()
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	const night = "{any: [{time: {hour: {gte: 21}}}, {time: {hour: {lt: 9}}}]}"
	const vip, byDay = "{trait: vip, eq: true}", ", enter_during: " + daytime
	checkWarnings(t, []warningCase{
		{"when: {all: [" + vip + ", {time: " + daytime + "}]}, hold_for: 12h", "hold_for waits 12h, but the hours of a last at most 12h"},
		{"when: {all: [" + vip + ", {time: " + daytime + "}]}, hold_for: 11h", ""},
		{"when: {any: [" + vip + ", {time: " + daytime + "}]}, hold_for: 8d", ""},
		{"when: " + night + ", hold_for: 11h", ""},
		{"when: " + night + ", hold_for: 1d", "at most 12h"},
		{"when: {not: {time: {weekday: [sat, sun]}}}, hold_for: 6d", "at most 5d"},
		{"when: {none: [" + vip + ", {time: {hour: 3}}]}, hold_for: 1d", "at most 23h"},
		{"when: {any: [{time: " + daytime + "}, {time: " + ownDaytime + "}]}, hold_for: 13h", ""},
		{"when: {held: {time: " + daytime + "}, for: 1d}", "held waits 1d"},
		{"when: {trait: born, yearly: true, within_last: 1d}, hold_for: 1d", "a date matches a for at most 1d"},
		{"when: {trait: began, more_than_ago: 11d, within_last: 14d}, hold_for: 4d", "at most 3d"},
		{"when: {trait: ends, within_next: 7d}, hold_for: 4d", ""},
		{"when: {not: {trait: ends, within_next: 1d}}, hold_for: 4d", ""},

		{"when: {event: Added, within: 2h}" + byDay, "before morning"},
		{"when: {event: Added}, linger: 1d" + byDay, "before morning"},
		{"when: {event: Added, within: {this: day}}" + byDay, "before morning"},
		{"when: {event: Added, count: 0, within: {this: day}}" + byDay, ""},
		{"when: {event: Added, within: 1d}, hold_for: 1h" + byDay, ""},
		{"when: {event: Added, within: 2d}, enter_during: {weekday: [mon, tue], tz: UTC}", "for up to 5d"},
		{"when: {trait: starts, within_next: 3h}" + byDay, "before morning"},
		{"when: " + vip + ", on_session_end: exit" + byDay, "before morning"},
		{"when: {audience: late}, follow: true" + byDay, "before morning"},
		{"when: {audience: lingering}, follow: true" + byDay, ""},
		{"when: {audience: unknown}" + byDay, ""},

		{"scope: order, when: " + vip + ", enter_during: " + ownDaytime, "not of its owner"},
		{"scope: order, when: {time: " + ownDaytime + "}", "not of its owner"},
		{"scope: order, when: " + vip + byDay, ""},
		{"scope: account, when: {time: " + ownDaytime + "}", ""},

		{"when: {audience: sale}, follow: true, schedule: {start: 2027-12-01}", "never has members"},
		{"when: {audience: sale}, follow: true, schedule: {start: '2027-11-30T21:00'}" + byDay, "closed for everybody"},
		{"when: {audience: sale}, follow: true, schedule: {start: '2027-11-30T20:00'}" + byDay, ""},
		{"when: {audience: sale}, follow: true, schedule: {start: '2027-11-30T20:00'}, enter_during: " + ownDaytime, "some time zones"},
		{"when: {audience: sale}, follow: true, enter_during: " + ownDaytime, ""},
	})
}

func TestImpossibleWaitIsFoundThroughReferences(t *testing.T) {
	t.Parallel()
	checkWarnings(t, []warningCase{
		{"when: {audience: day-vip}, hold_for: 1d", "another audience's hours, which last at most 12h"},
		{"when: {audience: day-vip}, hold_for: 11h", ""},
		{"when: {held: {audience: day}, for: 1d}", "held waits 1d"},
		{"when: {audience: day-lingering}, hold_for: 1d", ""},
		{"when: {audience: day, is: not_member}, hold_for: 1d", "at most 12h"},
		{"when: {not: {audience: day-vip}}, hold_for: 1d", ""},
		{"when: {none: [{audience: day-once}]}, hold_for: 1d", ""},
		{"when: {audience: birthday}, hold_for: 2d", "a date matches for at most 1d"},
		{"when: {audience: later}, hold_for: 3h", "lasts at most 3h"},
		{"when: {audience: later}, hold_for: 2h", ""},
		{"when: {audience: late}, hold_for: 1d", ""}, // the linter has warned
		{"when: {audience: lingering}, hold_for: 1d", ""},
		{"when: {audience: streak}, hold_for: 1d", ""},
		{"when: {audience: cycle}, hold_for: 1d", ""},
	})
}

func TestMistypedHoursAreWarnedOf(t *testing.T) {
	t.Parallel()
	const vip = "{trait: vip, eq: true}"
	checkWarnings(t, []warningCase{
		{"when: " + vip + ", enter_during: {hour: {between: [9, 21]}, tz: UTC}", "until 21:59"},
		{"when: " + vip + ", enter_during: {hour: [9, 21], tz: UTC}", "only 09:00 to 09:59, and 21:00 to 21:59"},
		{"when: " + vip + ", enter_during: {hour: {gte: 9}}", "has no tz"},
		{"when: " + vip + ", enter_during: {hour: 9, tz: EST}", "daylight saving"},
		{"when: " + vip + ", enter_during: {hour: 9, tz: {trait: timezone, else: EST}}", "daylight saving"},
		{"when: " + vip + ", enter_during: {hour: [9, 10], tz: CET}", ""},
		{"when: " + vip + ", enter_during: {hour: {in: [23, 0]}, tz: UTC}", ""}, // the console's 23:00 to 01:00
		{"when: " + vip + ", enter_during: {hour: {between: [0, 23]}}", ""},
		{"when: {time: {hour: {between: [9, 21]}}}", ""},
	})
}

// warningCase has an audience's fields, and a part of its only warning, or "" if it gets none.
type warningCase struct{ fields, want string }

func checkWarnings(t *testing.T, cases []warningCase) {
	t.Helper()
	for _, c := range cases {
		all := parse(t, "{audience: a, "+c.fields+"}"+others)
		got := Warnings(all["a"], all, audience.SessionIdle)
		if c.want == "" && len(got) == 0 {
			continue
		}
		if c.want == "" || len(got) != 1 || !strings.Contains(got[0].Message, c.want) || !got[0].Lenient {
			t.Errorf("%s: got %v, want %q", c.fields, got, c.want)
		}
	}
}

func TestRecipesGetNoWarning(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/recipes.md")
	testutil.Must(t, err)
	for _, block := range strings.Split(string(page), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		all := parse(t, text)
		for key, d := range all {
			if got := Warnings(d, all, audience.SessionIdle); len(got) > 0 {
				t.Errorf("%s: got %v, want no warning", key, got)
			}
		}
	}
}

func TestFollowerEndsWithItsOriginal(t *testing.T) {
	t.Parallel()
	all := parse(t, "{audience: a, follow: true, when: {audience: sale}, schedule: {start: '2027-11-26T10:00', tz: Europe/Paris}}"+others)
	const dates = "from 2027-11-26 10:00 until 2027-12-01 00:00 Europe/Paris"
	for now, want := range map[string]string{
		"2027-11-26 08:59": Scheduled, "2027-11-26 09:00": Running, "2027-11-30 22:59": Running, "2027-11-30 23:00": Ended,
	} {
		if got := Of(all["a"], all, utc(t, now)); got.State != want || got.Text() != dates {
			t.Errorf("at %s: got %s %s, want %s %s", now, got.State, got.Text(), want, dates)
		}
	}
	if got := Of(all["late"], all, 0); got != nil {
		t.Errorf("without dates: got %+v, want nil", got)
	}
}

func TestCapacity(t *testing.T) {
	t.Parallel()
	hours, err := audience.ParseHours("hours", []byte(daytime))
	testutil.Must(t, err)
	dates := Dates{Start: utc(t, "2027-11-26 00:00"), End: utc(t, "2027-11-27 10:00")}
	for name, c := range map[string]struct {
		delivery Delivery
		entering *audience.TimeOfDay
		hours    int
		remedy   string
	}{
		"no rate":                  {Delivery{MaxAge: time.Hour}, nil, 0, ""},
		"max_age":                  {Delivery{Rate: 1, MaxAge: time.Hour}, nil, 1, "max_age"},
		"max_age from the morning": {Delivery{Rate: 1, MaxAge: time.Hour, Hours: hours}, nil, 1, "max_age"},
		"the end":                  {Delivery{Rate: 1, MaxAge: 99 * time.Hour}, nil, 34, "later end"},
		"entries in the morning":   {Delivery{Rate: 1}, hours, 25, "later end"},
		"no messages at night":     {Delivery{Rate: 1, Hours: hours}, nil, 13, "later end"},
	} {
		if got, remedy := c.delivery.Capacity(dates, c.entering); got != c.hours*3600 || !strings.Contains(remedy, c.remedy) {
			t.Errorf("%s: got %d and %q, want %d and %q", name, got, remedy, c.hours*3600, c.remedy)
		}
	}
}

func TestNegatedReferenceFeedsNothing(t *testing.T) {
	t.Parallel()
	all := parse(t, `[{audience: a, when: {audience: sale}}, {audience: b, when: {held: {audience: a}, for: 1d}},
  {audience: c, when: {not: {audience: a}}}, {audience: d, when: {audience: sale, is: not_member}}]`+others)
	for target, want := range map[membership.AudienceKey]bool{"sale": true, "a": true, "b": true, "c": false, "d": false, "late": false} {
		if got := Feeds("sale", target, all); got != want {
			t.Errorf("%s: got %t, want %t", target, got, want)
		}
	}
}
