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
