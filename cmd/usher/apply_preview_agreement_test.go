package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
)

// foretoldText are audiences whose edits match different events than before.
const foretoldText = `audience: lookers
when: {event: Product Viewed, where: {price: {gte: %d}}, count: {gte: %d}, within: 7d}
---
audience: undecided
when:
  all:
    - {event: %s, within: lifetime}
    - none: [{event: Order Completed, within: 1d}]
`

// TestForetold compares three results: the members that `simulate` finds for drafts, the entries and exits
// that `apply` previews, and those that then happen. Most events precede an identity merge, under an id of
// any partition. A user who is a member before and after an edit never exits.
func TestForetold(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	client, err := usher.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	edit := func(price, count int, event string) string {
		return write(t, "foretold.yaml", fmt.Sprintf(foretoldText, price, count, event))
	}
	mustRun(t, "apply", edit(100, 1, "Cart Viewed"), "--nats", i.url)
	publishCrowd(t, client)
	entered, left := 0, 0
	for _, path := range []string{
		edit(100, 2, "Cart Viewed"), edit(50, 2, "Product Viewed"), edit(20, 1, `"Cart *"`), edit(70, 2, `"Product *"`), edit(70, 3, "Cart Viewed"),
	} {
		awaitSame(t, i)
		simulated, _ := mustRun(t, "simulate", "--audiences", path, "--from", "1h", "--nats", i.url)
		compared := runWith(t, "", "simulate", "--audiences", path, "--from", "1h", "--diff", "--nats", i.url)
		before := map[string]map[string]uint64{"lookers": liveMembers(t, client, "lookers"), "undecided": liveMembers(t, client, "undecided")}
		said, told := mustRun(t, "apply", path, "--yes", "--json", "--nats", i.url)
		awaitSame(t, i)
		for audience, was := range before {
			foretold, is := simulatedMembers(t, simulated, audience), liveMembers(t, client, audience)
			if !slices.Equal(foretold, slices.Sorted(maps.Keys(is))) {
				t.Errorf("%s: simulate has %q in it, and then there are %v", audience, foretold, is)
			}
			enter, leave := without(foretold, was), 0
			for key, n := range was {
				switch now, stays := is[key]; {
				case !stays:
					leave++
				case now != n:
					t.Errorf("%s: %s left and came back", audience, key)
				}
			}
			want := fmt.Sprintf(`"members":%d,"enter":%d,"leave":%d}`, len(was), enter, leave)
			if line := lineOf(said, audience); !strings.Contains(line, `"unchanged"`) && !strings.Contains(line, want) {
				t.Errorf("%s: apply says %s, want %s\n%s", audience, line, want, told)
			}
			if words := movesOf(told, audience); words != "" && words != movesOf(compared.err, audience) {
				t.Errorf("%s: apply says %q, and simulate --diff\n%s", audience, words, compared.err)
			}
			entered, left = entered+enter, left+leave
		}
	}
	if entered < 10 || left < 10 {
		t.Errorf("too tame: %d entered, %d left by the edits", entered, left)
	}
}

// movesOf is the line that says how many are in an audience, enter it and leave it.
func movesOf(said, audience string) string {
	for line := range strings.Lines(said) {
		if _, words, ok := strings.Cut(line, audience+": "); ok && strings.Contains(words, " enter, ") {
			return words
		}
	}
	return ""
}

// TestForetoldOnTop makes a second change while the first may not be active yet. The second preview must
// start from the first change's result.
func TestForetoldOnTop(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	client, err := usher.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	nobody := write(t, "on-top.yaml", fmt.Sprintf(foretoldText, 10_000, 9, "Cart Emptied"))
	mustRun(t, "apply", nobody, "--nats", i.url)
	publishCrowd(t, client)
	mustRun(t, "apply", write(t, "on-top.yaml", fmt.Sprintf(foretoldText, 1, 1, "Cart Viewed")), "--yes", "--wait", "0", "--nats", i.url)
	nobody = write(t, "on-top.yaml", fmt.Sprintf(foretoldText, 20_000, 9, "Cart Shared")) // the first text would cancel the edit
	_, said := mustRun(t, "apply", nobody, "--dry-run", "--nats", i.url)
	for _, audience := range []string{"lookers", "undecided"} {
		var members, enter, leave int
		words := movesOf(said, audience)
		if _, err := fmt.Sscanf(words, "%d members; %d enter, %d leave", &members, &enter, &leave); err != nil || members < 5 || enter != 0 || leave != members {
			t.Errorf("%s: apply says %q, want that all of some leave\n%s", audience, words, said)
		}
	}
}

// publishCrowd publishes views, cart events and orders, most of them before an identity merge.
func publishCrowd(t *testing.T, client *usher.Client) {
	t.Helper()
	for n := range 24 {
		visitor := fmt.Sprintf("visitor-%d", n)
		var events []usher.Event
		for look := range n % 4 {
			events = append(events, usher.Event{AnonymousID: visitor, Event: "Product Viewed", Properties: map[string]any{"price": 30 * (look + n%3 + 1)}})
		}
		if n%5 < 3 {
			events = append(events, usher.Event{AnonymousID: visitor, Event: "Cart Viewed"})
		}
		if n%6 == 0 {
			events = append(events, usher.Event{AnonymousID: visitor, Event: "Order Completed"})
		}
		if n%8 < 6 {
			events = append(events, usher.Event{Type: usher.Identify, UserID: fmt.Sprintf("user-%d", n), AnonymousID: visitor})
		}
		for _, e := range events {
			if err := client.Publish(t.Context(), e); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// awaitSame waits until the live transitions equal those simulated from the logs. They are also equal while both lack
// a transfer that is still on its way, so it first waits for those.
func awaitSame(t *testing.T, i *installation) {
	t.Helper()
	nc, err := nats.Connect(i.url)
	testutil.Must(t, err)
	defer nc.Close()
	testutil.Eventually(t, func() error {
		if err := aged.Evaluated(t.Context(), nc); err != nil {
			return err
		}
		if same := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url); same.code != exitOK {
			return fmt.Errorf("the live transitions differ from those of the logs:\n%s%s", same.out, same.err)
		}
		return nil
	})
}

// liveMembers are an audience's, each with the number of the transition by which it entered.
func liveMembers(t *testing.T, client *usher.Client, audience string) map[string]uint64 {
	t.Helper()
	members, err := client.Members(t.Context(), usher.AudienceKey(audience))
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string]uint64)
	for i := range members {
		out[string(members[i].Key)] = members[i].N
	}
	return out
}

// simulatedMembers returns an audience's sorted members after simulated transitions.
func simulatedMembers(t *testing.T, transitions, audience string) []string {
	t.Helper()
	in := make(map[string]bool)
	for line := range strings.Lines(transitions) {
		var of struct{ Key, Audience, Type string }
		if err := json.Unmarshal([]byte(line), &of); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if of.Audience != audience {
			continue
		}
		if in[of.Key] = true; of.Type == "exited" {
			delete(in, of.Key)
		}
	}
	return slices.Sorted(maps.Keys(in))
}

// without counts the keys that are not among others.
func without(keys []string, others map[string]uint64) (n int) {
	for _, key := range keys {
		if _, there := others[key]; !there {
			n++
		}
	}
	return n
}

func lineOf(lines, audience string) string {
	for line := range strings.Lines(lines) {
		if strings.Contains(line, `"audience":"`+audience+`"`) {
			return line
		}
	}
	return ""
}
