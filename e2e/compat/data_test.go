//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// TestStoredData has each release write a data directory and a backup, and
// continues from each with this build.
func TestStoredData(t *testing.T) {
	t.Parallel()
	eachRelease(t, testStoredData)
}

func testStoredData(t *testing.T, r *release) {
	current.path(t) // build before the pending timer starts
	data, backup := t.TempDir(), filepath.Join(t.TempDir(), "release.zip")
	old := serveData(t, r.binary, data)
	stored := populate(t, old)
	stored.closed = r.evaluation >= 16
	old.run(t, "backup", backup)
	if got := members(t, connect(t, old), "abandoned"); got != "" {
		t.Fatalf("the timer of %s fired before the release stopped", got)
	}
	old.stop(t)

	t.Run("data directory", func(t *testing.T) {
		t.Parallel()
		stored.verify(t, serveData(t, current, data))
	})
	t.Run("backup", func(t *testing.T) {
		t.Parallel()
		restored := t.TempDir()
		run(t, current, "restore", backup, "--data", restored)
		stored.verify(t, serveData(t, current, restored))
	})
}

// TestRollBackUpgrade follows docs/upgrade.md on external servers: this build takes
// over, finalizes and then restores the release's backup, and the release continues from it.
func TestRollBackUpgrade(t *testing.T) {
	t.Parallel()
	eachRelease(t, testRollBackUpgrade)
}

func testRollBackUpgrade(t *testing.T, r *release) {
	current.path(t)
	c, backup := servers.Start(t, servers.Config{Partitions: 2}), filepath.Join(t.TempDir(), "before.zip")
	n := serveOn(t, r.binary, c)
	n.run(t, "publish", "erased", `{"event": "Called"}`)
	stored := populate(t, n)
	stored.closed = r.evaluation >= 16
	n.run(t, "backup", backup)
	n.stop(t)

	n = serveOn(t, current, c)
	n.run(t, "publish", "late", `{"event": "Viewed"}`)
	awaitMembers(t, connect(t, n), "viewer", "halfway late leaver merged")
	n.run(t, "forget", "erased")
	n.run(t, "finalize", "--yes")
	n.stop(t)
	if r.evaluation == rules.EvaluationVersion {
		wantReleaseRefuses(t, r, c, fmt.Sprint("evaluation ", level.Newest))
	}

	run(t, current, asNode(c, "restore", backup, "--replace")...)
	n = serveOn(t, r.binary, c)
	stored.verify(t, n)
	if events := n.run(t, "events", "--names", "1h"); strings.Contains(events, "Called") || !strings.Contains(events, "Viewed") {
		t.Errorf("want the backup's events without those of the erased user:\n%s", events)
	}
}

// state is the data that populate stored, as the storing build reported it.
type state struct {
	key, revokedKey, password string
	definitions               any
	transitions               []string
	closed                    bool // the installation began in strict mode, so its account closed look-ups
}

// populate stores one example of every kind of state.
func populate(t *testing.T, n *node) *state {
	t.Helper()
	n.run(t, "apply", audiences)
	s := &state{
		key:        strings.TrimSpace(n.run(t, "keys", "create", "backend")),
		revokedKey: strings.TrimSpace(n.run(t, "keys", "create", "leaked")),
		password:   strings.TrimSpace(n.run(t, "accounts", "create", "ann", "--editor")),
	}
	n.run(t, "keys", "revoke", "leaked")
	s.definitions = decode(t, n.run(t, "get", "-o", "yaml"))
	c := connect(t, n)
	if err := c.UpdateTraits(t.Context(), "paying", map[string]any{"plan": "pro", "seats": 7}); err != nil {
		t.Fatal(err)
	}
	publish(t, c,
		usher.Event{UserID: "halfway", Event: "Viewed", Properties: map[string]any{"sku": "hat"}},
		usher.Event{UserID: "saver", Event: "Bought", MessageID: "once", Properties: map[string]any{"price": 60}},
		usher.Event{UserID: "spender", Event: "Bought", Properties: map[string]any{"price": 60}},
		usher.Event{AnonymousID: "anon", Event: "Viewed", Properties: map[string]any{"sku": "scarf"}},
		usher.Event{Type: usher.Identify, AnonymousID: "anon", UserID: "merged"})
	awaitMembers(t, c, "viewer", "halfway merged")
	awaitMembers(t, c, "pro", "paying")

	// The consumer acknowledges one transition and has another waiting.
	if got := consumeOne(t, n, usher.FromMembers()); got != "paying" {
		t.Fatalf("the consumer received %s, want paying", got)
	}
	if err := c.UpdateTraits(t.Context(), "waiting", map[string]any{"plan": "pro"}); err != nil {
		t.Fatal(err)
	}
	awaitMembers(t, c, "pro", "paying waiting")

	publish(t, c, usher.Event{UserID: "leaver", Event: "Checkout"}, usher.Event{UserID: "leaver", Event: "Viewed"})
	awaitMembers(t, c, "viewer", "halfway leaver merged")
	s.transitions = transitions(t, n)
	return s
}

// verify checks that a node has everything that populate stored and continues from it.
func (s *state) verify(t *testing.T, n *node) {
	t.Helper()
	c := connect(t, n)
	for _, lost := range missing("definitions", s.definitions, decode(t, n.run(t, "get", "-o", "yaml"))) {
		t.Error(lost)
	}
	awaitMembers(t, c, "viewer", "halfway leaver merged")
	awaitMembers(t, c, "pro", "paying waiting")
	var profile struct{ Traits json.RawMessage }
	if err := json.Unmarshal([]byte(n.run(t, "inspect", "paying", "--json")), &profile); err != nil || !strings.Contains(string(profile.Traits), "seats") {
		t.Errorf("traits = %s, %v; want seats", profile.Traits, err)
	}
	if anon := n.run(t, "inspect", "anon", "--json"); !strings.Contains(anon, `"merged"`) {
		t.Errorf("the anonymous ID no longer names its user: %s", anon)
	}
	awaitMembers(t, c, "abandoned", "leaver")
	now := transitions(t, n)
	if len(now) != len(s.transitions)+1 || !slices.Equal(now[:len(s.transitions)], s.transitions) {
		t.Errorf("want the stored transitions and one from the timer; stored:\n%s\nnow:\n%s", strings.Join(s.transitions, "\n"), strings.Join(now, "\n"))
	}

	publish(t, c,
		usher.Event{UserID: "saver", Event: "Bought", MessageID: "once", Properties: map[string]any{"price": 60}}, // a duplicate
		usher.Event{UserID: "saver", Event: "Viewed"},
		usher.Event{UserID: "halfway", Event: "Bought", Properties: map[string]any{"sku": "hat"}},
		usher.Event{UserID: "merged", Event: "Bought", Properties: map[string]any{"sku": "scarf"}})
	const purchase = `{"userId": "spender", "event": "Bought", "properties": {"price": 40}}`
	for key, want := range map[string]int{s.key: http.StatusOK, s.revokedKey: http.StatusUnauthorized} {
		if got := request(t, http.MethodPost, n.gateway+"/v1/track", key, purchase); got != want {
			t.Errorf("write key %s: status %d, want %d", key, got, want)
		}
	}
	awaitMembers(t, c, "bought-what-they-viewed", "halfway merged")
	awaitMembers(t, c, "viewer", "halfway leaver merged saver")
	awaitMembers(t, c, "big-spender", "spender")

	login := fmt.Sprintf(`{"name": "ann", "password": %q}`, s.password)
	if got := request(t, http.MethodPost, n.http+"/console/session", "", login); got != http.StatusNoContent {
		t.Errorf("console login: status %d, want 204", got)
	}
	want := http.StatusOK
	if s.closed {
		want = http.StatusUnauthorized
	}
	if got := request(t, http.MethodGet, n.http+"/v1/audiences", "", ""); got != want {
		t.Errorf("look-up without a credential: status %d, want %d", got, want)
	}
	if got := consumeOne(t, n); got != "waiting" {
		t.Errorf("the consumer resumed with %s, want waiting", got)
	}
}

// dial connects to the node's server, as the operator if it has accounts.
func dial(t *testing.T, n *node) *nats.Conn {
	t.Helper()
	var options []nats.Option
	if n.login != nil {
		options = append(options, nats.UserInfo("operator", "operator"))
	}
	nc, err := nats.Connect(n.nats, options...)
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	return nc
}

func connect(t *testing.T, n *node) *usher.Client {
	t.Helper()
	return client(t, dial(t, n))
}

func client(t *testing.T, nc *nats.Conn) *usher.Client {
	t.Helper()
	c, err := usher.FromConn(nc)
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func publish(t *testing.T, c *usher.Client, events ...usher.Event) {
	t.Helper()
	for i := range events {
		if err := c.Publish(t.Context(), events[i]); err != nil {
			t.Fatal(err)
		}
	}
}

// members returns an audience's members, sorted and separated by spaces.
func members(t *testing.T, c *usher.Client, audience usher.AudienceKey) string {
	t.Helper()
	all, err := c.Members(t.Context(), audience)
	testutil.Must(t, err)
	var keys []string
	for i := range all {
		keys = append(keys, string(all[i].Key))
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

func awaitMembers(t *testing.T, c *usher.Client, audience usher.AudienceKey, want string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got := members(t, c, audience); got != want {
			return fmt.Errorf("members of %s = %q, want %q", audience, got, want)
		}
		return nil
	})
}

// consumeOne acknowledges the next transition of the durable consumer "mail" and
// returns its key.
func consumeOne(t *testing.T, n *node, options ...usher.ConsumeOption) (key usher.UserKey) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	nc := dial(t, n)
	err := client(t, nc).Consume(ctx, "mail", "pro", func(_ context.Context, tr usher.Transition) error {
		if key == "" {
			key = tr.Key
		}
		cancel()
		return nil
	}, append(options, usher.WithConcurrency(1))...)
	testutil.Must(t, err)
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	return key
}

// transitions returns every stored transition with its sequence and time.
func transitions(t *testing.T, n *node) (all []string) {
	t.Helper()
	js, err := jetstream.New(dial(t, n))
	testutil.Must(t, err)
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	state := stream.CachedInfo().State
	for seq := state.FirstSeq; seq <= state.LastSeq; seq++ {
		m, err := stream.GetMsg(t.Context(), seq)
		testutil.Must(t, err)
		all = append(all, fmt.Sprintf("%d %d %s %s", seq, m.Time.UnixNano(), m.Subject, m.Data))
	}
	return all
}
