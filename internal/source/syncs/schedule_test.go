package syncs

import (
	"testing"
	"time"
)

func TestScheduleDaysAndSundays(t *testing.T) {
	t.Parallel()
	saturday := time.Date(2027, time.January, 2, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"1d":                   24 * time.Hour,
		"TZ=UTC 0 3 * * 7":     15 * time.Hour,
		"TZ=UTC 0 3 * * 5-7":   15 * time.Hour,
		"TZ=UTC 0 3 * * 2-7/2": 63 * time.Hour,
		"TZ=UTC 0 3 * * mon,7": 15 * time.Hour,
		"TZ=UTC 0 3 7 * *":     111 * time.Hour,
	} {
		next, err := ParseSchedule(text)
		if err != nil || next(saturday).Sub(saturday) != want {
			t.Errorf("%q: got %v, or not a run after %v", text, err, want)
		}
	}
	for _, text := range []string{"0 0 31 2 *", "0 3 * * 8", "TZ=UTC", "0d"} {
		if _, err := ParseSchedule(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestSchedule(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "250ms": 250 * time.Millisecond, "30 12 * * *": 30 * time.Minute, "@hourly": time.Hour} {
		next, err := ParseSchedule(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := next(at).Sub(at); got != want {
			t.Errorf("%s: the next run is after %v, want %v", text, got, want)
		}
	}
}

func TestScheduleWhenTheClocksChange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		every string
		runs  []string // in UTC; the first has just ended
	}{
		{"TZ=Europe/Berlin 30 2 * * *", []string{"2027-03-27 01:30", "2027-03-28 01:00", "2027-03-29 00:30"}},
		{"TZ=Europe/Berlin 30 2 * * *", []string{"2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"}},
		{"TZ=Europe/Berlin 30 2 * * *", []string{"2027-10-31 01:10", "2027-11-01 01:30"}},
		{"TZ=Europe/Berlin 0,30 2,3 * * *", []string{"2027-03-28 00:00", "2027-03-28 01:00", "2027-03-28 01:30", "2027-03-29 00:00"}},
		{"TZ=Europe/Berlin 30 * * * *", []string{"2027-10-30 23:30", "2027-10-31 00:30", "2027-10-31 01:30", "2027-10-31 02:30"}},
		{"TZ=America/New_York 30 2 * * *", []string{"2027-03-13 07:30", "2027-03-14 07:00", "2027-03-15 06:30"}},
		{"TZ=America/Havana @daily", []string{"2026-03-07 05:00", "2026-03-08 05:00", "2026-03-09 04:00"}},
		{"TZ=America/Vancouver @daily", []string{"2026-11-01 07:00", "2026-11-02 07:00"}}, // it no longer falls back
	} {
		const layout = "2006-01-02 15:04"
		next, err := ParseSchedule(c.every)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range c.runs[1:] {
			ended, _ := time.Parse(layout, c.runs[i])
			if got := next(ended).Format(layout); got != want {
				t.Errorf("%s after %s: got %s, want %s", c.every, c.runs[i], got, want)
			}
		}
	}
}

func TestLongestPauseSpansTheDaysWithoutARun(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for every, want := range map[string]time.Duration{
		"": 0, "90m": 90 * time.Minute, "400d": 400 * day, "0 3 * * 1-5": 3 * day, "* * * * 1-5": 2*day + time.Minute, "0 3 1 * *": 31 * day,
	} {
		schedule, err := ParseSchedule(every)
		if got := schedule.LongestPause(); err != nil || got != want {
			t.Errorf("every %q: got %v, %v, want %v", every, got, err, want)
		}
	}
}
