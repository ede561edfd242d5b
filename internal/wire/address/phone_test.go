package address

import (
	"slices"
	"testing"
)

func TestSpellingsMatchOneNumberInOneCountry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b, region string
		want         bool
	}{
		{"+44 (0)20 7946 0958", "+442079460958", "", true},
		{"020 7946 0958", "+44 (0)20 7946 0958", "GB", true},
		{"0044 20 7946 0958", "2079460958", "GB", true},
		{"011 44 20 7946 0958", "+442079460958", "US", true},
		{"14155550100", "+14155550100", "US", true},
		{"(415) 555-0100", "+14155550100", "US", true},
		{"(011) 96123-4567", "+55 011 96123 4567", "BR", true},
		{"12345", "123-45", "US", true},
		{"14155550100", "+14155550100", "", false},
		{"4155550100", "+14155550100", "DE", false},
		{"2079460958", "+442079460958", "US", false},
		{"+39 02 1234 5678", "+39 2 1234 5678", "IT", false},
		{"555-0100", "+15550100", "US", false},
		{"4155550100@a.b", "+14155550100", "US", false},
	} {
		for searched, stored := range map[string]string{c.a: c.b, c.b: c.a} {
			if got := slices.Contains(Spellings(Of(searched), c.region), Of(stored)); got != c.want {
				t.Errorf("%q finds %q in region %q: got %t, want %t", searched, stored, c.region, got, c.want)
			}
		}
	}
}
