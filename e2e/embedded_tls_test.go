package e2e_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestEmbeddedTLS runs the embedded server with TLS. Given an authority, it requires client certificates.
func TestEmbeddedTLS(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command("bash", "../deploy/nats/certificates.sh", dir, "usher").CombinedOutput(); err != nil {
		t.Fatalf("certificates.sh: %v\n%s", err, out)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	n := serve(t, "--tls-cert", in("usher.pem"), "--tls-key", in("usher-key.pem"), "--tls-ca", in("ca.pem"), "--token", "secret")
	ours := []string{"--nats", n.url, "--token", "secret", "--tls-ca", in("ca.pem"), "--tls-cert", in("client.pem"), "--tls-key", in("client-key.pem")}
	mustRun(t, append([]string{"publish", "u", `{"event": "E"}`}, ours...)...)
	mustRun(t, append([]string{"doctor"}, ours...)...)
	for remedy, args := range map[string][]string{
		"CA with --tls-ca":                      {"--token", "secret"},
		"certificate, --tls-cert and --tls-key": {"--token", "secret", "--tls-ca", in("ca.pem")},
		"authentication failed: pass --token":   ours[4:],
	} {
		code, _, said := run(t, append([]string{"publish", "u", `{"event": "E"}`, "--nats", n.url}, args...)...)
		if code != 1 || !strings.Contains(said, remedy) {
			t.Errorf("with %v: exit code %d, want 1 and %q\n%s", args, code, remedy, said)
		}
	}
}
