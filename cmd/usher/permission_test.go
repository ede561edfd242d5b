package main

import (
	"strings"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
)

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
