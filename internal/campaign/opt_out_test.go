package campaign

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestAnOptOutIsNeverDatedTooEarly(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	undated := membership.FormatTime(Undated)
	for _, c := range []struct {
		text, want string
		doubt      Doubt
	}{
		{"2026-05-01T09:30:00.250Z", "2026-05-01T09:30:00.250Z", NoDoubt},
		{"2026-05-01T09:30:00-07:00", "2026-05-01T16:30:00.999Z", NoDoubt},
		{" 2026-05-01 09:30 UTC ", "2026-05-01T09:30:59.999Z", NoDoubt},
		{"1767225600", "2026-01-01T00:00:00.999Z", NoDoubt},
		{"1767225600250", "2026-01-01T00:00:00.250Z", NoDoubt},
		{"2026-05-01 09:30:00", "2026-05-01T21:30:00.999Z", TimeWithoutZone},
		{"2026-05-01", "2026-05-02T11:59:59.999Z", TimeWithoutZone},
		{"2026-06-01 09:00:00.250", "2026-06-01T21:00:00.250Z", TimeWithoutZone},
		{"2026-06-01T09:00:00Z", undated, TimeInFuture},
		{"", undated, TimeUnreadable},
		{"01/02/2026", undated, TimeUnreadable},
		{"2026-05-01 09:30 PST", undated, TimeUnreadable},
		{"2026-05-01 09:30 PM", undated, TimeUnreadable},
		{"20260501", undated, TimeUnreadable},
		{"202605010000", undated, TimeUnreadable},
		{"46143", undated, TimeUnreadable},
		{"1970-01-01T00:00:00Z", undated, TimeUnreadable},
	} {
		at, doubt := OptOutTime(c.text, now)
		if got := membership.FormatTime(at); got != c.want || doubt != c.doubt {
			t.Errorf("%q: got %s with doubt %d, want %s with %d", c.text, got, doubt, c.want, c.doubt)
		}
	}
}
