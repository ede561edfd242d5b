package session_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestMergesOfOneInstant renames several keys at one instant, and delivers the links in any order. The same
// key always ends with all events, including late ones.
func TestMergesOfOneInstant(t *testing.T) {
	for name, c := range map[string]struct {
		links map[membership.UserKey]membership.UserKey
		has   membership.UserKey
	}{
		"chain":               {map[membership.UserKey]membership.UserKey{"d": "b", "b": "c", "c": "a"}, "a"},
		"chain, other names":  {map[membership.UserKey]membership.UserKey{"a": "c", "c": "b", "b": "d"}, "d"},
		"circle":              {map[membership.UserKey]membership.UserKey{"b": "a", "a": "b"}, "a"},
		"circle of three":     {map[membership.UserKey]membership.UserKey{"a": "c", "c": "b", "b": "a"}, "a"},
		"way into the circle": {map[membership.UserKey]membership.UserKey{"a": "c", "c": "d", "d": "b", "b": "d"}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(200) {
				w := &instant{userSet: newUserSet(t, compileYAML(t, 1, marks)), source: rand.New(rand.NewPCG(seed, 0)), given: make(map[membership.UserKey][]*rules.Transfer)}
				keys := []membership.UserKey{c.has}
				for key, user := range c.links {
					keys = append(keys, key, user)
				}
				slices.Sort(keys)
				keys = slices.Compact(keys)
				w.run(keys, c.links)
				w.run(keys, nil) // late
				for _, key := range keys {
					if got := w.has("twice-" + string(key)); !slices.Equal(got, []membership.UserKey{c.has}) {
						t.Fatalf("seed %d: what %s did is had by %q, want %q", seed, key, got, c.has)
					}
				}
			}
		})
	}
}

// marks has an audience for each key's event.
var marks = func() string {
	var docs []string
	for _, key := range []string{"a", "b", "c", "d"} {
		docs = append(docs, fmt.Sprintf("audience: twice-%s\nwhen: {event: did-%s, count: {eq: 2}, within: lifetime}\n", key, key))
	}
	return strings.Join(docs, "---\n")
}()

// instant is a set of users whose transfers arrive in any order, except that each sender's stay in order.
type instant struct {
	*userSet
	source *rand.Rand
	given  map[membership.UserKey][]*rules.Transfer
}

// run gives each key an event and its link, and delivers all resulting transfers.
func (w *instant) run(keys []membership.UserKey, links map[membership.UserKey]membership.UserKey) {
	w.t.Helper()
	var news []func()
	for _, key := range keys {
		news = append(news, func() {
			w.take(key, w.event(key, fmt.Sprintf(`{"event":"did-%s","anonymousId":%q,"timestamp":%q}`, key, key, membership.FormatTime(start))).Transfers)
		})
		if user, ok := links[key]; ok {
			news = append(news, func() { w.take(key, w.signsIn(key, user, start).Transfers) })
		}
	}
	w.source.Shuffle(len(news), func(i, j int) { news[i], news[j] = news[j], news[i] })
	for steps := 0; ; steps++ {
		givers := slices.DeleteFunc(slices.Clone(keys), func(key membership.UserKey) bool { return len(w.given[key]) == 0 })
		switch n := w.source.IntN(max(1, len(givers)+min(1, len(news)))); {
		case steps > 1000:
			w.t.Fatal("they pass it round for ever")
		case n < len(givers):
			next := w.given[givers[n]][0]
			w.given[givers[n]] = w.given[givers[n]][1:]
			w.take(next.To, w.step(next.To, rules.Input{Kind: rules.TransferInput, Transfer: next}).Transfers)
		case len(news) > 0:
			news[0]()
			news = news[1:]
		default:
			return
		}
	}
}

func (w *instant) take(from membership.UserKey, given []rules.EncodedTransfer) {
	w.t.Helper()
	for _, g := range given {
		t, err := w.rs.DecodeTransfer(g.Payload)
		if err != nil {
			w.t.Fatal(err)
		}
		w.given[from] = append(w.given[from], t)
	}
}

// has returns an audience's members.
func (w *instant) has(audience string) (who []membership.UserKey) {
	for key, s := range w.keys {
		for _, m := range s.View().Memberships {
			if string(m.Audience) == audience {
				who = append(who, key)
			}
		}
	}
	return who
}
