package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// edit is an anonymous key under the old definitions, and its user under the new ones: the change overtakes
// the history in transit.
type edit struct {
	t      *testing.T
	ev     *rules.Evaluator
	config session.Config
	seq    uint64
}

func (e *edit) step(s *session.Session, at int64, in rules.Input) session.Output {
	e.t.Helper()
	e.seq++
	in.At, in.Seq = start+at, e.seq
	out, err := s.Step(e.ev, in)
	if err != nil {
		e.t.Fatal(err)
	}
	return out
}

func (e *edit) event(s *session.Session, at int64, name, more string) {
	e.t.Helper()
	body := fmt.Sprintf(`{"type":"track","event":%q,"userId":%q%s}`, name, s.Key(), more)
	decoded, err := s.Rules().DecodeEvent([]byte(body), membership.JSON)
	if err != nil {
		e.t.Fatal(err)
	}
	e.step(s, at, rules.Input{Event: decoded})
}

// signIn makes a key transfer its history up to an instant.
func (e *edit) signIn(from, to *session.Session, until, at int64) session.Output {
	e.t.Helper()
	given := e.step(from, at, rules.Input{Kind: rules.TransferInput, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: from.Key(), From: to.Key(), Link: rules.Link{User: to.Key(), At: start + until},
	}}).Transfers
	if len(given) != 1 {
		e.t.Fatalf("%d transfers, want a past", len(given))
	}
	past, err := to.Rules().DecodeTransfer(given[0].Payload)
	if err != nil {
		e.t.Fatal(err)
	}
	return e.step(to, at, rules.Input{Kind: rules.TransferInput, Transfer: past})
}

func entries(out session.Output) (names []string) {
	for _, tr := range out.Transitions {
		names = append(names, fmt.Sprintf("%s %s by %s", tr.Audience, tr.Kind, tr.Cause))
	}
	return names
}

// TestEditOvertakesHistory merges during a definition change. The new conditions inherit the anonymous key's
// state as if it had arrived earlier.
func TestEditOvertakesHistory(t *testing.T) {
	const hour = 3_600_000
	for name, c := range map[string]struct {
		before, after string
		want          []string
	}{
		"a total": {
			"audience: spender\nwhen: {sum: price, of: Bought, within: lifetime, gte: 100}\n",
			"audience: spender\nwhen: {sum: price, of: Bought, within: lifetime, gte: 50}\n",
			[]string{"spender entered by merge"},
		},
		"a count with an added name": {
			"audience: buyer\nwhen: {event: Bought, count: 2, within: lifetime}\n",
			"audience: buyer\nwhen: {event: [Bought, bought], within: lifetime}\n",
			[]string{"buyer entered by merge"},
		},
		"one of two totals, with an added name": {
			"audience: spender\nwhen: {sum: price, of: Bought, within: lifetime, gte: 100}\n---\naudience: vip\nwhen: {sum: price, of: Bought, within: lifetime, gte: 500}\n",
			"audience: spender\nwhen: {sum: price, of: [Bought, bought], within: lifetime, eq: 60}\n",
			[]string{"spender entered by merge"},
		},
		"the events of two counts": {
			"audience: buyer\nwhen: {event: Bought, count: 3, within: lifetime}\n---\naudience: other\nwhen: {event: Returned, count: 3, within: lifetime}\n",
			"audience: buyer\nwhen: {event: [Bought, Returned], count: {eq: 2}, within: lifetime}\n",
			[]string{"buyer entered by merge"},
		},
		"not with a removed name": {
			"audience: buyer\nwhen: {event: [Bought, bought], count: 2, within: lifetime}\n",
			"audience: buyer\nwhen: {event: Bought, within: lifetime}\n",
			nil,
		},
		"beside one that stays": {
			"audience: buyer\nwhen: {event: Bought, within: lifetime}\n",
			"audience: buyer\nwhen: {event: Bought, within: lifetime}\n---\naudience: lately\nwhen: {event: Bought, within: 30d}\n",
			[]string{"buyer entered by merge", "lately entered by merge"},
		},
		// The key's only state is that of a removed condition, and a former member need not wait again.
		"a membership alone": {
			"audience: quiet\nwhen: {event: Bought, within: lifetime}\n",
			"audience: quiet\nwhen: {event: Returned, count: 0, within: lifetime}\nhold_for: 48h\neveryone: true\n",
			[]string{"quiet entered by merge"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := &edit{t: t, ev: rules.NewEvaluator(), config: session.Config{NoActivity: []string{"Bought", "Seen"}}}
			a := session.New("a", compileYAML(t, 1, c.before), e.config)
			u := session.New("u", compileYAML(t, 2, c.after), e.config)
			e.event(a, 0, "Bought", `,"properties":{"price":60}`)
			if strings.Contains(c.before, "Returned") {
				e.event(a, 1, "Returned", "")
			}
			e.event(u, 25*hour, "Seen", "")
			e.event(a, 25*hour, "Seen", "")
			if got := entries(e.signIn(a, u, hour, 25*hour)); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// TestHoldForOvertakesHistory adds `hold_for` while a history is in transit whose session had ended before it
// qualified. The wait starts at its arrival.
func TestHoldForOvertakesHistory(t *testing.T) {
	const hour = 3_600_000
	const buyer = "audience: buyer\nwhen: {event: Bought, within: lifetime}\n"
	e := &edit{t: t, ev: rules.NewEvaluator(), config: session.Config{NoActivity: []string{"Bought", "Seen"}}}
	a := session.New("a", compileYAML(t, 1, buyer+"on_session_end: exit\n"), e.config)
	u := session.New("u", compileYAML(t, 2, buyer+"hold_for: 1h\n"), e.config)
	e.event(a, 0, "Bought", "")
	e.event(u, 0, "Seen", "")
	if got := entries(e.signIn(a, u, hour, 5*hour)); len(got) > 0 {
		t.Errorf("when it comes: got %v, want nothing", got)
	}
	got := e.step(u, 7*hour, rules.Input{Kind: rules.TickInput}).Transitions
	if len(got) != 1 || got[0].Position.At != start+6*hour {
		t.Errorf("got %+v, want an entry an hour after it came", got)
	}
}

// TestRecalledLate delivers history recalled from another log after the change is active. It counts once,
// although it arrives twice.
func TestRecalledLate(t *testing.T) {
	set := compileYAML(t, 1, "audience: cart\nwhen: {event: Added, within: lifetime}\n---\naudience: carts\nwhen: {event: Added, count: 2, within: lifetime}\n")
	plan := rules.NewReplay(compileYAML(t, 0, ""), set)
	e := &edit{t: t, ev: rules.NewEvaluator()}
	added, err := set.DecodeEvent([]byte(`{"type":"track","event":"Added","anonymousId":"a"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	replay := session.NewReplay(plan, rules.Reach{Until: start + 5000}, e.config)
	replay.Step("a", rules.Input{At: start, Seq: 1, Event: added})
	given := replay.Step("a", rules.Input{Kind: rules.TransferInput, At: start + 2000, Seq: 2, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start + 1000},
	}})
	if len(given) != 1 {
		t.Fatalf("%d pasts recalled, want 1", len(given))
	}
	take := func(s *session.Session, at int64) session.Output {
		past, err := set.DecodeTransfer(given[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		past.Recalled = true
		return e.step(s, at, rules.Input{Kind: rules.TransferInput, Transfer: past})
	}
	u, nobody := session.New("u", set, e.config), session.New("u", set, e.config)
	e.event(u, 6000, "Seen", "")
	if got := entries(take(u, 7000)); !slices.Equal(got, []string{"cart entered by rule_changed"}) {
		t.Errorf("got %v, want an entry to cart", got)
	}
	if got := entries(take(u, 8000)); len(got) > 0 {
		t.Errorf("the second time: %v", got)
	}
	e.signIn(u, session.New("w", set, e.config), 8500, 8500)
	if got := take(u, 8600); len(got.Transfers) > 0 {
		t.Error("what u has given away is given again")
	}
	former := session.New("former", set, e.config)
	e.event(former, 8700, "Seen", "")
	e.step(former, 8800, rules.Input{Kind: rules.TransferInput, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: "former", From: "w", Link: rules.Link{User: "w", At: start - 1000},
	}})
	if got := entries(take(former, 8900)); !slices.Equal(got, []string{"cart entered by rule_changed"}) {
		t.Errorf("who was renamed long before: got %v, want an entry to cart", got)
	}
	if got := entries(take(nobody, 9000)); len(got) > 0 || nobody.Next() != membership.Never {
		t.Errorf("somebody who was forgotten: %v", got)
	}
}

// TestRecalledAndRenamed recalls history that the user also gets from the merge itself, while a late, earlier
// call renames the user. In every order of arrival, exactly one of the two ids holds it.
func TestRecalledAndRenamed(t *testing.T) {
	for _, order := range orders("past", "found", "renamed", "edit") {
		t.Run(strings.Join(order, " "), func(t *testing.T) {
			users := recalledAndRenamed(t, order)
			if one, other := users["ada"].View().Memberships, users["ada.l"].View().Memberships; len(one)+len(other) != 1 {
				t.Errorf("ada is in %v, and ada.l in %v", one, other)
			}
		})
	}
}

func recalledAndRenamed(t *testing.T, order []string) map[membership.UserKey]*session.Session {
	before := compileYAML(t, 1, "audience: buyer\nwhen: {event: Bought, within: 30d}\n")
	after := compileYAML(t, 2, "audience: buyer\nwhen: {event: Bought, within: 20d}\n")
	bought, err := after.DecodeEvent([]byte(`{"type":"track","event":"Bought","anonymousId":"browser"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	decode := func(x rules.EncodedTransfer) *rules.Transfer {
		given, err := after.DecodeTransfer(x.Payload)
		if err != nil {
			t.Fatal(err)
		}
		return given
	}
	link := func(from, to membership.UserKey, at int64) *rules.Transfer {
		return &rules.Transfer{Kind: rules.LinkTransfer, To: from, From: to, Link: rules.Link{User: to, At: start + at}}
	}
	e, at, edited := &edit{t: t, ev: rules.NewEvaluator()}, int64(6000), false
	users := make(map[membership.UserKey]*session.Session)
	for _, key := range []membership.UserKey{"browser", "ada", "ada.l"} {
		users[key] = session.New(key, before, e.config)
		e.event(users[key], 0, "Seen", "")
	}
	var take func(*rules.Transfer)
	take = func(x *rules.Transfer) {
		for _, given := range e.step(users[x.To], at, rules.Input{Kind: rules.TransferInput, Transfer: x}).Transfers {
			take(decode(given))
		}
	}
	replay := session.NewReplay(rules.NewReplay(before, after), rules.Reach{Until: start + 10_000}, e.config)
	read := func(x *rules.Transfer) []session.Recalled {
		e.seq++
		return replay.Step(x.To, rules.Input{Kind: rules.TransferInput, At: start + at, Seq: e.seq, Transfer: x})
	}
	recall := func(found []session.Recalled) {
		for ; len(found) > 0; found = found[1:] {
			x := decode(found[0].EncodedTransfer)
			if x.Span, x.Recalled = found[0].Span, edited; edited {
				take(x)
			} else {
				found = append(found, read(x)...)
			}
		}
	}

	e.event(users["browser"], 0, "Bought", "")
	replay.Step("browser", rules.Input{At: start, Seq: 1, Event: bought})
	signsIn, renamed := link("browser", "ada", 5000), link("ada", "ada.l", 2000)
	past, found := e.step(users["browser"], at, rules.Input{Kind: rules.TransferInput, Transfer: signsIn}).Transfers[0], read(signsIn)
	for _, what := range order {
		at += 1000
		switch what {
		case "past":
			take(decode(past))
		case "found":
			recall(found)
		case "renamed":
			if take(renamed); !edited {
				recall(read(renamed))
			}
		case "edit":
			edited = true
			backfills := replay.End(start+at, e.seq+1)
			for key, s := range users {
				e.step(s, at, rules.Input{Kind: rules.RulesInput, Rules: after, Backfill: backfills.Of(key)})
			}
		}
	}
	return users
}

// orders returns all permutations.
func orders(of ...string) (all [][]string) {
	if len(of) == 0 {
		return [][]string{nil}
	}
	for i, first := range of {
		for _, rest := range orders(slices.Delete(slices.Clone(of), i, i+1)...) {
			all = append(all, append([]string{first}, rest...))
		}
	}
	return all
}
