package dryrun

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestTimersEqualSimple moves deadlines earlier and later at random, and compares the due users with a full
// scan.
func TestTimersEqualSimple(t *testing.T) {
	set, err := rules.Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(7, 8))
	deadlines := make(map[*user]int64)
	var everybody []*user
	for i := range 40 {
		u := new(user)
		u.session.Init(membership.UserKey(fmt.Sprintf("a-name-of-16-byte%.*d", i%3, i)), set, session.Config{})
		everybody = append(everybody, u)
		deadlines[u] = membership.Never
	}
	var ts keyindex.Timers[*user]
	now, came := int64(0), 0
	for range 200_000 {
		u := everybody[r.IntN(len(everybody))]
		deadlines[u] = now + 1 + int64(r.IntN(20)) + int64(r.IntN(2)*r.IntN(1_000_000))
		ts.Set(u, &u.timer, deadlines[u])
		if r.IntN(50) == 0 { // adopted by another run
			ts.Remove(&u.timer)
			deadlines[u] = membership.Never
		}
		if r.IntN(4) > 0 {
			continue
		}
		to := now + int64(r.IntN(10))
		want := dueBy(everybody, deadlines, to)
		for u, _ := ts.First(to); u != nil; u, _ = ts.First(to) {
			if len(want) == 0 || want[0] != u {
				t.Fatalf("at %d: got %q, want %d others", to, u.session.Key(), len(want))
			}
			came++
			want = want[1:]
			deadlines[u] = membership.Never
			if next := to + 1 + int64(r.IntN(50)); r.IntN(3) > 0 {
				deadlines[u] = next
			}
			ts.Set(u, &u.timer, deadlines[u])
		}
		if len(want) > 0 {
			t.Fatalf("at %d: %q did not come up", to, want[0].session.Key())
		}
		now = to
	}
	if came < 10_000 {
		t.Errorf("only %d deadlines came", came)
	}
}

// dueBy returns the users whose deadline has come, in order.
func dueBy(all []*user, deadlines map[*user]int64, to int64) []*user {
	var out []*user
	for _, u := range all {
		if deadlines[u] <= to {
			out = append(out, u)
		}
	}
	slices.SortStableFunc(out, func(a, b *user) int {
		return cmp.Or(cmp.Compare(deadlines[a], deadlines[b]), cmp.Compare(a.session.Key(), b.session.Key()))
	})
	return out
}
