package formula

import "testing"

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "", "ann": "ann", "'": "'", "'t Hooft": "'t Hooft", "a=b": "a=b",
		"+47": "'+47", "-Nq3": "'-Nq3", " =1": "' =1", "\u200b@a": "'\u200b@a", "'+47": "''+47", "''=": "'''=",
	} {
		if got := Escape(text); got != want || Unescape(got) != text {
			t.Errorf("%q is escaped as %q and restored as %q, want %q", text, got, Unescape(got), want)
		}
	}
}
