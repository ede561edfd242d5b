package main

import (
	"strings"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// A command in a node's container inherits the node's credentials, which may not use the default inbox.
func TestCommandsWorkWithANodesCredentials(t *testing.T) {
	t.Parallel()
	server := testserver.Start(t, embedded.Config{Token: "operator", ProducerPassword: "p"})
	node := server.Credentials()
	asNode := []string{"--nats", server.ClientURL(), "--user", node.User, "--password", node.Password}
	begin(t, "", nil, append([]string{"serve", "--http="}, asNode...)...).err.await(t, "usher is ready")
	run := func(args ...string) string {
		t.Helper()
		out, said := mustRun(t, append(args, asNode...)...)
		return out + said
	}

	run("apply", write(t, "viewers.yaml", viewers(1)))
	wantParts(t, run("status"), "1 node: ready")
	wantParts(t, run("publish", "ann", `{"event": "Product Viewed"}`), "stored the event of ann")
	wantParts(t, run("explain", "viewers", "ann"), "viewers")
	wantParts(t, run("doctor"), "not checked, because these are a node's credentials", "0 errors, 0 warnings")
	mustRun(t, "publish", "ben", `{"event": "Product Viewed"}`, "--nats", server.ClientURL(), "--user", "producer", "--password", "p")
}

// TestAskIsRefused: a query without permission fails at once, and says why.
func TestAskIsRefused(t *testing.T) {
	t.Parallel()
	srv, err := natsserver.NewServer(&natsserver.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true,
		Users: []*natsserver.User{{Username: "free", Password: "p"}, {Username: "u", Password: "p", Permissions: &natsserver.Permissions{Publish: &natsserver.SubjectPermission{Deny: []string{"usher.status"}}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal("the server is not ready")
	}
	code, out, said := usherRun(t, "status", "--nats", srv.ClientURL(), "--user", "u", "--password", "p")
	if code != exitFailed || out != "" || strings.Count(said, "Permissions Violation") != 1 || !strings.Contains(said, "users.conf") {
		t.Errorf("exit code %d, %s%s", code, out, said)
	}
	for args, want := range map[string]string{
		"get --user u --password wrong":                        "Authorization Violation\n  authentication failed",
		"inspect u --user u --password p":                      "no Usher node is running\n  is `usher serve` running?",
		"simulate --from 1h --diff --user u --password p":      "JetStream is not enabled",
		"publish u {} --traits --user u --password not-the-pw": "Authorization Violation\n  authentication failed",
	} {
		code, _, said := usherRun(t, append(strings.Fields(args), "--nats", srv.ClientURL())...)
		if code != exitFailed || !strings.Contains(said, want) || strings.Count(strings.TrimSpace(said), "\n") > 1 {
			t.Errorf("usher %s: exit code %d, want two lines with %q:\n%s", args, code, want, said)
		}
	}
	begin(t, "", nil, "watch", "--nats", srv.ClientURL(), "--user", "free", "--password", "p").err.await(t, "no Usher node responds")
	code, _, said = usherRun(t, "status", "--nats", "tls://"+srv.Addr().String(), "--user", "u", "--password", "p")
	if code != exitFailed || !strings.Contains(said, "does not use TLS") {
		t.Errorf("by TLS: exit code %d, %s", code, said)
	}
}
