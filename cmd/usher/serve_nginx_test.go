//go:build nginx

package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

// TestBehindNginx tries every route through a real nginx on loopback.
func TestBehindNginx(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/security.md")
	block := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("docs/security.md has no nginx block: %v", err)
	}
	documented := string(block[1])
	bare := regexp.MustCompile(`(?m)^ *(proxy_set_header|proxy_http_version|location = ).*\n`).ReplaceAllString(documented, "")
	protoOnly := strings.Replace(bare, "proxy_pass ", "proxy_set_header X-Forwarded-Proto https; proxy_pass ", 1)

	t.Run("with --require-auth", func(t *testing.T) {
		t.Parallel()
		i := serveForTest(t, "--require-auth")
		guide := startNginx(t, documented, i)
		checkAccess(t, i, guide, startNginx(t, bare, i))
		guide.want(t, "GET /metrics", http.StatusForbidden)
		awaitHTTPStatus(t, http.StatusOK, func() int { return guide.status(t, "GET /readyz", "") })
		ann := guide.signIn(t, "ann").with("Origin", guide.base)
		if got := ann.status(t, "POST /console/change/apply", `{"text": "audience: a\nwhen: {event: E}\n"}`); got != http.StatusOK {
			t.Errorf("apply: got %d, want 200", got)
		}
		live := bufio.NewScanner(ann.with("Accept-Encoding", "identity").open(t, "GET /console/live", "").Body) //nolint:bodyclose // open closes it at cleanup
		for !strings.HasPrefix(live.Text(), "event: ") {
			if !live.Scan() {
				t.Fatalf("the live stream ended without an event: %v", live.Err())
			}
		}
	})
	t.Run("without --require-auth", func(t *testing.T) {
		t.Parallel()
		i := serveForTest(t, "--pprof")
		// The documented limit until the first credential exists, and the reason for the flag.
		unmarked := startNginx(t, bare, i)
		unmarked.want(t, "GET /v1/audiences", http.StatusOK)
		checkAccess(t, i, startNginx(t, documented, i), startNginx(t, protoOnly, i))
		unmarked.want(t, "GET /v1/audiences", http.StatusUnauthorized)
	})
}

// startNginx runs a server block in front of a node, with the test's own port,
// certificate and upstream address in place of those in the guide.
func startNginx(t *testing.T, server string, i *installation) httpCaller {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	_ = free.Close()
	cert, key := testcert.New(t)
	for documented, actual := range map[string]string{
		"listen 443": "listen " + address, "/etc/usher/cert.pem": cert, "/etc/usher/key.pem": key, "http://127.0.0.1:8081": i.http,
	} {
		if !strings.Contains(server, documented) {
			t.Fatalf("no %q in:\n%s", documented, server)
		}
		server = strings.Replace(server, documented, actual, 1)
	}
	var paths strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&paths, "%s_temp_path %[1]s;\n", kind)
	}
	config := write(t, "nginx.conf", "daemon off; master_process off; pid nginx.pid; error_log stderr notice;\nevents {}\nhttp {\naccess_log off;\n"+paths.String()+server+"}\n")
	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx"
	}
	cmd := exec.CommandContext(t.Context(), program, "-e", "stderr", "-p", filepath.Dir(config), "-c", config)
	log := newTranscript()
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatalf("this test needs nginx: %v", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })         // killed with the test's context
	log.await(t, `using the "\w+" event method`) // logged after it listens
	pem, err := os.ReadFile(cert)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("read %s: %v", cert, err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	return httpCaller{client: &http.Client{Transport: transport, Timeout: testutil.Timeout}, base: "https://" + address}
}
