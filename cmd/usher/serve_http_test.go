package main

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// clearance orders callers by what they may reach, and routes by what they need.
type clearance int

const (
	anonymousCaller clearance = iota
	tokenCaller
	readerCaller
	editorCaller
	adminCaller
	localCaller
)

const accountPassword = "a long password"

// httpCaller sends requests to a node, directly or through a proxy.
type httpCaller struct {
	client *http.Client
	base   string
	header http.Header
}

func (c httpCaller) with(name, value string) httpCaller {
	header := http.Header{}
	maps.Copy(header, c.header)
	header.Set(name, value)
	c.header = header
	return c
}

// open sends a request for a route such as "GET /healthz". The response is closed
// when the test ends.
func (c httpCaller) open(t *testing.T, route, body string) *http.Response {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, c.base+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(r.Header, c.header)
	r.Host = c.header.Get("Host")
	r.Header.Set("Content-Type", "application/json")
	response, err := c.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func (c httpCaller) status(t *testing.T, route, body string) int {
	t.Helper()
	response := c.open(t, route, body)
	_ = response.Body.Close()
	return response.StatusCode
}

func (c httpCaller) want(t *testing.T, route string, want int) {
	t.Helper()
	if got := c.status(t, route, "{}"); got != want {
		t.Errorf("%s with %v: got %d, want %d", route, c.header, got, want)
	}
}

// signIn returns a caller with an account's session cookie and CSRF token.
func (c httpCaller) signIn(t *testing.T, name string) httpCaller {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	c.client = &http.Client{Transport: c.client.Transport, Jar: jar}
	if got := c.status(t, "POST /console/session", `{"name": "`+name+`", "password": "`+accountPassword+`"}`); got != http.StatusNoContent {
		t.Fatalf("sign in as %s: got status %d", name, got)
	}
	var session struct{ Token string }
	if err := json.NewDecoder(c.open(t, "GET /console/session", "").Body).Decode(&session); err != nil { //nolint:bodyclose // open closes it at cleanup
		t.Fatal(err)
	}
	return c.with("Usher-Token", session.Token)
}

func createToken(t *testing.T, i *installation, args ...string) string {
	t.Helper()
	secret, _ := mustRun(t, append([]string{"tokens", "create", "--nats", i.url}, args...)...)
	return strings.TrimSpace(secret)
}

func createAccount(t *testing.T, i *installation, args ...string) {
	t.Helper()
	c := begin(t, accountPassword, nil, append([]string{"accounts", "create", "--stdin", "--nats", i.url}, args...)...)
	if c.end(t) != exitOK {
		t.Fatal(c.err)
	}
}

// dataRoutes returns every route that needs a credential, from the console's golden file.
func dataRoutes(t *testing.T) map[string]clearance {
	t.Helper()
	text, err := os.ReadFile("../../internal/server/console/testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	needs := map[string]clearance{"lookup": tokenCaller, "read": readerCaller, "edit": editorCaller, "admin": adminCaller}
	routes := map[string]clearance{"HEAD /v1/audiences": tokenCaller, "GET /debug/pprof/cmdline": localCaller}
	for line := range strings.Lines(regexp.MustCompile(`\{.*?\}`).ReplaceAllString(string(text), "a%2Fb")) {
		if f := strings.Fields(line); f[2] != "public" && f[0] != "/console/session" { // signIn and checkAccess cover those
			routes[f[1]+" "+f[0]] = needs[f[2]]
		}
	}
	if len(routes) < 50 {
		t.Fatalf("found only %d routes: the golden file was not parsed", len(routes))
	}
	return routes
}

// checkRoutes wants a caller to reach exactly the routes that its clearance covers.
func checkRoutes(t *testing.T, c httpCaller, has clearance) {
	t.Helper()
	c.want(t, "GET /healthz", http.StatusOK)
	for route, needs := range dataRoutes(t) {
		got := c.status(t, route, "{") // a handler that is reached changes nothing
		refused := got == http.StatusUnauthorized || got == http.StatusForbidden
		if refused != (has < needs) || got == http.StatusInternalServerError || !refused && route == "GET /v1/audiences" && got != http.StatusOK {
			t.Errorf("%s needs clearance %d: got status %d with clearance %d", route, needs, got, has)
		}
	}
}

// checkAccess tries every route as every kind of caller, before and after accounts
// exist, on a node that must treat none of the entries as local.
func checkAccess(t *testing.T, i *installation, entries ...httpCaller) {
	t.Helper()
	mustRun(t, "apply", write(t, "buyers.yaml", buyersText), "--nats", i.url)
	bearer := "Bearer " + createToken(t, i, "shop")
	withoutSession := func() {
		for _, c := range entries {
			checkRoutes(t, c, anonymousCaller)
			checkRoutes(t, c.with("Host", "localhost"), anonymousCaller)
			checkRoutes(t, c.with("Authorization", "Bearer usher_WRONG"), anonymousCaller)
			checkRoutes(t, c.with("Authorization", bearer), tokenCaller)
		}
	}
	withoutSession()
	for _, c := range entries {
		c.want(t, "GET /", http.StatusForbidden)
		c.want(t, "GET /console/session", http.StatusForbidden)
	}
	createAccount(t, i, "ben")
	createAccount(t, i, "ann", "--editor")
	for _, c := range entries {
		editor := c.signIn(t, "ann")
		checkRoutes(t, editor, editorCaller)
		checkRoutes(t, editor.with("Sec-Fetch-Site", "cross-site"), anonymousCaller)
		checkRoutes(t, c.signIn(t, "ben"), readerCaller)
		awaitHTTPStatus(t, http.StatusOK, func() int { return c.status(t, "GET /", "") }) // nodes cache the accounts
		editor.want(t, "DELETE /console/session", http.StatusNoContent)
		editor.want(t, "GET /v1/audiences", http.StatusUnauthorized)
	}
	withoutSession()
}

func directCaller(i *installation) httpCaller {
	return httpCaller{client: http.DefaultClient, base: i.http}
}

func TestRequireAuth(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--require-auth")
	checkAccess(t, i, directCaller(i))
	wantNamed(t, []nonsense{{"serve --require-auth --pprof", exitUsage, "--require-auth"}})
}

// TestForwardedIsNeverLocal also checks that direct look-ups need no credential at first.
func TestForwardedIsNeverLocal(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"127.0.0.1:0", "0.0.0.0:0"} {
		i := serveForTest(t, "--http", address)
		direct := httpCaller{client: http.DefaultClient, base: "http://127.0.0.1" + i.http[strings.LastIndex(i.http, ":"):]}
		direct.want(t, "POST /console/session", http.StatusUnauthorized) // no account exists
		direct.with("Authorization", "Bearer for-something-else").want(t, "GET /v1/audiences", http.StatusOK)
		checkRoutes(t, direct.with("X-Forwarded-Proto", "https"), anonymousCaller)
		createAccount(t, i, "ann")
		direct.signIn(t, "ann")
		awaitHTTPStatus(t, http.StatusUnauthorized, func() int { return direct.status(t, "GET /v1/audiences", "") })
		checkRoutes(t, direct.with("X-Forwarded-Proto", "https"), anonymousCaller)
		direct.with("X-Forwarded-For", "192.0.2.1").want(t, "POST /console/session", http.StatusForbidden) // not HTTPS
	}
}

// TestLastAccountEndsLiveStream: a stream ends with its account, even if no account
// remains.
func TestLastAccountEndsLiveStream(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--require-auth")
	createAccount(t, i, "ann")
	ann := directCaller(i).signIn(t, "ann")
	ann.client.Timeout = testutil.Timeout
	live := ann.open(t, "GET /console/live", "") //nolint:bodyclose // open closes it at cleanup
	mustRun(t, "accounts", "remove", "ann", "--nats", i.url)
	if _, err := io.Copy(io.Discard, live.Body); err != nil || live.StatusCode != http.StatusOK {
		t.Errorf("got status %d, %v; want a stream that ends", live.StatusCode, err)
	}
}

// TestTokens manages tokens as an operator under the shipped NATS permissions.
func TestTokens(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--require-auth", "--token", "operator", "--producer-password", "p")
	shop, leaked := createToken(t, i, "shop", "--token", "operator", "--expires", "90d"), createToken(t, i, "leaked", "--token", "operator")
	expired := createToken(t, i, "expired", "--token", "operator", "--expires", "1ms")
	as := " --token operator --nats " + i.url
	out, _ := mustRun(t, strings.Fields("tokens list --json"+as)...)
	var list struct {
		Tokens []struct{ Name, Scope, Expires string }
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil || len(list.Tokens) != 3 || strings.Contains(out, shop) ||
		list.Tokens[0].Name != "shop" || list.Tokens[0].Scope != "lookup" || list.Tokens[0].Expires == "" || list.Tokens[1].Expires != "" {
		t.Errorf("got %s, %v", out, err)
	}
	wantNamed(t, []nonsense{
		{"tokens create shop" + as, exitFailed, `"shop"`},
		{"tokens create a/b" + as, exitUsage, `"a/b"`},
		{"tokens create x --expires 0s" + as, exitUsage, "--expires"},
		{"tokens create x --expires 90" + as, exitUsage, "--expires"},
		{"tokens create x --scope root" + as, exitUsage, "--scope"},
		{"tokens create x --scope public" + as, exitUsage, "--scope"},
		{"tokens revoke nobody" + as, exitFailed, "usher tokens list"},
	})
	lookup := func(secret string) int {
		return directCaller(i).with("Authorization", "Bearer "+secret).status(t, "GET /v1/audiences", "")
	}
	if a, b, c := lookup(shop), lookup(leaked), lookup(expired); a != http.StatusOK || b != http.StatusOK || c != http.StatusUnauthorized {
		t.Errorf("got %d, %d and %d; want 200, 200 and 401", a, b, c)
	}
	mustRun(t, strings.Fields("tokens revoke shop"+as)...)
	mustRun(t, strings.Fields("tokens revoke "+leaked+as)...)
	for _, secret := range []string{shop, leaked} {
		awaitHTTPStatus(t, http.StatusUnauthorized, func() int { return lookup(secret) })
	}
}

func TestTokensReachEveryNode(t *testing.T) {
	t.Parallel()
	first := serveForTest(t, "--require-auth")
	second := begin(t, "", nil, "serve", "--nats", first.url, "--http", "127.0.0.1:0", "--require-auth")
	nodes := []string{first.http, second.err.await(t, `operators +(\S+)`)[1]}
	header := http.Header{"Authorization": {"Bearer " + createToken(t, first, "shop")}}
	for _, base := range nodes {
		httpCaller{http.DefaultClient, base, header}.want(t, "GET /v1/openapi.json", http.StatusOK)
	}
	mustRun(t, "tokens", "revoke", "shop", "--nats", first.url)
	for _, base := range nodes {
		awaitHTTPStatus(t, http.StatusUnauthorized, func() int {
			return httpCaller{http.DefaultClient, base, header}.status(t, "GET /v1/openapi.json", "")
		})
	}
}
