//go:build compat

package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

const addressDefinitions = `consent: newsletter
---
{audience: subscribed, when: {trait: newsletter, eq: true}}
---
{audience: gold, when: {trait: plan, eq: gold}}
---
channel: email
url: RECEIVER
address: {trait: email}
consent: newsletter
exclude: do-not-contact
limit: {count: 1, within: 7d}
`

// profile returns the traits of somebody whose address begins with name.
func profile(name string, newsletter bool) map[string]any {
	return map[string]any{"email": name + "@shop.example", "newsletter": newsletter}
}

// TestStoredAddresses has a release store each part of an address's record, an open entry, and guests with and
// without a grant.
func TestStoredAddresses(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release19, func(t *testing.T, r *release) {
		mail, data := newInbox(t), t.TempDir()
		backup := filepath.Join(t.TempDir(), "release.zip")
		current.path(t) // build before the entry is opened, because its checks become rarer
		old := mail.serve(t, r.binary, data)
		populateAddresses(t, old, mail)
		populateGuests(t, old)
		enter(t, old, "first", "served", "open")
		wantStatus(t, old, "[{name: first, delivered: 1, pending: 0, skipped: {no_address: 1}}]")
		mail.take(t, "first served served@shop.example")
		old.run(t, "destinations", "pause", "channel/email")
		old.stop(t)
		run(t, r.binary, "backup", backup, "--stopped", copyData(t, data)) // so that it has the snapshots

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			n := mail.serve(t, current, data)
			defer n.stop(t)
			verifyGuests(t, n)
			testutil.Must(t, connect(t, n).UpdateTraits(t.Context(), "open", profile("open", true)))
			wantStatus(t, n, "[{name: first, state: paused}]")
			n.run(t, "destinations", "resume", "channel/email")
			if restored {
				n.run(t, "destinations", "resume", "first")
				n.run(t, "destinations", "resume", "second")
			}
			mail.take(t, "first open open@shop.example")
			verifyAddresses(t, n, mail)
		})
	})
}

func populateAddresses(t *testing.T, n *node, mail *inbox) {
	t.Helper()
	list := filepath.Join(t.TempDir(), "complaints.csv")
	writeFile(t, list, "Email\nlisted@shop.example\n")
	n.run(t, "find", "--index", "email")
	n.run(t, "upload", "do-not-contact", list, "--column", "Email", "--by-address")
	mail.apply(t, n, addressDefinitions+fmt.Sprintf(campaignDefinitions, "first")+fmt.Sprintf(campaignDefinitions, "second"))
	c := connect(t, n)
	for _, user := range []string{"left", "served"} {
		testutil.Must(t, c.UpdateTraits(t.Context(), usher.UserKey(user), profile(user, true)))
	}
	n.run(t, "suppress", "bounced@shop.example")
	n.run(t, "suppress", "left@shop.example", "--consent", "newsletter")
}

// verifyAddresses tries subscribers against whom only their address's record speaks, and one without a record.
func verifyAddresses(t *testing.T, n *node, mail *inbox) {
	t.Helper()
	c := connect(t, n)
	for _, name := range []string{"bounced", "listed", "served", "free"} {
		testutil.Must(t, c.UpdateTraits(t.Context(), usher.UserKey("new-"+name), profile(name, true)))
	}
	enter(t, n, "second", "left", "new-bounced", "new-listed", "new-served", "new-free")
	wantStatus(t, n, "[{name: second, delivered: 1, skipped: {suppressed: 1, no_consent: 1, excluded: 1, limit_reached: 1}}]")
	mail.take(t, "second new-free free@shop.example")
}

// populateGuests has Ann subscribe as a guest and sign in. Bea subscribes, and then leaves the box empty as a guest.
func populateGuests(t *testing.T, n *node) {
	t.Helper()
	c := connect(t, n)
	unticked := profile("bea", false)
	unticked["plan"] = "gold" // shows where the guest's history is
	publish(t, c,
		usher.Event{Type: usher.Identify, UserID: "bea", Traits: profile("bea", true)},
		usher.Event{Type: usher.Identify, AnonymousID: "anns-device", Traits: profile("ann", true)},
		usher.Event{Type: usher.Identify, AnonymousID: "anns-device", UserID: "ann"})
	awaitMembers(t, c, "subscribed", "ann bea left served")
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "beas-device", Traits: unticked})
	awaitMembers(t, c, "gold", "beas-device")
}

// verifyGuests checks that an unsubscribe follows the release's link, and that the stored unticked box follows none.
func verifyGuests(t *testing.T, n *node) {
	t.Helper()
	c := connect(t, n)
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "beas-device", UserID: "bea"})
	awaitMembers(t, c, "gold", "bea")
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "anns-device", Traits: profile("ann", false)})
	awaitMembers(t, c, "subscribed", "bea left served")
}
