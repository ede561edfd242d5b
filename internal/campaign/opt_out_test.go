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
		{"Fri, 01 May 2026 11:01:07 GMT", "2026-05-01T11:01:07.999Z", NoDoubt},
		{"Fri, 1 May 2026 11:01:07 -0700 (PDT)", "2026-05-01T18:01:07.999Z", NoDoubt},
		{"Friday, 01-May-2026 11:01 UTC", "2026-05-01T11:01:59.999Z", NoDoubt},
		{"Fri May 01 2026 11:01:07 GMT+0200 (Central European Summer Time)", "2026-05-01T09:01:07.999Z", NoDoubt},
		{"Fri May  1 11:01:07 UTC 2026", "2026-05-01T11:01:07.999Z", NoDoubt},
		{"2026-05-01 11:01:07.25 +0530 IST", "2026-05-01T05:31:07.250Z", NoDoubt},
		{"May 1, 2026 at 12:30\u202fAM GMT-7", "2026-05-01T07:30:59.999Z", NoDoubt},
		{"2026/5/1 9:30:00 GMT", "2026-05-01T09:30:00.999Z", NoDoubt},
		{"1st April 2026", "2026-04-02T11:59:59.999Z", TimeWithoutZone},
		{"2026-05-01 09:30 PM", "2026-05-02T09:30:59.999Z", TimeWithoutZone},
		{"2026-05-01 09:30 PST", "2026-05-01T21:30:59.999Z", TimeZoneUnclear},
		{"Fri, 01 May 2026 11:01:07 CST", "2026-05-01T23:01:07.999Z", TimeZoneUnclear},
		{"Sat, 01 May 2026 11:01:07 GMT", undated, TimeUnreadable},
		{"31 Apr 2026 11:01:07 GMT", undated, TimeUnreadable},
		{"01 May 26 11:01 GMT", undated, TimeUnreadable},
		{"1 May 2026 13:01 PM", undated, TimeUnreadable},
		{"1 May 2026 11:01 or later", undated, TimeUnreadable},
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
