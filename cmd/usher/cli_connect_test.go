package main

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

// TestAccess: a token, and a user and password, keep others out.
func TestAccess(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, serve, wrong, right string }{
		{"token", "--token secret", "--token guess", "--token secret"},
		{"user", "--user ada --password secret", "--user ada --password guess", "--user ada --password secret"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			i := serveForTest(t, strings.Fields(tt.serve)...)
			for _, flags := range []string{"", tt.wrong} {
				code, _, said := usherRun(t, append(strings.Fields(flags), "status", "--nats", i.url)...)
				if code != exitFailed || !strings.Contains(said, "authentication failed: pass --token") {
					t.Errorf("status with %q: exit code %d\n%s", flags, code, said)
				}
			}
			out, _ := mustRun(t, append(strings.Fields(tt.right), "status", "--nats", i.url)...)
			if !strings.Contains(out, ": ready") {
				t.Errorf("status:\n%s", out)
			}
			mustRun(t, append(strings.Fields(tt.right), "publish", "u", `{"event":"E"}`, "--nats", i.url)...)
			mustRun(t, append(strings.Fields(tt.right), "get", "--nats", i.url)...)
			file := filepath.Join(t.TempDir(), "backup.zip")
			mustRun(t, append(strings.Fields(tt.right), "backup", file, "--nats", i.url)...)
			wantNamed(t, []nonsense{{"restore " + file + " --nats " + i.url, exitFailed, "authentication failed: pass --token"}})
		})
	}
}

// TestTLS: with a certificate the server may listen on every address, and a
// client that does not trust it is told so.
func TestTLS(t *testing.T) {
	t.Parallel()
	cert, key := testcert.New(t)
	i := serveForTest(t, "--listen", "0.0.0.0:0", "--token", "secret", "--tls-cert", cert, "--tls-key", key)
	_, port, err := net.SplitHostPort(strings.TrimPrefix(strings.TrimPrefix(i.url, "nats://"), "tls://"))
	if err != nil {
		t.Fatalf("%s: %v", i.url, err)
	}
	url := "tls://127.0.0.1:" + port
	if code, _, said := usherRun(t, "status", "--token", "secret", "--nats", url); code != exitFailed || !strings.Contains(said, "certificate") {
		t.Errorf("status without the authority: exit code %d\n%s", code, said)
	}
	out, _ := mustRun(t, "status", "--token", "secret", "--tls-ca", cert, "--nats", url)
	if !strings.Contains(out, ": ready") {
		t.Errorf("status:\n%s", out)
	}
	mustRun(t, "apply", write(t, "buyers.yaml", buyersText), "--token", "secret", "--tls-ca", cert, "--nats", url)
	out, _ = mustRun(t, "doctor", "--token", "secret", "--tls-ca", cert, "--nats", url)
	if !strings.Contains(out, "isolated from the nodes' account") {
		t.Errorf("where other machines reach the server an operator is\n%s", out)
	}
}

// In a node's container, a command inherits the variables that give the embedded server its certificate.
func TestCommandTrustsItsOwnCertificateOnLoopback(t *testing.T) {
	t.Parallel()
	cert, key := testcert.New(t)
	url := serveForTest(t, "--token", "secret", "--tls-cert", cert, "--tls-key", key).url
	mustRun(t, "status", "--token", "secret", "--tls-cert", cert, "--tls-key", key, "--nats", url)

	otherCert, otherKey := testcert.New(t)
	for _, flags := range []string{
		"--tls-cert " + otherCert + " --tls-key " + otherKey,
		"--tls-cert " + cert + " --tls-key " + key + " --tls-ca " + otherCert,
	} {
		wantNamed(t, []nonsense{{"status --token secret --nats " + url + " " + flags, exitFailed, "unknown authority"}})
	}
	for _, elsewhere := range []string{"tls://nats.example:4222", "tls://127.0.0.1:4222,tls://nats.example:4222"} {
		cfg, err := (&connFlags{url: elsewhere, tlsCert: cert, tlsKey: key}).busConfig() // which does not connect
		if err != nil || cfg.TLS.RootCAs != nil {
			t.Errorf("%s: got further authorities or the error %v, want only the system's", elsewhere, err)
		}
	}
}

// TestRoles: each built-in NATS user has exactly its own permissions.
func TestRoles(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--user", "ada", "--password", "a", "--producer-password", "p", "--subscriber-password", "s")
	as := func(user, password string, command ...string) []string {
		return append(command, "--user", user, "--password", password, "--nats", i.url)
	}
	mustRun(t, as("ada", "a", "apply", write(t, "buyers.yaml", buyersText))...)
	watch := begin(t, "", nil, as("subscriber", "s", "watch", "--members")...)
	watch.err.await(t, "watching")
	mustRun(t, as("producer", "p", "publish", "u", `{"event": "Order Completed"}`)...)
	watch.out.await(t, "entered")
	mustRun(t, as("subscriber", "s", "inspect", "u")...)
	for _, command := range [][]string{as("producer", "p", "inspect", "u"), as("subscriber", "s", "publish", "u", `{"event": "E"}`), as("subscriber", "s", "forget", "u")} {
		if code, _, said := usherRun(t, command...); code != exitFailed {
			t.Errorf("%s: exit code %d\n%s", command, code, said)
		}
	}
}
