//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	channelDefinitions = `consent: newsletter
---
{audience: subscribed, when: {trait: newsletter, eq: true}}
---
{audience: gold, when: {trait: plan, eq: gold}}
---
{channel: email, url: RECEIVER, address: {trait: email}, consent: newsletter, limit: {count: 2, within: 7d}}
`
	campaignDefinitions = `---
{audience: %[1]s, when: {event: %[1]s, within: 1d}}
---
{destination: %[1]s, audience: %[1]s, channel: email}
`
)

// campaigns each have an audience and an event of their name. The release sends the first three.
var campaigns = []string{"first", "second", "third", "fourth", "fifth"}

// TestStoredChannel has a release use up a channel's limit for the user "full" and the visitor "guest-1", and half of
// it for "half". The user "withdrawn" opts out from a page. This build must send what the release would have sent.
func TestStoredChannel(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release18, func(t *testing.T, r *release) {
		mail, data := newInbox(t), t.TempDir()
		old := mail.serve(t, r.binary, data)
		publicKey := populateChannel(t, old, mail)
		definitions := decode(t, old.run(t, "get", "-o", "yaml"))
		old.stop(t) // so that the state is in snapshots, and not replayed from the log
		old = mail.serve(t, r.binary, data)
		enter(t, old, "third", "full", "withdrawn")
		wantStatus(t, old, "[{name: third, delivered: 0, pending: 0, skipped: {limit_reached: 1, no_consent: 1}}]")
		backup := old.backUp(t)
		old.stop(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			n := mail.serve(t, current, data)
			defer n.stop(t)
			for _, lost := range missing("definitions", definitions, decode(t, n.run(t, "get", "-o", "yaml"))) {
				t.Error(lost)
			}
			if restored {
				for _, name := range campaigns {
					n.run(t, "destinations", "resume", name)
				}
			}
			verifyLimit(t, n, mail)
			verifyWithdrawal(t, n, mail, publicKey)
		})
	})
}

// enter sends the event by which users enter a campaign's audience.
func enter(t *testing.T, n *node, campaign string, users ...string) {
	t.Helper()
	c := connect(t, n)
	for _, user := range users {
		publish(t, c, usher.Event{UserID: user, Event: campaign})
	}
}

// identifyFromPage sets a trait of the user "withdrawn" with a public key.
func identifyFromPage(t *testing.T, n *node, publicKey string, newsletter bool) {
	t.Helper()
	body := fmt.Sprintf(`{"userId": "withdrawn", "traits": {"newsletter": %t}}`, newsletter)
	if got := request(t, http.MethodPost, n.gateway+"/v1/identify", publicKey, body); got != http.StatusOK {
		t.Fatalf("identify: got status %d, want 200", got)
	}
}

func populateChannel(t *testing.T, n *node, mail *inbox) (publicKey string) {
	t.Helper()
	definitions := channelDefinitions
	for _, name := range campaigns {
		definitions += fmt.Sprintf(campaignDefinitions, name)
	}
	mail.apply(t, n, definitions)
	c := connect(t, n)
	for _, user := range []usher.UserKey{"full", "half", "withdrawn"} {
		testutil.Must(t, c.UpdateTraits(t.Context(), user, map[string]any{"email": user + "@x", "newsletter": true}))
	}
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "guest-1", Traits: map[string]any{"email": "guest@x", "newsletter": true}})
	awaitMembers(t, c, "subscribed", "full guest-1 half withdrawn")
	publicKey = strings.TrimSpace(n.run(t, "keys", "create", "site", "--public"))
	identifyFromPage(t, n, publicKey, false)
	awaitMembers(t, c, "subscribed", "full guest-1 half")

	enter(t, n, "first", "full", "half")
	enter(t, n, "second", "full")
	publish(t, c, usher.Event{AnonymousID: "guest-1", Event: "first"}, usher.Event{AnonymousID: "guest-1", Event: "second"})
	wantStatus(t, n, "[{name: first, delivered: 3, pending: 0}, {name: second, delivered: 2, pending: 0}]")
	mail.take(t, "first full full@x", "first guest-1 guest@x", "first half half@x", "second full full@x", "second guest-1 guest@x")
	return publicKey
}

// verifyLimit checks that each stored slot counts once, and that a visitor's slots move to the user at a sign-in.
func verifyLimit(t *testing.T, n *node, mail *inbox) {
	t.Helper()
	c := connect(t, n)
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "guest-1", UserID: "signed-in"})
	awaitMembers(t, c, "subscribed", "full half signed-in")
	enter(t, n, "fourth", "full", "half", "signed-in")
	wantStatus(t, n, "[{name: fourth, delivered: 1, pending: 0, skipped: {limit_reached: 2}}]")
	enter(t, n, "fifth", "half")
	wantStatus(t, n, "[{name: fifth, delivered: 0, pending: 0, skipped: {limit_reached: 1}}]")
	mail.take(t, "fourth half half@x")
}

// verifyWithdrawal checks that neither a page nor a first sync undoes the withdrawal, and that a server does. The
// sync would overwrite a false that is no withdrawal.
func verifyWithdrawal(t *testing.T, n *node, mail *inbox, publicKey string) {
	t.Helper()
	c, dir := connect(t, n), t.TempDir()
	identifyFromPage(t, n, publicKey, true)
	table := filepath.Join(dir, "customers.csv")
	writeFile(t, table, "id,newsletter,plan\nwithdrawn,true,gold\n")
	n.run(t, "sync", table, "--key", "id", "--state", filepath.Join(dir, "state"))
	awaitMembers(t, c, "gold", "withdrawn")
	enter(t, n, "fourth", "withdrawn")
	wantStatus(t, n, "[{name: fourth, delivered: 1, pending: 0, skipped: {no_consent: 1}}]")

	testutil.Must(t, c.UpdateTraits(t.Context(), "withdrawn", map[string]any{"newsletter": true}))
	enter(t, n, "fifth", "withdrawn")
	wantStatus(t, n, "[{name: fifth, delivered: 1, pending: 0}]")
	mail.take(t, "fifth withdrawn withdrawn@x")
}
