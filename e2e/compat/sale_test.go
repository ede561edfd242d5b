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
	"github.com/usher-audiences/usher/e2e/program"
)

const (
	saleChannel = "channel: email\nurl: RECEIVER\naddress: {trait: email}\nconsent: none\n"
	// The channel and the audience read different zones, so that a user can wait for either.
	saleQuietHours = "send_during: {hour: {gte: 9, lt: 21}, tz: {trait: mail_zone, else: UTC}}\n"

	// saleAudience takes the first and the last day.
	saleAudience = `audience: sale
when: {event: Viewed, within: 30d}
schedule: {start: %s, end: %s, announce: true}
enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: UTC}}
max_entries: {count: 1, per: lifetime, new_entries_only: true}
`
	saleDefinitions = `---
{destination: sale, audience: sale, channel: email}
---
{audience: vip, when: {trait: tags, contains: vip}}
---
{sync: crm, directory: exports, path: crm.csv, key: id, columns: [tags], types: {tags: list}}
`
)

// storedSale is an installation in the middle of a sale.
type storedSale struct {
	mail       *inbox
	exports    string // the sync's directory
	key        string // copies time zones
	day, night string // time zones
}

// TestStoredSale has a release store what 0.9.0 added: a running schedule with an announcement, an entry and a message
// that wait for their hours, a key that copies time zones, and a sync with a list column. This build finalizes in the
// middle of the sale, and sends each message once.
func TestStoredSale(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release23, func(t *testing.T, r *release) {
		s := &storedSale{mail: newInbox(t), exports: t.TempDir(), day: program.ZoneAtHour(14), night: program.ZoneAtHour(2)}
		data := t.TempDir()
		old := s.serve(t, r.binary, data, "--audiences", writeRunningSale(t))
		s.populate(t, old)
		definitions := decode(t, old.run(t, "get", "-o", "yaml"))
		backup := old.backUp(t)
		old.stop(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			n := s.serve(t, current, data)
			defer n.stop(t)
			if restored {
				n.run(t, "destinations", "resume", "sale")
			}
			finalize(t, n, r)
			for _, lost := range missing("definitions", definitions, decode(t, n.run(t, "get", "-o", "yaml"))) {
				t.Error(lost)
			}
			s.verifyMessages(t, n)
			s.sync(t, n, "wholesale", "new, vip")
			awaitMembers(t, connect(t, n), "vip", "second")
		})
	})
}

func (s *storedSale) serve(t *testing.T, binary artifact, data string, args ...string) *node {
	t.Helper()
	return s.mail.serve(t, binary, data, append(args, "--sync-directory", "exports="+s.exports)...)
}

// writeRunningSale writes the sale's audience for a node's start. `usher apply` would refuse a start that has passed.
func writeRunningSale(t *testing.T) (path string) {
	t.Helper()
	date := func(days int) string { return time.Now().UTC().AddDate(0, 0, days).Format(time.DateOnly) }
	path = filepath.Join(t.TempDir(), "sale.yaml")
	writeFile(t, path, fmt.Sprintf(saleAudience, date(-1), date(7)))
	return path
}

// populate leaves a user who has the message, one whose entry waits, and one whose message is deferred.
func (s *storedSale) populate(t *testing.T, n *node) {
	t.Helper()
	s.mail.apply(t, n, saleChannel+saleQuietHours+saleDefinitions)
	s.key = strings.TrimSpace(n.run(t, "keys", "create", "backend", "--copy-timezone"))
	s.sync(t, n, "vip, wholesale", "new")
	awaitMembers(t, connect(t, n), "vip", "first")

	s.view(t, n, "waiting", s.night, s.day)
	s.view(t, n, "deferred", s.day, s.night)
	s.view(t, n, "mailed", s.day, s.day)
	wantStatus(t, n, "{name: sale, delivered: 1, deferred: 1, pending: 0}")
	s.mail.take(t, "sale mailed mailed@x")
}

// view gives a user the zones of the audience and of the channel, and the event by which they match.
func (s *storedSale) view(t *testing.T, n *node, user, entryZone, mailZone string) {
	t.Helper()
	traits := map[string]any{"email": user + "@x", "timezone": entryZone, "mail_zone": mailZone}
	publish(t, connect(t, n),
		usher.Event{Type: usher.Identify, UserID: user, Traits: traits},
		usher.Event{UserID: user, Event: "Viewed"})
}

// sync runs the stored sync with the tags of the users "first" and "second".
func (s *storedSale) sync(t *testing.T, n *node, first, second string) {
	t.Helper()
	writeFile(t, filepath.Join(s.exports, "crm.csv"), fmt.Sprintf("id,tags\nfirst,%q\nsecond,%q\n", first, second))
	n.run(t, "syncs", "run", "crm")
}

// verifyMessages ends one wait after the other. Each step finds only its own message in the inbox.
func (s *storedSale) verifyMessages(t *testing.T, n *node) {
	t.Helper()
	enter(t, n, "Viewed", "mailed", "waiting", "deferred")
	s.view(t, n, "late", s.day, s.day)
	wantStatus(t, n, "{name: sale, delivered: 2, deferred: 1, pending: 0}")
	s.mail.take(t, "sale late late@x")
	awaitMembers(t, connect(t, n), "sale", "deferred late mailed")

	call := fmt.Sprintf(`{"userId": "waiting", "context": {"timezone": %q}}`, s.day)
	if got := request(t, http.MethodPost, n.gateway+"/v1/identify", s.key, call); got != http.StatusOK {
		t.Fatalf("identify: got status %d, want 200", got)
	}
	wantStatus(t, n, "{name: sale, delivered: 3, pending: 0}")
	s.mail.take(t, "sale waiting waiting@x")

	s.mail.apply(t, n, saleChannel)
	wantStatus(t, n, "{name: sale, delivered: 4, deferred: 1, pending: 0}")
	s.mail.take(t, "sale deferred deferred@x")
}
