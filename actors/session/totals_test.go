package session_test

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
)

// Each release wrote its states in totals.json, after 66 events a day apart whose prices repeat the given ones.
// Shown is the sum that it explained.
func TestTotalsOfEveryReleaseKeepTheirValues(t *testing.T) {
	t.Parallel()
	var stored []struct {
		Release, Prices, Shown string
		At                     int64
		State                  []byte
	}
	data, err := os.ReadFile("testdata/totals.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &stored); err != nil || len(stored) == 0 {
		t.Fatalf("got %d states, %v; want some", len(stored), err)
	}
	set := compileYAML(t, 1, "{audience: a, when: {sum: price, of: A, within: lifetime, gt: 0}}")
	for _, c := range stored {
		want, state := c.Shown, c.State
		if c.Prices == "[9.99,9.99,9.99,-29.97]" || c.Prices == "[9.99,9.99,9.99] -29.97" {
			want = "0" // the release showed its binary error
		}
		for _, form := range []string{"as stored", "rewritten"} {
			s, err := session.Decode("u", state, set, session.Config{})
			if err != nil {
				t.Fatalf("%s, %s, %s: %v", c.Release, c.Prices, form, err)
			}
			if x, _ := s.Explain(c.At, "a", nil); fmt.Sprint(x.When.Observed) != want {
				t.Errorf("%s, %s, %s: got %v, want %s", c.Release, c.Prices, form, x.When.Observed, want)
			}
			state = s.Encode(nil)
		}
	}
}
