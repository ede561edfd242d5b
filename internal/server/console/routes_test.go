package console_test

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
)

const signOutRoute = "DELETE /console/session"

// checkEveryRoute wants a caller to reach exactly the routes that it is allowed.
func checkEveryRoute(t *testing.T, who string, c client, allowed func(auth.Route) bool) {
	t.Helper()
	routes := c.console.Routes()
	i := slices.IndexFunc(routes, func(r auth.Route) bool { return r.Pattern == signOutRoute })
	routes[i], routes[len(routes)-1] = routes[len(routes)-1], routes[i] // it ends the caller's session
	parameter := regexp.MustCompile(`\{.*?\}`)
	for _, route := range routes {
		if route.Scope == auth.Public && strings.Contains(route.Pattern, " /console/") {
			continue // the sign-in routes have rules and tests of their own
		}
		got := c.status(t, parameter.ReplaceAllString(route.Pattern, "missing"))
		if refused := got == http.StatusUnauthorized || got == http.StatusForbidden; refused == allowed(route) {
			t.Errorf("%s, %s (scope %s): got %d", who, route.Pattern, route.Scope, got)
		}
	}
}

// upTo allows the routes of a scope. It does not share the guard's comparison.
func upTo(scope auth.Scope) func(auth.Route) bool {
	order := []auth.Scope{"public", "lookup", "read", "edit", "admin"}
	return func(r auth.Route) bool { return slices.Contains(order[:slices.Index(order, scope)+1], r.Scope) }
}

// withoutCSRF allows the routes of a scope that change nothing.
func withoutCSRF(scope auth.Scope) func(auth.Route) bool {
	return func(r auth.Route) bool {
		return upTo(scope)(r) && (strings.HasPrefix(r.Pattern, "GET ") || strings.Contains(r.Pattern, "/v1/") && upTo(auth.Read)(r))
	}
}

// TestEveryRouteWithEveryRole runs from loopback in a new installation, without RequireAuth.
func TestEveryRouteWithEveryRole(t *testing.T) {
	t.Parallel()
	nobody := serveConsole(t, console.Config{Node: startInstallation(t), Open: true, Loopback: true})
	checkRouteTable(t, nobody.console)
	for _, scope := range auth.Scopes() {
		checkEveryRoute(t, string(scope)+" token", nobody.withToken(t, scope), upTo(scope))
	}
	nobody.await(t, "GET /v1/audiences", http.StatusUnauthorized)
	checkEveryRoute(t, "nobody, with tokens only", nobody, upTo(auth.Public))
	checkEveryRoute(t, "unknown token", nobody.with("Authorization", "Bearer usher_UNKNOWN"), upTo(auth.Public))
	checkEveryRoute(t, "unknown session", nobody.with("Cookie", "usher_1=session_UNKNOWN"), upTo(auth.Public))
	for role, scope := range map[auth.Role]auth.Scope{auth.Reader: auth.Read, auth.Editor: auth.Edit, auth.Administrator: auth.Admin} {
		c := nobody.withAccount(t, role)
		if role == auth.Administrator {
			checkEveryRoute(t, "another site", c.with("Sec-Fetch-Site", "cross-site"), upTo(auth.Public))
			checkEveryRoute(t, "plain HTTP through a proxy", c.with("Via", "proxy"), upTo(auth.Public))
			checkEveryRoute(t, "wrong CSRF token", c.with("Usher-Token", "x"), withoutCSRF(auth.Admin))
		}
		checkEveryRoute(t, string(role)+" account", c, upTo(scope))
	}
	checkEveryRoute(t, "nobody, with accounts", nobody, upTo(auth.Public))
	nobody.want(t, "GET /v1/unknown", http.StatusUnauthorized)
	nobody.want(t, "HEAD /v1/audiences", http.StatusUnauthorized)
}

// checkRouteTable compares the scopes with the golden file, and wants one for every
// operation of the API.
func checkRouteTable(t *testing.T, c *console.Console) {
	t.Helper()
	const golden = "testdata/routes.txt"
	var lines []string
	scopes := make(map[string]auth.Scope)
	for _, route := range c.Routes() {
		scopes[route.Pattern] = route.Scope
		method, path, _ := strings.Cut(route.Pattern, " ")
		if !upTo(auth.Admin)(route) {
			t.Errorf("%s declares the scope %q", route.Pattern, route.Scope)
		}
		if api, mirrored := strings.CutPrefix(path, "/console/v1/"); !mirrored || scopes[method+" /v1/"+api] != route.Scope {
			lines = append(lines, fmt.Sprintf("%s %s %s\n", path, method, route.Scope))
		}
	}
	for path, item := range c.API.OpenAPI().Paths {
		for method, exists := range map[string]bool{
			"GET": item.Get != nil, "POST": item.Post != nil, "PUT": item.Put != nil, "PATCH": item.Patch != nil, "DELETE": item.Delete != nil,
		} {
			if exists && scopes[method+" "+path] == "" {
				t.Errorf("%s %s declares no scope", method, path)
			}
		}
	}
	slices.Sort(lines)
	got := strings.Join(lines, "")
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(want) != got {
		t.Errorf("%s is out of date (%v). Run `go test ./internal/server/console -run TestEveryRouteWithEveryRole -rewrite` and review the scopes. Got:\n%s", golden, err, got)
	}
}

// directLookups allows what the first release served to any direct request.
func directLookups(r auth.Route) bool {
	return r.Scope == auth.Public || r.Scope == auth.Lookup && (strings.HasPrefix(r.Pattern, "GET /v1/audiences") || strings.HasPrefix(r.Pattern, "GET /v1/openapi"))
}

func TestEveryRouteWithoutCredentials(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	local := serveConsole(t, console.Config{Node: n, Open: true, Loopback: true})
	checkEveryRoute(t, "local", local.with("Usher-Token", local.user(t).Token), upTo(auth.Edit))
	checkEveryRoute(t, "local without the CSRF token", local, withoutCSRF(auth.Edit))
	checkEveryRoute(t, "proxy", local.with("X-Forwarded-For", "192.0.2.1"), upTo(auth.Public))
	checkEveryRoute(t, "DNS rebinding", local.with("Host", "127.0.0.1.example.com"), upTo(auth.Public))
	checkEveryRoute(t, "another site", local.with("Sec-Fetch-Site", "same-site"), directLookups)
	checkEveryRoute(t, "RequireAuth", serveConsole(t, console.Config{Node: n, Open: true, RequireAuth: true}), upTo(auth.Public))
	local.want(t, "GET /v1/unknown", http.StatusNotFound)
	local.want(t, "PATCH /v1/members", http.StatusMethodNotAllowed)

	exposed := serveConsole(t, console.Config{Node: n})
	checkEveryRoute(t, "NATS with credentials", exposed.with("Usher-Token", exposed.user(t).Token), upTo(auth.Read))
	checkEveryRoute(t, "remote", exposed.with("Host", "usher.example.com"), directLookups)
}

func TestLegacyMode(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	if err := n.Conn().SetStrictAuth(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	nobody := serveConsole(t, console.Config{Node: n, Open: true, Loopback: true})
	nobody.withToken(t, auth.Lookup)
	nobody.withAccount(t, auth.Reader)
	nobody.await(t, "GET /console/words", http.StatusUnauthorized)
	checkEveryRoute(t, "legacy mode", nobody, directLookups)
	if err := n.Conn().SetStrictAuth(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	nobody.await(t, "GET /v1/audiences", http.StatusUnauthorized)
}

func TestEditorsCannotDeclareAConsent(t *testing.T) {
	t.Parallel()
	nobody := serveConsole(t, console.Config{Node: startInstallation(t), Open: true, Loopback: true})
	// The editor is first, because an unchanged definition needs no scope.
	for _, scope := range []auth.Scope{auth.Edit, auth.Admin} {
		want := map[auth.Scope]int{auth.Edit: http.StatusForbidden, auth.Admin: http.StatusOK}[scope]
		response := nobody.withToken(t, scope).send(t, "POST /console/change/apply", `{"text": "consent: news"}`)
		if text := response.text(t); response.StatusCode != want {
			t.Errorf("%s: got %d %s, want %d", scope, response.StatusCode, text, want)
		}
	}
}
