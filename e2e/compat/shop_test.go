//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const mailSecret = "the-mail-vendors-key"

// TestStoredShop has a release store what 0.3.0 added: entities and their owners, a cap, a secret, the
// address index and a local copy. This build continues from its data directory and from its backup.
func TestStoredShop(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release17, func(t *testing.T, r *release) {
		s := newShop(t)
		data, backup := t.TempDir(), filepath.Join(t.TempDir(), "release.zip")
		old := s.serve(t, r.binary, data)
		s.populate(t, old)
		old.stop(t) // so that the state is in snapshots, and not replayed from the log
		old = s.serve(t, r.binary, data)
		testutil.Eventually(t, func() error { return wantInLocalCopy(data, "capped") })
		old.run(t, "backup", backup)
		old.stop(t)

		// The subtests share the receiver, so they take turns.
		t.Run("data directory", func(t *testing.T) {
			n := s.serve(t, current, data)
			s.verify(t, n)
			// A copy from before 0.5.0 has an earlier format, so it opens empty and is filled again.
			testutil.Eventually(t, func() error { return wantInLocalCopy(data, "capped") })
			wantNoCopyComplaint(t, n)
		})
		t.Run("backup", func(t *testing.T) {
			restored := t.TempDir()
			run(t, current, "restore", backup, "--data", restored)
			writeFile(t, filepath.Join(restored, "secrets.key"), readFile(t, data, "secrets.key"))
			n := s.serve(t, current, restored)
			n.run(t, "destinations", "resume", "mail")
			s.verify(t, n)
			wantNoCopyComplaint(t, n)
		})
	})
}

// shop is the installation of testdata/shop.yaml.
type shop struct {
	mail        *httptest.Server
	delivery    atomic.Value // the last one, as "KEY OWNER SECRET"
	definitions any
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{}
	s.mail = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Key, UserID string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Errorf("decode a delivery: %v", err)
		}
		s.delivery.Store(body.Key + " " + body.UserID + " " + r.Header.Get("Authorization"))
	}))
	t.Cleanup(s.mail.Close)
	return s
}

func (s *shop) serve(t *testing.T, binary artifact, data string) *node {
	t.Helper()
	return serveData(t, binary, data, "--destination-allow-private", s.mail.Listener.Addr().String())
}

// entityEvent returns an event that is copied to an entity.
func entityEvent(user, name, entity, id string) usher.Event {
	return usher.Event{UserID: user, Event: name, Properties: map[string]any{entity: id}}
}

func (s *shop) populate(t *testing.T, n *node) {
	t.Helper()
	set := exec.Command(n.usher.path(t), "secrets", "set", "mail", "--host", s.mail.URL, "--nats", n.nats)
	set.Stdin = strings.NewReader(mailSecret)
	if p := program.Start(t, set); p.End(t) != 0 {
		t.Fatalf("usher secrets set: %s", p.Err)
	}
	n.apply(t, strings.ReplaceAll(readFile(t, "testdata/shop.yaml"), "RECEIVER", s.mail.URL))
	n.run(t, "find", "--index", "email")
	s.definitions = decode(t, n.run(t, "get", "-o", "yaml"))

	c := connect(t, n)
	testutil.Must(t, c.UpdateTraits(t.Context(), "bob", map[string]any{"email": "bob@example.com"}))
	publish(t, c,
		entityEvent("ann", "Worked", "account", "acme"),
		entityEvent("ann", "Ordered", "order", "1"),
		entityEvent("bob", "Ordered", "order", "2"),
		usher.Event{UserID: "capped", Event: "Added"})
	awaitMembers(t, c, "placed", "order:1 order:2")
	awaitMembers(t, c, "cart", "capped")
}

func (s *shop) verify(t *testing.T, n *node) {
	t.Helper()
	defer n.stop(t)
	for _, lost := range missing("definitions", s.definitions, decode(t, n.run(t, "get", "-o", "yaml"))) {
		t.Error(lost)
	}
	c := connect(t, n)

	// The account remembers its first actor, whose hash has not changed.
	publish(t, c, entityEvent("cy", "Worked", "account", "acme"))
	awaitMembers(t, c, "team", "account:acme")
	publish(t, c, entityEvent("ann", "Worked", "account", "acme"))

	// Another user's event leaves the order with its owner, and the trigger decrypts the secret.
	s.delivery.Store("")
	publish(t, c, entityEvent("agent", "Shipped", "order", "1"))
	testutil.Eventually(t, func() error {
		if got, want := s.delivery.Load(), "order:1 ann "+mailSecret; got != want {
			return fmt.Errorf("delivery: got %q, want %q", got, want)
		}
		return nil
	})

	// The cap remembers an entry.
	publish(t, c, usher.Event{UserID: "capped", Event: "Browsed"}, usher.Event{UserID: "newcomer", Event: "Browsed"})
	awaitMembers(t, c, "uncapped", "capped newcomer")
	awaitMembers(t, c, "browse", "newcomer")
	wantFields(t, "capped user", n.run(t, "explain", "browse", "capped", "--json"), "{member: false}")

	// The index finds an owner, whose erasure reaches their order.
	testutil.Eventually(t, func() error {
		_, err := command(".", current.path(t), "find", "Bob@example.com", "--nats", n.nats)
		return err
	})
	n.run(t, "forget", "--by-address", "bob@example.com")
	awaitMembers(t, c, "placed", "order:1")
	awaitMembers(t, c, "team", "account:acme")
}

func wantNoCopyComplaint(t *testing.T, n *node) {
	t.Helper()
	n.stop(t) // which writes the log's waiting lines
	if log := n.Err.String(); strings.Contains(log, "local copy") {
		t.Errorf("want no complaint about the local copy, got:\n%s", log)
	}
}

// wantInLocalCopy returns an error unless a data directory's local copy has a key.
func wantInLocalCopy(data, key string) error {
	files, err := filepath.Glob(filepath.Join(data, "local-copy", "*"))
	if err != nil {
		return err
	}
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && strings.Contains(string(text), key) {
			return nil
		}
	}
	return fmt.Errorf("local copy: got the files %v, want one with %s", files, key)
}
