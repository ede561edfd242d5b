package spelling

import "testing"

func TestSpellingsOfOneValueShareTheirKey(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		path, a, b string
		same       bool
	}{
		{"class", "premium economy", " PREMIUM_Economy ", true},
		{"class", "premium-economy", "premium_economy", true},
		{"city", "Z\u00fcrich", "zu\u0308rich", true},
		{"model", "iPhone15", "iphone15", true},
		{"email", "Ann1b@Example.com", "ann1b@example.com", true},
		{"hotel_id", "H-CDG-3", "h-cdg-3", true},
		{"paid", "Yes", "yes", true},
		{"PAID", "Yes", "yes", true},
		{"path", "/größen", "/gr%C3%B6%C3%9Fen/", true},
		{"city", "Zürich", "Zurich", false},
		{"offset", "-5", "5", false},
		{"offset", "UTC -5", "UTC 5", false},
		{"blood", "A-", "A", false},
		{"email", "a-b@example.com", "a_b@example.com", false},
		{"video", "aB3xK9", "Ab3Xk9", false},
		{"videoId", "aBcd", "abcd", false},
		{"video.id", "a-1", "a_1", false},
		{"path", "/Pricing", "/pricing", false},
		{"path", "/a-b", "/a_b", false},
		{"path", "/", "", false},
	} {
		if got := Key(tc.path, tc.a) == Key(tc.path, tc.b); got != tc.same {
			t.Errorf("%s: %q is %q: got %v, want %v", tc.path, tc.a, tc.b, got, tc.same)
		}
	}
}

func TestNamesAlsoIgnoreMissingSeparators(t *testing.T) {
	t.Parallel()
	for pair, want := range map[[2]string]bool{
		{"Order Completed", "orderCompleted"}:  true,
		{"Order Completed", "order.completed"}: true,
		{"Step 1", "step-1"}:                   true,
		{"Order Completed", "Order Complete"}:  false,
		{"Rated -1", "Rated 1"}:                false,
		{"Level 1.1", "Level 11"}:              false,
		{"/a-b", "/ab"}:                        false,
	} {
		if got := NameKey(pair[0]) == NameKey(pair[1]); got != want {
			t.Errorf("%q: got %v, want %v", pair, got, want)
		}
	}
}
