package delivery

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
	"github.com/usher-audiences/usher/ushertest"
)

// mailingList is a mirror that knows people only by their address.
const mailingList = `{destination: list, audience: news, url: '%s', map: {key: {formula: data.email}, type: {formula: transition.type}}, address: map.key%s}`

// startNews starts an installation with the audience "news", whose email field has further options.
func startNews(t *testing.T, options string) *site {
	t.Helper()
	i := ushertest.Start(t, func(c *node.Config) { c.OpenDestination = open })
	i.Apply(fmt.Sprintf("{audience: news, when: {trait: news, eq: true}, carry: {email: {trait: email%s}}}", options))
	return siteOf(t, i.Node, i.Client)
}

func (s *site) identify(event usher.Event, traits string) {
	s.Helper()
	event.Type = "identify"
	testutil.Must(s, json.Unmarshal([]byte("{"+traits+"}"), &event.Traits))
	testutil.Must(s, s.client.Publish(s.Context(), event))
}

func (s *site) set(user, traits string) { s.identify(usher.Event{UserID: user}, traits) }

// listed waits until the destination "list" has nothing pending, and the receiver has exactly these addresses.
func (s *site) listed(r *receiver, want ...string) {
	s.Helper()
	s.await("list", func(status *destination.Status) bool {
		on := make(map[string]bool)
		for _, c := range r.calls() {
			if on[c.Key] = true; c.Type != "entered" {
				delete(on, c.Key)
			}
		}
		return status.Pending == 0 && slices.Equal(slices.Sorted(maps.Keys(on)), want)
	})
}

func (s *site) pause(name string) {
	s.Helper()
	testutil.Must(s, s.service.Pause(s.Context(), name))
	s.awaitConsumer(name, isUnused)
}

func isUnused(c *jetstream.ConsumerInfo) bool {
	return c.NumWaiting == 0 && (len(c.PriorityGroups) == 0 || c.PriorityGroups[0].PinnedClientID == "")
}

// awaitConsumer waits until the nodes have applied a change to a destination's consumer.
func (s *site) awaitConsumer(name string, holds func(*jetstream.ConsumerInfo) bool) {
	s.Helper()
	s.until("the consumer of "+name+" is as expected", func() bool {
		all, _ := s.node.Conn().Durables(s.Context(), subject.StreamTransitions)
		return slices.ContainsFunc(all, func(c *jetstream.ConsumerInfo) bool { return strings.HasPrefix(c.Name, "_"+name+"_") && holds(c) })
	})
}

// stored counts the messages of the transitions stream that hold a text.
func (s *site) stored(text string) (n int) {
	s.Helper()
	testutil.Must(s, s.node.Conn().Copy(s.Context(), subject.StreamTransitions, func(m bus.Stored) error {
		if bytes.Contains(m.Data, []byte(text)) {
			n++
		}
		return nil
	}))
	return n
}

func (s *site) erase(keys ...membership.UserKey) {
	s.Helper()
	for _, key := range keys {
		_, err := node.Erase(s.Context(), s.node.Conn().NATS(), []membership.UserKey{key}, func(node.ErasureProgress) {})
		testutil.Must(s, err)
	}
}

// TestExitNamesTheAddressOfItsEntry has an audience without any option for addresses.
func TestExitNamesTheAddressOfItsEntry(t *testing.T) {
	t.Parallel()
	s, list := startNews(t, ", on_exit: true"), receive(t, always(http.StatusOK))
	s.apply(mailingList, list.URL, "")
	for _, user := range []string{"moves", "unset", "stays"} {
		s.set(user, fmt.Sprintf(`"news": true, "email": "%s@old"`, user))
	}
	s.set("blank", `"news": true`)
	s.identify(usher.Event{AnonymousID: "guest-1"}, `"news": true, "email": "guest@old"`)
	s.listed(list, "guest@old", "moves@old", "stays@old", "unset@old")

	s.identify(usher.Event{AnonymousID: "guest-1", UserID: "registered"}, "")
	s.set("moves", `"email": "moves@new"`)
	s.set("moves", `"news": false`)
	s.set("unset", `"news": null, "email": null`)
	s.set("blank", `"news": false`)
	status := s.await("list", func(s *destination.Status) bool {
		return s.Skipped[destination.SkipMerged] == 1 && s.Skipped[destination.SkipNoAddress] == 2
	})
	if s.listed(list, "guest@old", "stays@old"); status.DeadLetters > 0 {
		t.Errorf("%d dead letters", status.DeadLetters)
	}
}

// TestRenamedAddress renames the address field, with the maps behind the audience and ahead of the transitions.
func TestRenamedAddress(t *testing.T) {
	t.Parallel()
	s := startNews(t, "")
	list, welcome := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	carry := func(fields string) { s.apply("{audience: news, when: {trait: news, eq: true}, carry: {%s}}", fields) }
	read := func(formula string) {
		s.apply(strings.Replace(mailingList, "data.email", "'"+formula+"'", 1), list.URL, ", on_erasure: remove")
		s.apply("{destination: welcome, audience: news, mode: trigger, url: '%s', map: {key: {formula: '%s'}, type: hello}, address: map.key}", welcome.URL, formula)
	}
	enter := func(user string) { s.set(user, fmt.Sprintf(`"news": true, "email": %q, "work": %[1]q`, user)) }
	// stop returns when no engine has the present maps.
	stop := func() { s.pause("list"); s.pause("welcome") }
	resume := func() {
		testutil.Must(s, s.service.Resume(s.Context(), "list"))
		testutil.Must(s, s.service.Resume(s.Context(), "welcome"))
	}
	read("data.email")
	for _, user := range []string{"erased", "last", "leaves"} {
		enter(user)
	}
	s.listed(list, "erased", "last", "leaves")
	carry("mail: {trait: email, trusted_only: true}")
	s.until("an entry has the new name", func() bool {
		s.set("early", `"news": false`)
		enter("early")
		return s.stored(`"mail":"early"`) > 0
	})
	s.listed(list, "early", "erased", "last", "leaves")

	stop()
	enter("pending")
	s.until("the entry is stored", func() bool { return s.stored(`"mail":"pending"`) > 0 })
	carry("to: {trait: email, trusted_only: true}")
	read("data.to")
	resume()
	s.set("leaves", `"news": false`)
	s.erase("erased")
	s.listed(list, "early", "last", "pending")
	s.until("the pending trigger is sent", func() bool { return slices.Contains(welcome.got(), "pending hello") })

	// Another value under another name is no rename.
	stop()
	carry("work: {trait: work}")
	read("data.work")
	resume()
	s.set("last", `"news": false`)
	if status := s.await("list", func(s *destination.Status) bool { return s.DeadLetters == 1 }); status.Skipped[destination.SkipNoAddress] > 0 {
		t.Errorf("skipped %v", status.Skipped)
	}
	stop()
	read("data.?work.or(data.?to)")
	resume()
	_, err := s.service.Redrive(t.Context(), "list")
	testutil.Must(s, err)
	s.listed(list, "early", "pending")
}

// TestChangedAddress changes addresses behind a backlog, and behind a dead letter.
func TestChangedAddress(t *testing.T) {
	t.Parallel()
	s := startNews(t, ", on_change: true")
	list, crm, welcome := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.apply(mailingList, list.URL, "")
	s.apply("{destination: crm, audience: news, url: '%s', map: {userId: {formula: userId}, key: {formula: 'data.?email'}, type: {formula: transition.type}}}", crm.URL)
	s.apply("{destination: welcome, audience: news, mode: trigger, url: '%s', map: {key: {formula: data.email}, type: hello}}", welcome.URL)
	s.pause("welcome")
	s.set("ann", `"news": true, "email": "a"`)
	s.listed(list, "a")
	s.pause("list")
	s.set("ann", `"email": "b"`)
	s.set("ann", `"email": "c"`)
	s.await("list", func(s *destination.Status) bool { return s.Pending == 4 })
	testutil.Must(s, s.service.Resume(s.Context(), "list"))
	testutil.Must(s, s.service.Resume(s.Context(), "welcome"))
	s.listed(list, "c")
	s.await("welcome", func(s *destination.Status) bool { return s.Delivered == 1 })

	list.set(func(c *call) int {
		if c.Type == "exited" {
			return http.StatusBadRequest
		}
		return http.StatusOK
	})
	s.set("ann", `"email": "d"`)
	s.listed(list, "c", "d")
	list.set(always(http.StatusOK))
	s.await("list", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	_, err := s.service.Redrive(t.Context(), "list")
	testutil.Must(s, err)
	s.listed(list, "d")

	s.await("crm", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered >= 4 })
	s.await("welcome", func(s *destination.Status) bool { return s.Pending == 0 })
	if got, want := crm.got(), []string{"a entered", "b entered", "c entered", "d entered"}; !slices.Equal(got, want) {
		t.Errorf("a mirror by ID got %v, want %v", got, want)
	}
	if got := welcome.got(); !slices.Equal(got, []string{"c hello"}) {
		t.Errorf("a trigger got %v, want one message to the address at the time", got)
	}
}

// TestRemovalOnErasure erases members while their mirror is paused: one with a pending change of
// address, one with a pending exit, and one who comes back.
func TestRemovalOnErasure(t *testing.T) {
	t.Parallel()
	s := startNews(t, ", on_change: true")
	list, other := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.apply(mailingList, list.URL, "")
	s.apply("{destination: other, audience: news, url: '%s'}", other.URL)
	for _, user := range []string{"back", "leaves", "moves", "running", "stays"} {
		s.set(user, fmt.Sprintf(`"news": true, "email": "%s@old"`, user))
	}
	s.listed(list, "back@old", "leaves@old", "moves@old", "running@old", "stays@old")
	s.apply(mailingList, list.URL, ", on_erasure: remove")
	s.awaitConsumer("list", func(c *jetstream.ConsumerInfo) bool { return len(c.Config.FilterSubjects) == 2 })
	s.erase("running")
	s.listed(list, "back@old", "leaves@old", "moves@old", "stays@old")

	s.pause("list")
	s.set("moves", `"email": "moves@new"`)
	s.set("leaves", `"news": false`)
	s.erase("back", "leaves", "moves")
	s.set("back", `"news": true, "email": "back@old"`)
	s.until("the new profile has entered", func() bool { return s.stored("back@old") == 2 })
	testutil.Must(s, s.service.Resume(s.Context(), "list"))
	s.listed(list, "back@old", "stays@old")
	s.until("the removals are deleted", func() bool { return s.stored(`"cause":"erased"`) == 0 })
	if n := s.stored("moves") + s.stored("leaves") + s.stored("running"); n > 0 {
		t.Errorf("%d messages name erased users", n)
	}
	s.pause("list")
	s.erase("stays")
	if s.stored("stays@old") != 1 {
		t.Error("a paused mirror has no removal")
	}
	_, err := s.control.Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Delete: []control.Ref{{Kind: "destination", Name: "list"}}})
	testutil.Must(s, err)
	s.until("the removal of a deleted mirror is deleted", func() bool { return s.stored("stays") == 0 })
	if got := other.got(); slices.Contains(got, "running exited") {
		t.Errorf("a mirror that asked for no removals got %v", got)
	}
}

// TestSharedIDIsNotSent gives the id that strangers share one visitor's address and another's subscription.
func TestSharedIDIsNotSent(t *testing.T) {
	t.Parallel()
	s, list := startNews(t, ""), receive(t, always(http.StatusOK))
	s.apply(mailingList, list.URL, "")
	s.identify(usher.Event{AnonymousID: "guest"}, `"email": "ann@example.com"`)
	s.identify(usher.Event{AnonymousID: "guest"}, `"news": true`)
	s.set("0", `"news": true, "email": "first-user@example.com"`)
	s.await("list", func(s *destination.Status) bool { return s.Skipped[destination.SkipAnonymous] == 1 })
	s.listed(list, "first-user@example.com")
}

// TestOrderOfSharedIDReachesOnlyItsOwnAddress has a stranger's address in the profile of the order's owner.
func TestOrderOfSharedIDReachesOnlyItsOwnAddress(t *testing.T) {
	t.Parallel()
	s, profile, carried := startNode(t, t.TempDir()), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.applyFirst(`
- {entity: order, id: order_id, events: [Placed], owned: true}
- {audience: placed, scope: order, when: {event: Placed, within: 1d}, carry: {email: {last: email, of: Placed, within: 1d}}}`)
	s.apply(`
- {channel: email, url: '%s', address: {trait: email}, consent: none}
- {destination: campaign, audience: placed, channel: email}
- {destination: receipt, audience: placed, mode: trigger, url: '%s', map: {key: {formula: data.email}, type: {formula: transition.type}}}`, profile.URL, carried.URL)
	s.await("campaign", is(destination.StateRunning))
	s.await("receipt", is(destination.StateRunning))
	s.identify(usher.Event{AnonymousID: "guest"}, `"email": "stranger@example.com"`)
	order := usher.Event{AnonymousID: "guest", Event: "Placed", Properties: map[string]any{"order_id": "1", "email": "buyer@example.com"}}
	testutil.Must(s, s.client.Publish(t.Context(), order))
	s.await("campaign", func(s *destination.Status) bool { return s.Skipped[destination.SkipAnonymous]+s.Delivered > 0 })
	s.await("receipt", func(s *destination.Status) bool { return s.Delivered == 1 })
	if got := carried.got(); len(profile.got()) > 0 || !slices.Equal(got, []string{"buyer@example.com entered"}) {
		t.Errorf("got %v by the profile and %v by the order, want only the buyer's message", profile.got(), got)
	}
}
