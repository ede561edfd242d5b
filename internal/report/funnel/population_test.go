package funnel

import (
	"iter"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// replay reads transitions written as +KEY or -KEY, followed by /OTHER for a merge. Keys that begin with "a" are
// anonymous. Each transition's time in milliseconds is its position.
func replay(history string) *population {
	p := newPopulation()
	for i, word := range strings.Fields(history) {
		key, other, merged := strings.Cut(word[1:], "/")
		one := transition{Type: usher.Entered, Key: usher.UserKey(key), MergedWith: usher.UserKey(other), At: time.UnixMilli(int64(i))}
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
	return p
}

func TestMergedIDsAreOneUser(t *testing.T) {
	t.Parallel()
	for history, want := range map[string]int{
		"+a -a/u +u/a":                     1,
		"+a +u/a -a/u":                     1,
		"+u +a -a/u":                       1,
		"+a -a/u +u/a +a -a/v +v/a":        2, // a shared device
		"+a +u/a":                          2, // the device's activity after the sign-in keeps it a member
		"+a -a/u +a +u/a":                  2, // its next visitor enters before the user does
		"+a +u/a -a/v +v/a":                2,
		"+a -a +u/a":                       1,
		"+u -u/a +a":                       2, // the merged history ends the user's membership
		"+u -u/v +v/u -v/u +u/v":           1, // renamed, and back
		"+a1 +a2 -a1/u +u/a1 -a2/u -u +u ": 1,
	} {
		if users, _ := replay(history).treated(); len(users) != want {
			t.Errorf("%s: got %d users, want %d", history, len(users), want)
		}
	}
}

type saved map[membership.UserKey]rules.Enrollment

func (s saved) Of(key membership.UserKey) (rules.Enrollment, bool) {
	e, found := s[key]
	return e, found
}

func (s saved) All() iter.Seq[rules.Enrollment] { return maps.Values(s) }

func TestSnapshotsMayLagBehindAMerge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		saved saved
		want  int
	}{
		"neither is saved":          {saved{"a": {}}, 1},
		"the user is saved":         {saved{"a": {}, "u": {}}, 1},
		"both are saved":            {saved{"u": {}}, 1},
		"the device was used again": {saved{"u": {}, "a": {At: 5, HeldOut: true}}, 2},
		"an entry has expired":      {saved{"u": {}, "v": {}}, 2},
	} {
		p, r := replay("+a -a/u +u/a"), &Report{To: time.UnixMilli(9)}
		p.enroll(c.saved, r)
		if users, others := p.treated(); r.HeldOut+len(users)+others != c.want {
			t.Errorf("%s: got %d held out, %v and %d others, want %d in all", name, r.HeldOut, users, others, c.want)
		}
	}
}

func TestMergeDoesNotCoverNextVisitor(t *testing.T) {
	t.Parallel()
	for history, want := range map[string]bool{
		"+a": true, "+a -a": true, "+a -a/u +u/a": false, "+a -a/u +u/a +a": false, "+a -a +a": false, "+a +u/a": false,
	} {
		if got := replay(history).precedes("a", 1); got != want {
			t.Errorf("%s: got %v, want %v", history, got, want)
		}
	}
}
