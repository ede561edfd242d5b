//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
)

// archivedEvents is more than a count remembered of an import before 0.8.0.
const archivedEvents = 5000

const paywallDefinitions = `{channel: email, url: RECEIVER, address: {trait: email}, consent: none}
---
{audience: spent, when: {event: Read, count: 2, within: 30d}}
---
{audience: reachable, when: {all: [{user: known}, {trait: email, blank: false}]}}
---
{audience: paying, when: {trait: plan, eq: paid, ci: false}}
---
{audience: one-more, when: {formula: n == 5001.0, with: {n: {event: Archived, within: 30d}}}}
`

const offerDefinitions = `{audience: offer, public: false, follow: true, when: {audience: spent}}
---
{destination: offer, audience: offer, channel: email}
`

// TestStoredPaywall has a release store what 0.8.0 added: a campaign that follows an audience, the conditions user and
// blank, a key with server-only traits, and a large import. This build finalizes, and continues each.
func TestStoredPaywall(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release22, func(t *testing.T, r *release) {
		mail, data := newInbox(t), t.TempDir()
		old := mail.serve(t, r.binary, data)
		populatePaywall(t, old, mail)
		key := strings.TrimSpace(old.run(t, "keys", "create", "site", "--public", "--server-only-traits", "plan"))
		importArchive := []string{"import", writeArchive(t), "--event", "Archived", "--covers-from", "lifetime", "--json"}
		old.run(t, importArchive...)
		definitions := decode(t, old.run(t, "get", "-o", "yaml"))
		backup := old.backUp(t)
		old.stop(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			n := mail.serve(t, current, data)
			defer n.stop(t)
			finalize(t, n, r)
			for _, lost := range missing("definitions", definitions, decode(t, n.run(t, "get", "-o", "yaml"))) {
				t.Error(lost)
			}
			if restored {
				n.run(t, "destinations", "resume", "offer")
			}
			verifyPaywall(t, n, mail, key)
			wantFields(t, "import", n.run(t, importArchive...), fmt.Sprintf("{repeated: %d}", archivedEvents))
			enter(t, n, "Archived", "library")
			awaitMembers(t, connect(t, n), "one-more", "library")
		})
	})
}

// populatePaywall leaves a member from before the campaign, one who got its message, and a user with one read.
func populatePaywall(t *testing.T, n *node, mail *inbox) {
	t.Helper()
	mail.apply(t, n, paywallDefinitions)
	c := connect(t, n)
	for user, email := range map[string]string{"early": "early@x", "mailed": "mailed@x", "half": "half@x", "blank": " "} {
		publish(t, c, usher.Event{Type: usher.Identify, UserID: user, Traits: map[string]any{"email": email}})
	}
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "guest-1", Traits: map[string]any{"email": "guest@x"}})
	enter(t, n, "Read", "early", "early", "half")
	n.apply(t, offerDefinitions)
	enter(t, n, "Read", "mailed", "mailed")
	wantStatus(t, n, "{name: offer, delivered: 1, pending: 0}")
	mail.take(t, "offer mailed mailed@x")
}

func writeArchive(t *testing.T) (path string) {
	t.Helper()
	table := []byte("user_id,timestamp\n")
	first := time.Now().AddDate(0, 0, -10)
	for i := range archivedEvents {
		table = fmt.Appendf(table, "library,%s\n", first.Add(time.Duration(i)*time.Minute).Format(time.RFC3339))
	}
	path = filepath.Join(t.TempDir(), "archive.csv")
	writeFile(t, path, string(table))
	return path
}

func verifyPaywall(t *testing.T, n *node, mail *inbox, publicKey string) {
	t.Helper()
	c := connect(t, n)
	enter(t, n, "Read", "early", "mailed", "half")
	wantStatus(t, n, "{name: offer, delivered: 2, pending: 0}")
	mail.take(t, "offer half half@x")

	const call = `{"userId": "page", "traits": {"email": "page@x", "plan": "paid"}}`
	if got := request(t, http.MethodPost, n.gateway+"/v1/identify", publicKey, call); got != http.StatusOK {
		t.Fatalf("identify: got status %d, want 200", got)
	}
	publish(t, c, usher.Event{Type: usher.Identify, AnonymousID: "guest-1", UserID: "signed-in", Traits: map[string]any{"plan": "paid"}})
	awaitMembers(t, c, "reachable", "early half mailed page signed-in")
	awaitMembers(t, c, "paying", "signed-in")
}
