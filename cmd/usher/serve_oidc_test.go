//go:build sdks

package main

import (
	"encoding/json"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestOIDCProvider signs in at npm's oidc-provider. An HTTPS proxy serves the console under
// a path prefix, and sends each request to the other of two nodes.
func TestOIDCProvider(t *testing.T) {
	t.Parallel()
	const clientSecret = "a secret: 100%"
	var nodes [2]atomic.Pointer[url.URL]
	var requests atomic.Int64
	proxy := httptest.NewTLSServer(http.StripPrefix("/usher", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(nodes[requests.Add(1)%2].Load())
		r.SetXForwarded()
	}}))
	t.Cleanup(proxy.Close)
	home := proxy.URL + "/usher"

	provider, log := exec.CommandContext(t.Context(), "node", "testdata/oidc-provider.mjs", "../../bin/oidc", home+"/console/oidc/callback"), newTranscript()
	provider.Stdout, provider.Stderr = log, log
	if err := provider.Start(); err != nil {
		t.Fatalf("this test needs Node: %v", err)
	}
	t.Cleanup(func() { _ = provider.Wait() }) // killed with the test's context
	flags := []string{
		"--oidc-issuer", log.await(t, `issuer (http\S+)\n`)[1], "--oidc-client-id", "usher", "--oidc-console-url", home, "--oidc-scopes", "email,groups",
		"--oidc-reader-group", "staff", "--oidc-editor-group", "marketing", "--oidc-admin-group", "platform",
		"--oidc-editor-email", "kim@example.com",
	}
	first := serveForTest(t, append([]string{"--oidc-client-secret-file", write(t, "secret", clientSecret+"\n")}, flags...)...)
	second := begin(t, "", map[string]string{oidcSecretVariable: clientSecret}, append([]string{"serve", "--nats", first.url, "--http", "127.0.0.1:0"}, flags...)...)
	for i, address := range []string{first.http, second.err.await(t, `operators +(\S+)`)[1]} {
		u, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		nodes[i].Store(u)
	}
	directCaller(first).want(t, "GET /v1/audiences", http.StatusUnauthorized)

	// sam has no matching group, and the provider refuses zoe.
	for user, scope := range map[string]string{"ada": "admin", "eve": "edit", "kim": "edit", "rob": "read", "sam": "", "zoe": ""} {
		jar, err := cookiejar.New(nil)
		if err != nil {
			t.Fatal(err)
		}
		browser := httpCaller{client: &http.Client{Transport: proxy.Client().Transport, Jar: jar, Timeout: testutil.Timeout}, base: home}
		checkOIDCUser(t, browser, user, scope)
		if scope != "" {
			mustRun(t, "auth", "sign-out", user+"@example.com", "--nats", first.url)
			awaitHTTPStatus(t, http.StatusUnauthorized, func() int { return browser.status(t, "GET /v1/audiences", "") })
		}
		if log, _ := mustRun(t, "audit", "--actor", "oidc:"+user+"@example.com", "--nats", first.url); strings.Contains(log, "auth.sign-in") != (scope != "") {
			t.Errorf("%s: got the audit log %q", user, log)
		}
	}
}

//nolint:bodyclose // open closes the bodies at cleanup
func checkOIDCUser(t *testing.T, browser httpCaller, user, scope string) {
	t.Helper()
	page := browser.open(t, "GET /console/oidc/login?next=https://other.example.com", "").Request.URL
	end := httpCaller{client: browser.client, base: page.String()}.open(t, "GET ?user="+user, "")
	if scope == "" {
		if end.StatusCode != http.StatusForbidden || !strings.HasSuffix(end.Request.URL.Path, "/callback") {
			t.Errorf("%s: got %s at %s, want 403 from the callback", user, end.Status, end.Request.URL)
		}
		browser.want(t, "GET /v1/audiences", http.StatusUnauthorized)
		return
	}
	if end.StatusCode != http.StatusOK || end.Request.URL.String() != browser.base+"/" {
		t.Fatalf("%s: got %s at %s, want the console", user, end.Status, end.Request.URL)
	}
	for range 2 { // once on each node
		var got struct{ Name, Scope string }
		if err := json.NewDecoder(browser.open(t, "GET /console/session", "").Body).Decode(&got); err != nil || got.Name != user+"@example.com" || got.Scope != scope {
			t.Errorf("%s: got %+v, %v; want the scope %s", user, got, err, scope)
		}
	}
	callback := end.Request.Response.Request.URL
	httpCaller{client: browser.client, base: callback.String()}.want(t, "GET ", http.StatusForbidden) // a replay
}
