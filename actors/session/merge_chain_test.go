package session_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// chain is a set of keys, each with its own log, that are repeatedly merged into each other.
type chain struct {
	t     *testing.T
	draw  *rand.Rand
	ev    *rules.Evaluator
	after *rules.RuleSet // the edit
	users map[membership.UserKey]*session.Session
	logs  map[membership.UserKey]*session.Replay // backfills for the edit
	given []*rules.Transfer                      // in transit
	found []session.Recalled                     // recalls for the edit, in transit
	at    int64
	seq   uint64
	told  strings.Builder
}

// newChain gives each key a unique event.
func newChain(t *testing.T, seed uint64, keys []membership.UserKey, before, after *rules.RuleSet) *chain {
	c := &chain{
		t: t, draw: rand.New(rand.NewPCG(seed, 0)), ev: rules.NewEvaluator(), after: after, at: start,
		users: make(map[membership.UserKey]*session.Session), logs: make(map[membership.UserKey]*session.Replay),
	}
	for _, key := range keys {
		c.users[key] = session.New(key, before, session.Config{})
		c.logs[key] = session.NewReplay(rules.NewReplay(before, after), rules.Reach{Until: start}, session.Config{})
		e, err := after.DecodeEvent(fmt.Appendf(nil, `{"event":%q,"userId":%q,"properties":{"price":1}}`, key, key), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		c.log(key, rules.Input{Event: e})
	}
	return c
}

// log appends a message to a key's log.
func (c *chain) log(key membership.UserKey, in rules.Input) {
	c.at, c.seq = c.at+1, c.seq+1
	in.At, in.Seq = c.at, c.seq
	out, err := c.users[key].Step(c.ev, in)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, x := range out.Transfers {
		given, err := c.users[key].Rules().DecodeTransfer(x.Payload)
		if err != nil {
			c.t.Fatal(err)
		}
		c.given = append(c.given, given)
	}
	if given := in.Transfer; given != nil && given.Kind == rules.HistoryTransfer { // a backfill reads only that it arrived
		head, err := rules.DecodeHead(c.after.AppendTransfer(nil, given))
		if err != nil {
			c.t.Fatal(err)
		}
		in.Transfer = head
	}
	c.found = append(c.found, c.logs[key].Step(key, in)...)
}

// signIn merges one key into another as of an instant. The call may be logged late.
func (c *chain) signIn(from, to membership.UserKey, since int64) {
	fmt.Fprintf(&c.told, "%s is %s since %d\n", from, to, since)
	c.log(from, rules.Input{Kind: rules.TransferInput, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: from, From: to, Link: rules.Link{User: to, At: start + since},
	}})
}

// arrive delivers one transfer that is in transit.
func (c *chain) arrive() {
	i := c.draw.IntN(len(c.given))
	x := c.given[i]
	c.given = slices.Delete(c.given, i, i+1)
	fmt.Fprintf(&c.told, "%s is given what %s was, by a link of %d, ranked %d\n", x.To, x.From, x.Link.At-start, x.Link.Rank-start)
	c.log(x.To, rules.Input{Kind: rules.TransferInput, Transfer: x})
}

// edit activates the new rules for all keys, once all recalls are logged.
func (c *chain) edit() {
	for ; len(c.found) > 0; c.found = c.found[1:] {
		x, err := c.after.DecodeTransfer(c.found[0].Payload)
		if err != nil {
			c.t.Fatal(err)
		}
		fmt.Fprintf(&c.told, "found for %s: what %s was, by a link of %d, ranked %d\n", x.To, x.From, x.Link.At-start, x.Link.Rank-start)
		c.at, c.seq = c.at+1, c.seq+1
		c.found = append(c.found, c.logs[x.To].Step(x.To, rules.Input{Kind: rules.TransferInput, At: c.at, Seq: c.seq, Transfer: x})...)
	}
	for key, s := range c.users {
		in := rules.Input{Kind: rules.RulesInput, At: c.at + 1, Seq: c.seq + 1, Rules: c.after, Backfill: c.logs[key].End(c.at+1, c.seq+1).Of(key)}
		if _, err := s.Step(c.ev, in); err != nil {
			c.t.Fatal(err)
		}
	}
}

// members returns the keys by audience.
func (c *chain) members() map[membership.AudienceKey][]membership.UserKey {
	out := make(map[membership.AudienceKey][]membership.UserKey)
	for key, s := range c.users {
		for _, m := range s.View().Memberships {
			out[m.Audience] = append(out[m.Audience], key)
		}
	}
	return out
}

// history merges keys in random order, with late calls and transfers in transit.
func (c *chain) history(keys []membership.UserKey) {
	c.at += 1000 // every call is dated in the past
	instants := c.draw.Perm(100)
	for i := range 4 + c.draw.IntN(8) {
		pair := c.draw.Perm(len(keys))
		c.signIn(keys[pair[0]], keys[pair[1]], 100+int64(instants[i]))
		for len(c.given) > 0 && c.draw.IntN(2) == 0 {
			c.arrive()
		}
	}
	for len(c.given) > 0 {
		c.arrive()
	}
}

// TestChains edits the audiences of keys that were merged repeatedly. The backfill must agree with the live
// merges: in an edited condition each key's events keep their holder, and in a new one no other key has them.
func TestChains(t *testing.T) {
	keys := []membership.UserKey{"a", "b", "c", "d"}
	var one, other strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&one, "audience: was-%s\nwhen: {event: %s, within: 30d}\n---\n", key, key)
		fmt.Fprintf(&other, "audience: was-%s\nwhen: {event: %s, within: 20d}\n---\n", key, key)
		fmt.Fprintf(&other, "audience: new-%s\nwhen: {event: %s, where: {price: 1}, within: 30d}\n---\n", key, key)
	}
	before, after := compileYAML(t, 1, one.String()), compileYAML(t, 2, other.String())
	found := 0
	for seed := range uint64(1000) {
		c := newChain(t, seed, keys, before, after)
		c.history(keys)
		had := c.members()
		c.edit()
		has := c.members()
		for _, key := range keys {
			edited, fresh := membership.AudienceKey("was-"+key), membership.AudienceKey("new-"+key)
			want := had[edited]
			if len(want) != 1 || !slices.Equal(has[edited], want) || len(has[fresh]) > 0 && !slices.Equal(has[fresh], want) {
				t.Errorf("case %d: what %s did was %v's and is %v's, by a new condition %v's\n%s", seed, key, want, has[edited], has[fresh], c.told.String())
			}
			found += len(has[fresh])
		}
	}
	if found < 1000 {
		t.Errorf("new conditions found what a key did %d times", found)
	}
}
