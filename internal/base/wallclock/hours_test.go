package wallclock_test

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/usher-audiences/usher/internal/base/wallclock"
)

// weekly returns the hours from opens until closes on the days from first through last.
func weekly(first, last time.Weekday, opens, closes int) (h wallclock.Hours) {
	for day := first; day <= last; day++ {
		for hour := opens; hour < closes; hour++ {
			h[day][hour] = true
		}
	}
	return h
}

func TestHoursOpenAndCloseByTheLocalClock(t *testing.T) {
	t.Parallel()
	daily := weekly(time.Sunday, time.Saturday, 9, 21)
	for name, c := range map[string]struct {
		hours                     wallclock.Hours
		zone, from, opens, closes string
	}{
		"by day":         {daily, "Asia/Kathmandu", "2027-03-27 20:59:59", "03-27 20:59", "03-27 21:00"},
		"a short night":  {daily, "Europe/Paris", "2027-03-27 21:00:00", "03-28 09:00", "03-27 21:00"},
		"a skipped hour": {weekly(time.Sunday, time.Sunday, 2, 3), "Europe/Paris", "2027-03-21 03:00:00", "04-04 02:00", "03-21 03:00"},
		"always open":    {weekly(time.Sunday, time.Saturday, 0, 24), "UTC", "2027-03-27 12:00:00", "03-27 12:00", "never"},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		from, err := time.ParseInLocation(time.DateTime, c.from, zone)
		if err != nil {
			t.Fatal(err)
		}
		opens, closes := c.hours.NextOpening(from).Format("01-02 15:04"), "never"
		if at, ok := c.hours.NextClosing(from); ok {
			closes = at.Format("01-02 15:04")
		}
		if opens != c.opens || closes != c.closes {
			t.Errorf("%s: got %s and %s, want %s and %s", name, opens, closes, c.opens, c.closes)
		}
	}
}

func TestLongestSpansContinueIntoTheNextWeek(t *testing.T) {
	t.Parallel()
	for hours, want := range map[wallclock.Hours][2]float64{
		weekly(time.Monday, time.Friday, 9, 17):   {8, 64},
		weekly(time.Sunday, time.Saturday, 0, 24): {168, 0},
	} {
		if got := [2]float64{hours.LongestOpen().Hours(), hours.LongestClosed().Hours()}; got != want {
			t.Errorf("got %v open and closed hours, want %v", got, want)
		}
	}
}
