package audience

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestMergeKeyAsValueIsText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"when: <<", "when: {event: <<}", "when: {trait: sign, eq: <<}"} {
		parse := func(text string) string {
			defs, err := Parse("a.yaml", []byte("audience: a\n"+text))
			if err != nil {
				return "an error"
			}
			data, err := json.Marshal(defs)
			if err != nil {
				t.Fatal(err)
			}
			return string(data)
		}
		if got, want := parse(text), parse(strings.ReplaceAll(text, "<<", `"<<"`)); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
