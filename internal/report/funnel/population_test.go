package funnel

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestMergedIDsAreOneUser writes a transition as +KEY or -KEY, followed by /OTHER for a merge. Keys that begin
// with "a" are anonymous.
func TestMergedIDsAreOneUser(t *testing.T) {
	t.Parallel()
	for history, want := range map[string]int{
		"+a -a/u +u/a":                     1,
		"+a +u/a -a/u":                     1,
		"+u +a -a/u":                       1,
		"+a -a/u +u/a +a -a/v +v/a":        2, // a shared device
		"+u -u/a +a":                       2, // the merged history ends the user's membership
		"+u -u/v +v/u -v/u +u/v":           1, // renamed, and back
		"+a1 +a2 -a1/u +u/a1 -a2/u -u +u ": 1,
	} {
		p := &population{byKey: make(map[membership.UserKey]int32)}
		for i, word := range strings.Fields(history) {
			key, other, merged := strings.Cut(word[1:], "/")
			one := transition{Type: usher.Entered, Key: usher.UserKey(key), MergedWith: usher.UserKey(other)}
			if word[0] == '-' {
				one.Type = usher.Exited
			}
			if key[0] != 'a' {
				one.UserID = key
			}
			if merged {
				one.Cause = usher.CauseMerge
			}
			p.add(&one, uint64(i), time.Time{})
		}
		if users, _ := p.treated(); len(users) != want {
			t.Errorf("%s: got %d users, want %d", history, len(users), want)
		}
	}
}
