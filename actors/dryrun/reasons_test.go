package dryrun_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/because"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// randomCondition draws nested groups over the traits t0 to t4, each of which may occur several times.
func randomCondition(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(4) == 0 {
		return fmt.Sprintf("{trait: t%d, eq: true}", r.IntN(5))
	}
	if r.IntN(4) == 0 {
		return "{not: " + randomCondition(r, depth-1) + "}"
	}
	members := []string{randomCondition(r, depth-1), randomCondition(r, depth-1), randomCondition(r, depth-1)}
	group := []string{"{all: [%s]}", "{any: [%s]}", "{none: [%s]}", "{at_least: {n: 2, of: [%s]}}"}[r.IntN(4)]
	return fmt.Sprintf(group, strings.Join(members, ", "))
}

// deciding returns the conditions that an explanation shows to give it its result.
func deciding(x *membership.Explained) (found []string) {
	if x.Group == "" {
		return []string{x.Condition}
	}
	negates := x.Group == "not" || x.Group == "none"
	for i := range x.Of {
		if supports := x.Of[i].True == x.True; supports != negates {
			found = append(found, deciding(&x.Of[i])...)
		}
	}
	return found
}

func TestPropertyReasonsAgreeWithExplain(t *testing.T) {
	t.Parallel()
	checked := 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		when := randomCondition(r, 3)
		var transitions []membership.Published
		run := dryrun.New(compile(t, "audience: a\neveryone: true\nwhen: "+when), session.Config{}, func(p *membership.Published) {
			transitions = append(transitions, p.Clone())
		})
		for i := range int64(30) {
			transitions = nil
			body := fmt.Appendf(nil, `{"userId":"u","traits":{"t%d":%t}}`, r.IntN(5), r.IntN(2) == 0)
			if err := run.Apply(dryrun.Message{Kind: rules.TraitsInput, At: 1000 + i, Seq: uint64(i + 1), Body: body}); err != nil {
				t.Fatal(err)
			}
			for _, p := range transitions {
				x, _ := run.Explain("u", run.Now(), "a")
				want := slices.Compact(slices.Sorted(slices.Values(deciding(&x.When))))
				var got []string
				for _, reason := range because.Decisive(p.Because, p.Kind == membership.Entered) {
					got = append(got, reason.Condition)
					if helps := reason.True != reason.Negated; helps != x.When.True {
						t.Fatalf("seed %d, %s: %s: got %+v, which does not lead to that", seed, when, p.Kind, reason)
					}
				}
				slices.Sort(got)
				if !slices.Equal(got, want) {
					t.Fatalf("seed %d, %s: %s: got the reasons %q, want %q", seed, when, p.Kind, got, want)
				}
				checked++
			}
		}
	}
	if checked < 200 {
		t.Errorf("got %d transitions, want at least 200", checked)
	}
}

func TestExplanationSaysWhenItCountsOtherUsersValues(t *testing.T) {
	t.Parallel()
	run := dryrun.New(compile(t, "audience: a\nwhen: {event: A, where: {price: {gte: 1}}}"), session.Config{}, func(*membership.Published) {})
	for i, c := range []struct{ user, price, want string }{
		{"ann", `"free"`, "price was not a number once"},
		{"bob", `0`, "counting other users' events too, price was not a number once"},
	} {
		body := fmt.Appendf(nil, `{"userId":%q,"event":"A","properties":{"price":%s}}`, c.user, c.price)
		if err := run.Apply(dryrun.Message{Kind: rules.EventInput, At: 1000, Seq: uint64(i + 1), Body: body}); err != nil {
			t.Fatal(err)
		}
		if x, _ := run.Explain(membership.UserKey(c.user), run.Now(), "a"); x.When.Unread != c.want {
			t.Errorf("%s: got %q, want %q", c.user, x.When.Unread, c.want)
		}
	}
}
