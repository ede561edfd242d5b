package percent

import "testing"

func TestOnlyWholeEscapesAreDecoded(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":              "",
		"/caf%C3%a9":    "/café",
		"/sale-50%-off": "/sale-50%-off",
		"100%":          "100%",
		"%4":            "%4",
		"%%41":          "%A",
		"%2541":         "%41",
		"%+1+":          "%+1+",
	} {
		if got := Decode(text); got != want {
			t.Errorf("Decode(%q): got %q, want %q", text, got, want)
		}
	}
}
