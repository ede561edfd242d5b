package console

import "testing"

func TestGroupsAndFormulasInWords(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{event: Viewed, per: category, count: 3, within: 7d}":                         "performed Viewed 3 times or more for one value of category within 7 days",
		"{event: Shared, per: {calendar: week, tz: Asia/Tokyo}, groups: 3}":            "performed Shared in each of at least 3 calendar weeks in Asia/Tokyo in this session",
		"{sum: {formula: properties.a * 2.0}, of: Added, per: id, gte: 5, within: 1h}": "have a sum of (properties.a * 2.0) in Added within 1 hour that is 5 or more for one value of id",
	} {
		if got := inShort(defined(t, when)); got != "Users who "+want {
			t.Errorf("%s:\n got %s\nwant Users who %s", when, got, want)
		}
	}
}
