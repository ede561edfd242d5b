package audience

import (
	"cmp"
	"testing"
)

func TestSemVerOrder(t *testing.T) {
	t.Parallel()
	ascending := [][]string{ // the members of a row are equal
		{"0", "v0.0.0"}, {"1.0.0-2"}, {"1.0.0-10"}, {"1.0.0-alpha", "1-alpha+x"}, {"1.0.0-alpha.1"}, {"1.0.0-alpha.beta"}, {"1.0.0-beta.2"},
		{"1.0.0-beta.11"}, {"1.0.0-rc-1"}, {"1", "V1.0", "1.0.0+a-b.7"}, {"1.9.12", "1.9.12.0"}, {"1.9.12.9"}, {"1.9.12.10-rc"}, {"1.9.12.10"}, {"1.10", "01.010.0"}, {"2"}, {"99999999999999999999999"},
	}
	for i, these := range ascending {
		for j, those := range ascending {
			for _, a := range these {
				for _, b := range those {
					v, okV := ParseSemVer(a)
					w, okW := ParseSemVer(b)
					if got := v.Compare(w); !okV || !okW || got != cmp.Compare(i, j) {
						t.Errorf("%s against %s: got %d (read: %t, %t)", a, b, got, okV, okW)
					}
				}
			}
		}
	}
	for _, text := range []string{"", "v", "1.", ".1", "1..2", "1.2.3.4.5", "1.x", " 1", "1.0-", "1.0+", "1.0-a..b", "1.0-a_b", "1+a+b", "-1", "vv1", "١"} {
		if _, ok := ParseSemVer(text); ok {
			t.Errorf("%q is read as a version", text)
		}
	}
}

func TestNumberLike(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"1,000": "1000", "$500": "500", "-$1,200.50": "-1200.5", "US$ 5": "5", "9,99 €": "9.99", "1.000,50": "1000.5", "1.000.000": "1000000",
		"1 000": "1000", "500 USD": "500", "EUR 20": "20", "50%": "50", "+5": "5", ".5": "0.5", "1e3": "1000", "10k": "10000", " 7": "7",
		"500": "", "007": "", "1.10.0": "", "v2": "", "2026-01-31": "", "09:30": "", "A1": "", "gold": "", "": "", "$": "", ".": "", "1,2,3": "",
	} {
		if got, ok := numberLike(text); got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %t, want %q", text, got, ok, want)
		}
	}
}
