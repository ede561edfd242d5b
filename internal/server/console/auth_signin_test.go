package console_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
)

// TestCredentialsEndOnEveryNode starts each credential on one node, and uses it on another
// that has another port and starts later.
func TestCredentialsEndOnEveryNode(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	first := serveConsole(t, console.Config{Node: n})
	callers := map[string]client{
		"sign-out": first.withAccount(t, auth.Reader), "new role": first.withAccount(t, auth.Editor),
		"removed account": first.withAccount(t, auth.Administrator), "revoked token": first.withToken(t, auth.Read),
	}
	unaffected := first.signIn(t, "reader")
	second := serveConsole(t, console.Config{Node: n})
	streams := make(map[string]reply)
	for name, c := range callers {
		if streams[name] = c.at(second).send(t, "GET /console/live", ""); streams[name].StatusCode != http.StatusOK {
			t.Fatalf("%s: got %s on the second node", name, streams[name].Status)
		}
	}
	callers["sign-out"].at(second).want(t, "POST /console/check", http.StatusOK) // it needs the CSRF token

	callers["sign-out"].want(t, signOutRoute, http.StatusNoContent)
	callers["sign-out"].want(t, "GET /console/words", http.StatusUnauthorized)
	accounts := auth.NewAccounts(n.Conn())
	_, _, reset := accounts.Put(t.Context(), "editor", auth.Reader, testPassword)
	for _, err := range []error{reset, accounts.Remove(t.Context(), "admin"), auth.NewTokens(n.Conn()).Revoke(t.Context(), "read")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range callers {
		if _, err := io.Copy(io.Discard, streams[name].Body); err != nil {
			t.Errorf("%s: the stream did not end: %v", name, err)
		}
		c.at(second).await(t, "GET /console/words", http.StatusUnauthorized)
	}
	unaffected.at(second).want(t, "GET /console/words", http.StatusOK)
}

// TestFirstCredentialCloses also checks that removing the last one does not reopen.
func TestFirstCredentialCloses(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	local := serveConsole(t, console.Config{Node: n})
	stream := local.send(t, "GET /console/live", "")
	local.withToken(t, auth.Lookup)
	if _, err := io.Copy(io.Discard, stream.Body); err != nil || stream.StatusCode != http.StatusOK {
		t.Errorf("got %s, %v; want a stream that ends", stream.Status, err)
	}
	if err := auth.NewTokens(n.Conn()).Revoke(t.Context(), "lookup"); err != nil {
		t.Fatal(err)
	}
	restarted := serveConsole(t, console.Config{Node: n})
	restarted.want(t, "GET /v1/audiences", http.StatusUnauthorized)
	restarted.want(t, "GET /", http.StatusForbidden)
}

func TestSignInRefusals(t *testing.T) {
	t.Parallel()
	nobody := serveConsole(t, console.Config{Node: startInstallation(t)})
	nobody.withAccount(t, auth.Editor)
	remote := nobody.with("Host", "usher.example.com")
	remote.with("X-Forwarded-Proto", "https").await(t, "GET /", http.StatusOK)
	remote.with("X-Forwarded-Proto", "https").signIn(t, "editor")
	remote.want(t, "GET /", http.StatusForbidden)
	nobody.want(t, "GET /console/oidc/login", http.StatusNotFound)
	const valid = `{"name": "editor", "password": "` + testPassword + `"}`
	for _, tt := range []struct {
		c    client
		body string
		want int
	}{
		{nobody, `{"name": "editor", "password": "wrong"}`, http.StatusUnauthorized},
		{nobody, strings.Replace(valid, "editor", "*", 1), http.StatusUnauthorized},
		{nobody, strings.Replace(valid, "editor", strings.Repeat("x", 2000), 1), http.StatusUnauthorized},
		{nobody, `{}`, http.StatusUnauthorized},
		{nobody, `{`, http.StatusBadRequest},
		{nobody.with("Origin", "https://other.example.com"), valid, http.StatusForbidden},
		{remote, valid, http.StatusForbidden},
	} {
		if got := tt.c.send(t, "POST /console/session", tt.body); got.StatusCode != tt.want || len(got.Cookies()) > 0 {
			t.Errorf("%.60s with %v: got %s, want %d and no cookie", tt.body, tt.c.header, got.Status, tt.want)
		}
	}
}

// TestFailsClosed: a node that cannot read the credentials accepts none, and admits nobody
// without one.
func TestFailsClosed(t *testing.T) {
	t.Parallel()
	n, stop := startStoppable(t)
	nobody := serveConsole(t, console.Config{Node: n})
	callers := map[string]client{"nobody": nobody, "token": nobody.withToken(t, auth.Read), "session": nobody.withAccount(t, auth.Reader)}
	callers["token"].want(t, "GET /console/words", http.StatusOK)
	stop()
	for name, c := range callers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.await(t, "GET /console/words", http.StatusServiceUnavailable) // the route itself needs no storage
		})
	}
}
