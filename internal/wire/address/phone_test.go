package address

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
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

// The library's tables decide which numbers have a record, and so where a user's step sends an opt-out.
func TestThePhoneLibraryChangesOnlyWithTheEvaluation(t *testing.T) {
	t.Parallel()
	firstEvaluationWith := map[int]string{20: "v1.8.1"} // add an entry; never edit a released one
	var want string
	for evaluation := range rules.EvaluationVersion + 1 {
		if version, changed := firstEvaluationWith[evaluation]; changed {
			want = version
		}
	}
	modules, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.Join(strings.Fields(string(modules)), " "), "nyaruka/phonenumbers "+want+" ") {
		t.Errorf("go.mod lacks phonenumbers %s, which evaluation %d uses: an update needs a new rules.EvaluationVersion, "+
			"and readings for the numbers that it drops", want, rules.EvaluationVersion)
	}
}

func TestAReportNamesOneAddressOrNone(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"447400123456":              "+447400123456",
		"5215512345678":             "+525512345678",
		"whatsapp:+5215512345678":   "+525512345678",
		"Ann Lee <Ann@example.com>": "ann@example.com",
		"6591234567":                "", // in Alabama or Singapore
		"11234567890":               "",
		"ann lee@example.com":       "",
		"a@b.example <c@d.example>": "",
	} {
		if got := Reported(text, ""); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAnOptOutHasItsOwnTimeUpToNow(t *testing.T) {
	t.Parallel()
	r := ChangeRequest{
		Change:      Change{OptOuts: map[string]int64{"news": 0}},
		OptOutTimes: map[string]int64{"past": 5, "future": 20},
	}
	for canonical, want := range map[string]int64{"past": 5, "future": 10, "undated": 10} {
		if got := r.ChangeAt(canonical, 10).OptOuts["news"]; got != want {
			t.Errorf("%s: got %d, want %d", canonical, got, want)
		}
	}
}
