package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestPeriodBounds(t *testing.T) {
	t.Parallel()
	var zones audience.Zones
	for _, tc := range []struct {
		name, zone     string
		period         audience.Period
		at, start, end string
	}{
		{"25 hours", "Europe/London", audience.PeriodDay, "2026-10-25T23:30:00Z", "2026-10-24T23:00:00Z", "2026-10-26T00:00:00Z"},
		{"midnight is skipped", "America/Havana", audience.PeriodDay, "2026-03-08T12:00:00Z", "2026-03-08T05:00:00Z", "2026-03-09T04:00:00Z"},
		{"midnight is repeated", "America/Havana", audience.PeriodDay, "2025-11-02T05:30:00Z", "2025-11-02T04:00:00Z", "2025-11-03T05:00:00Z"},
		{"the last hour is repeated", "America/Santiago", audience.PeriodDay, "2026-04-05T03:30:00Z", "2026-04-04T03:00:00Z", "2026-04-05T04:00:00Z"},
		{"the date is set back", "America/St_Johns", audience.PeriodDay, "2010-11-07T02:45:00Z", "2010-11-07T02:30:00Z", "2010-11-08T03:30:00Z"},
		{"a day is skipped", "Pacific/Apia", audience.PeriodDay, "2011-12-30T09:00:00Z", "2011-12-29T10:00:00Z", "2011-12-30T10:00:00Z"},
		{"Sunday ends the week", "Asia/Tokyo", audience.PeriodWeek, "2027-01-03T14:59:59Z", "2026-12-27T15:00:00Z", "2027-01-03T15:00:00Z"},
		{"a leap February", "UTC", audience.PeriodMonth, "2028-02-29T00:00:00Z", "2028-02-01T00:00:00Z", "2028-03-01T00:00:00Z"},
		{"a leap year ends", "America/New_York", audience.PeriodDay, "2028-12-31T12:00:00Z", "2028-12-31T05:00:00Z", "2029-01-01T05:00:00Z"},
	} {
		at, err := time.Parse(time.RFC3339, tc.at)
		if err != nil {
			t.Fatal(err)
		}
		format := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
		if start, end := periodBounds(tc.period, at.UnixMilli(), zones.Find(tc.zone)); format(start) != tc.start || format(end) != tc.end {
			t.Errorf("%s: got %s to %s, want %s to %s", tc.name, format(start), format(end), tc.start, tc.end)
		}
	}
}

// A window in the user's zone must retain every event that the most extreme zones can count.
func TestPeriodFloorCoversEveryZone(t *testing.T) {
	t.Parallel()
	var zones audience.Zones
	e, from := NewEvaluator(), time.Date(2026, 2, 20, 0, 0, 0, 0, time.UTC).UnixMilli()
	for _, period := range []audience.Period{audience.PeriodDay, audience.PeriodWeek, audience.PeriodMonth} {
		w := newWindow(audience.Window{This: period, Zone: audience.TimeZone{Trait: "zone"}})
		for now := from; now < from+20*dayMillis; now += dayMillis / 48 {
			e.At(now)
			for _, zone := range []string{"Etc/GMT+12", "Pacific/Kiritimati", "America/Adak", "Pacific/Chatham"} {
				if start, _ := periodBounds(period, now, zones.Find(zone)); start < w.floor(e) {
					t.Fatalf("%s at %d: %s begins at %d, before the floor %d", period, now, zone, start, w.floor(e))
				}
			}
		}
	}
}

// Release 2026f adds no name, so the test invents one.
func TestNewZoneNeedsFinalizing(t *testing.T) {
	c := &compiler{rs: &RuleSet{level: level.Base}, zones: audience.Zones{Level: level.Base}}
	c.setZones(audience.Place{}, &zoneRule{fallback: time.FixedZone("Atlantic/Atlantis", 0)})
	if len(c.refused) != 1 || !strings.Contains(c.refused[0].Message, "usher finalize") {
		t.Errorf("got %v, want one refusal that names usher finalize", c.refused)
	}
}
