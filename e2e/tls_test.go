package e2e_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/servers"
)

// TestClusterWithTLS runs the real program on three servers with TLS, where
// clients must show certificates: the node, an operator's commands and doctor.
func TestClusterWithTLS(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, TLS: true, Partitions: 4})
	files := c.Certificates()
	as := func(user string, args ...string) []string {
		return append(args, "--nats", c.URL(), "--user", user, "--password", user,
			"--tls-ca", files.CA, "--tls-cert", files.Cert, "--tls-key", files.Key)
	}
	n := start(t, as("usher", "serve", "--http", "", "--partitions", "4")...)
	n.Await(t, n.Err, `(?s)usher is ready.*NATS +tls://.*Ctrl-C`)
	mustRun(t, as("operator", "apply", write(t, "audiences.yaml", audiencesText))...)
	ctx := limited(t)
	client, err := usher.Connect(c.URL(), usher.WithNATS(c.Options(t, "subscriber")...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	w, err := client.Watch(ctx, "big-cart", usher.WithMembers()) // a plain subscription may not have reached the other servers yet
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	mustRun(t, as("operator", "publish", "u", `{"event": "Product Added", "properties": {"price": 100}}`)...)
	expect(t, w, usher.Entered, "big-cart", "u")
	if out := mustRun(t, as("operator", "inspect", "u")...); !strings.Contains(out, "big-cart") {
		t.Errorf("inspect says:\n%s", out)
	}
	out := mustRun(t, as("operator", "doctor")...)
	if !strings.Contains(out, "4 partitions, 3 replicas") || !strings.Contains(out, "all 4 partitions are owned") || !strings.Contains(out, "0 errors") {
		t.Errorf("doctor says:\n%s", out)
	}

	// Without the authority a client distrusts the server, and without a certificate the server refuses the
	// client.
	for _, args := range [][]string{
		{"status", "--nats", c.URL(), "--user", "operator", "--password", "operator"},
		{"status", "--nats", c.URL(), "--user", "operator", "--password", "operator", "--tls-ca", files.CA},
		{"doctor", "--nats", c.URL(), "--user", "operator", "--password", "operator", "--tls-ca", files.CA},
	} {
		if code, _, said := run(t, args...); code != 1 {
			t.Errorf("%v: exit code %d, want 1\n%s", args, code, said)
		}
	}
	n.Signal(t, syscall.SIGTERM)
	if code := n.End(t); code != 0 {
		t.Errorf("exit code %d\n%s", code, n.Err)
	}
}
