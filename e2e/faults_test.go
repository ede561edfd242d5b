package e2e_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// plainServer starts a NATS server without Usher's configuration, except for the given mappings.
func plainServer(t *testing.T, mappings ...subject.Mapping) string {
	t.Helper()
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mappings {
		if err := s.GlobalAccount().AddMapping(m.Source, m.Destination); err != nil {
			t.Fatal(err)
		}
	}
	s.Start()
	t.Cleanup(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	if !s.ReadyForConnections(testutil.Timeout) {
		t.Fatal("the server is not ready")
	}
	return s.ClientURL()
}

// nested is an object of that many levels.
func nested(levels int) string {
	return strings.Repeat(`{"a":`, levels) + "1" + strings.Repeat("}", levels)
}

// TestBadInput checks that each invalid message ends in REJECTED with its reason, and that the partition
// continues.
func TestBadInput(t *testing.T) {
	t.Parallel()
	n := serve(t, "--partitions", "1")
	mustRun(t, "apply", write(t, "audiences.yaml", audiencesText), "--nats", n.url)
	ctx, c := limited(t), connect(t, n.url)
	nc, err := nats.Connect(n.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	event := func(rest string) string { return `{"type":"track","event":"Product Added","userId":"u"` + rest + `}` }
	tests := []struct{ name, payload, reason string }{
		{"not JSON", "{", "not_json"},
		{"nothing", "", "not_json"},
		{"no object", `[1]`, "not_json"},
		{"no key", `{"type":"track","event":"Product Added"}`, "no_key"},
		{"33 KB", event(`,"properties":{"x":"` + strings.Repeat("x", 33<<10) + `"}`), "too_large"},
		{"deep", event(`,"properties":` + nested(1000)), "too_deep"},
		{"NaN", event(`,"properties":{"price":NaN}`), "bad_number"},
		{"a number beyond any", event(`,"properties":{"price":1e999}`), "bad_number"},
		{"a timestamp of no calendar", event(`,"timestamp":"2026-02-31T00:00:00Z"`), "bad_timestamp"},
		{"a timestamp that is none", event(`,"timestamp":"yesterday"`), "bad_timestamp"},
		{"before the clock began", event(`,"timestamp":"0001-01-01T00:00:00Z"`), "bad_timestamp"},
		{"an unknown type", `{"type":"purchase","userId":"u"}`, "unknown_type"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := js.Publish(ctx, "events.u", []byte(tt.payload)); err != nil {
				t.Fatalf("publish: %v", err)
			}
			rejected(t, js, tt.payload, tt.reason)
		})
	}
	misplaced := `{"userId":"u","plan":"pro"}` // not beneath traits
	if _, err := js.Publish(ctx, "traits.u", []byte(misplaced)); err != nil {
		t.Fatalf("publish: %v", err)
	}
	rejected(t, js, misplaced, "not_json")
	// Ten thousand names of events, absurd but readable timestamps: applied.
	for i := range 10_000 {
		if err := c.PublishAsync(ctx, usher.Event{Event: fmt.Sprint("Event ", i), UserID: "u"}); err != nil {
			t.Fatal(err)
		}
	}
	for _, at := range []string{"1970-01-01T00:00:00Z", "9999-12-31T23:59:59Z"} {
		if err := c.PublishRawAsync(ctx, "u", []byte(`{"type":"page","name":"P","userId":"u","timestamp":"`+at+`"}`)); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	w, err := c.Watch(ctx, "readers", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	expect(t, w, usher.Entered, "readers", "u")
	if out := mustRun(t, "status", "--nats", n.url); !strings.Contains(out, fmt.Sprintf("%d rejected", len(tests)+1)) || !strings.Contains(out, ": ready") {
		t.Errorf("status after %d bad messages:\n%s", len(tests), out)
	}
}

// rejected waits until the newest rejected message is this one.
func rejected(t *testing.T, js jetstream.JetStream, payload, reason string) {
	t.Helper()
	ctx := limited(t)
	consumer, err := js.OrderedConsumer(ctx, "REJECTED", jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverLastPolicy})
	if err != nil {
		t.Fatal(err)
	}
	messages, err := consumer.Messages()
	if err != nil {
		t.Fatal(err)
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			t.Fatalf("not rejected: %v", err)
		}
		if string(m.Data()) != payload {
			continue // the one before
		}
		if got := m.Headers().Get("Usher-Reason"); got != reason {
			t.Errorf("rejected as %q (%s), want %q", got, m.Headers().Get("Usher-Detail"), reason)
		}
		return
	}
}

// TestKilledAndStartedAgain checks that a kill loses no acknowledged event and duplicates no transition.
func TestKilledAndStartedAgain(t *testing.T) {
	t.Parallel()
	address, data := testnet.FreeAddress(t), t.TempDir()
	n := serveAt(t, address, data)
	mustRun(t, "apply", write(t, "audiences.yaml", audiencesText), "--nats", n.url)
	ctx, c := limited(t), connect(t, n.url)
	page := func(user string) {
		t.Helper()
		if err := c.Publish(ctx, usher.Event{Type: usher.Page, Name: "Home", UserID: user}); err != nil {
			t.Fatal(err)
		}
	}
	page("u")
	n.Kill(t)
	n = serveAt(t, address, data)
	page("u") // the second page: one was seen before the kill
	w, err := c.Watch(ctx, "readers", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	if got := expect(t, w, usher.Entered, "readers", "u"); got.N != 1 {
		t.Errorf("entered with n %d, want 1", got.N)
	}
	n.Kill(t)
	serveAt(t, address, data)
	page("v")
	page("v")
	if got := expect(t, w, usher.Entered, "readers", "v"); got.N != 1 {
		t.Errorf("entered with n %d, want 1", got.N)
	}
}

// TestSecondSignal checks that a second signal ends a node that is draining. The
// server is frozen so that the drain cannot finish first.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{})
	n := start(t, "serve", "--http", "", "--nats", c.URL(), "--user", "usher", "--password", "usher", "--verbose")
	n.Await(t, n.Err, readyPattern)
	c.FreezeAll()
	n.Signal(t, syscall.SIGTERM)
	n.Await(t, n.Err, "draining")
	n.Signal(t, syscall.SIGTERM)
	n.End(t)
	if status := n.Cmd.ProcessState.Sys().(syscall.WaitStatus); !status.Signaled() || status.Signal() != syscall.SIGTERM {
		t.Errorf("got %v, want termination by SIGTERM\n%s", n.Cmd.ProcessState, n.Err)
	}
}

// TestConflicts checks that the error for a port or a directory in use names it, with a remedy.
func TestConflicts(t *testing.T) {
	t.Parallel()
	n := serve(t)
	address := strings.TrimPrefix(n.url, "nats://")
	code, _, said := run(t, "serve", "--listen", address, "--http", "", "--data", t.TempDir())
	if code != 1 || !strings.Contains(said, address) || !strings.Contains(said, "choose another port") {
		t.Errorf("a used port: exit code %d\n%s", code, said)
	}
	code, _, said = run(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", n.data)
	if code != 1 || !strings.Contains(said, n.data) || !strings.Contains(said, "--data") {
		t.Errorf("a used directory: exit code %d\n%s", code, said)
	}
}

// TestExternalServer runs a node on a server that Usher did not configure.
func TestExternalServer(t *testing.T) {
	t.Parallel()
	url := plainServer(t, subject.Mappings(16)...)
	n := start(t, "serve", "--nats", url, "--http", "")
	n.Await(t, n.Err, `(?s)usher is ready.*NATS +`+url)
	mustRun(t, "apply", write(t, "audiences.yaml", audiencesText), "--nats", url)
	ctx, c := limited(t), connect(t, url)
	w, err := c.Watch(ctx, "big-cart")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	if err := c.Publish(ctx, usher.Event{Event: "Product Added", UserID: "u", Properties: map[string]any{"price": 100}}); err != nil {
		t.Fatal(err)
	}
	expect(t, w, usher.Entered, "big-cart", "u")
	n.Signal(t, syscall.SIGTERM)
	if code := n.End(t); code != 0 {
		t.Errorf("exit code %d\n%s", code, n.Err)
	}
}

// TestExternalServerWithoutMapping checks that a node refuses to start if events would reach no log, and
// names the missing lines.
func TestExternalServerWithoutMapping(t *testing.T) {
	t.Parallel()
	code, _, said := run(t, "serve", "--nats", plainServer(t), "--http", "")
	if code != 1 || !strings.Contains(said, "mapping") || !strings.Contains(said, "partition(16,1)") {
		t.Errorf("serve on a server without the mapping: exit code %d\n%s", code, said)
	}
}
