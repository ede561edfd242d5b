package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
)

func (c client) setUp(tb testing.TB, want int, code, name, password string) reply {
	tb.Helper()
	r := c.send(tb, "POST /console/setup", fmt.Sprintf(`{"code": %q, "name": %q, "password": %q}`, code, name, password))
	if r.StatusCode != want {
		tb.Fatalf("code %q, name %q, headers %v: got %d %s, want %d", code, name, c.header, r.StatusCode, r.text(tb), want)
	}
	return r
}

func TestSetup(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	for name, cfg := range map[string]console.Config{
		"not offered":           {Node: n, Open: true},
		"NATS with credentials": {Node: n, Setup: true},
		"RequireAuth":           {Node: n, Setup: true, Open: true, RequireAuth: true},
	} {
		if code := serveConsole(t, cfg).console.SetupCode(t.Context()); code != "" {
			t.Errorf("%s: got a setup code", name)
		}
	}

	cfg := console.Config{Node: n, Open: true, Setup: true, Gateway: "https://events.example"}
	bare, other := serveConsole(t, cfg), serveConsole(t, cfg)
	code, otherCode := bare.console.SetupCode(t.Context()), other.console.SetupCode(t.Context())
	local, other := bare.with("Usher-Token", bare.user(t).Token), other.with("Usher-Token", other.user(t).Token)
	if got := strings.TrimSpace(local.send(t, "GET /console/setup", "").text(t)); got != `{"available":true,"gateway":"https://events.example"}` {
		t.Errorf("got the status %s", got)
	}
	local.setUp(t, http.StatusForbidden, "", "ada", testPassword)
	local.setUp(t, http.StatusForbidden, otherCode, "ada", testPassword)
	bare.setUp(t, http.StatusForbidden, code, "ada", testPassword)
	local.with("X-Forwarded-For", "192.0.2.1").setUp(t, http.StatusForbidden, code, "ada", testPassword)
	local.with("Sec-Fetch-Site", "cross-site").setUp(t, http.StatusForbidden, code, "ada", testPassword)
	local.setUp(t, http.StatusBadRequest, code, "ada", "short")
	local.setUp(t, http.StatusBadRequest, code, "", testPassword)
	local.want(t, "GET /v1/keys", http.StatusUnauthorized)

	ada := local.withSession(t, local.setUp(t, http.StatusNoContent, code, "ada", testPassword))
	ada.want(t, "GET /v1/keys", http.StatusOK)
	if audit := ada.send(t, "GET /v1/audit", "").text(t); !strings.Contains(audit, "accounts.create") || strings.Contains(audit, code) {
		t.Errorf("got the audit log %s", audit)
	}

	// The other console may still have the open policy in its cache.
	ada.setUp(t, http.StatusForbidden, code, "eve", testPassword)
	other.send(t, "POST /console/setup", fmt.Sprintf(`{"code": %q, "name": "eve", "password": %q}`, otherCode, testPassword))
	accounts := auth.NewAccounts(n.Conn())
	if all, err := accounts.List(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("got the accounts %v, %v", all, err)
	}
	if err := accounts.Remove(t.Context(), "ada"); err != nil {
		t.Fatal(err)
	}
	if bare.console.SetupCode(t.Context()) != "" {
		t.Error("removing the last account reopened setup")
	}
}
