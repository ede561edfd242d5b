package console_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

const testPassword = "a long password"

// startInstallation runs a node with the audience buyers.
func startInstallation(tb testing.TB) *node.Node {
	tb.Helper()
	n, _ := startStoppable(tb)
	return n
}

// startStoppable also returns a function that stops the node before the test ends.
func startStoppable(tb testing.TB) (*node.Node, func()) {
	tb.Helper()
	audiences, err := rules.Parse("buyers.yaml", []byte(buyersText))
	if err != nil {
		tb.Fatal(err)
	}
	n, err := node.Start(tb.Context(), node.Config{
		Server: embedded.Config{Data: tb.TempDir(), Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1}, Audiences: audiences,
	})
	if err != nil {
		tb.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		if err := n.Stop(context.Background()); err != nil { // the test's context has ended
			tb.Error(err)
		}
	})
	tb.Cleanup(stop)
	if err := n.AwaitReady(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return n, stop
}

// client calls a console. Consoles share nothing but storage, so two of them on one node
// behave like two nodes, or like one before and after a restart.
type client struct {
	console *console.Console
	url     string
	header  http.Header
}

func serveConsole(tb testing.TB, cfg console.Config) client {
	tb.Helper()
	server := httptest.NewUnstartedServer(nil)
	_, cfg.Port, _ = strings.Cut(server.Listener.Addr().String(), ":")
	cfg.Log = slog.New(slog.DiscardHandler)
	c := console.New(cfg)
	server.Config.Handler = c
	server.Start()
	tb.Cleanup(func() {
		c.Close()
		server.Close()
	})
	return client{c, server.URL, http.Header{}}
}

func (c client) with(name, value string) client {
	c.header = maps.Clone(c.header)
	c.header.Set(name, value)
	return c
}

// at sends the same headers to another console.
func (c client) at(other client) client { return client{other.console, other.url, c.header} }

// reply is a response whose body is closed when the test ends, if not before.
type reply struct{ *http.Response }

func (r reply) text(tb testing.TB) string {
	tb.Helper()
	data, err := io.ReadAll(r.Body)
	if err != nil {
		tb.Fatal(err)
	}
	return string(data)
}

// send requests a route such as "GET /healthz", without following redirects.
func (c client) send(tb testing.TB, route, body string) reply {
	tb.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(tb.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		tb.Fatal(err)
	}
	r.Header, r.Host = c.with("Content-Type", "application/json").header, c.header.Get("Host")
	direct := http.Client{Timeout: testutil.Timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := direct.Do(r)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = response.Body.Close() })
	return reply{response}
}

// status sends malformed JSON, so that a handler which is reached changes nothing.
func (c client) status(tb testing.TB, route string) int {
	tb.Helper()
	body := "{"
	if strings.HasPrefix(route, "GET ") || strings.HasPrefix(route, "HEAD ") {
		body = ""
	}
	response := c.send(tb, route, body)
	_ = response.Body.Close()
	return response.StatusCode
}

func (c client) want(tb testing.TB, route string, want int) {
	tb.Helper()
	if got := c.status(tb, route); got != want {
		tb.Errorf("%s with %v: got %d, want %d", route, c.header, got, want)
	}
}

func (c client) await(tb testing.TB, route string, want int) {
	tb.Helper()
	deadline := time.After(testutil.Timeout)
	for got := c.status(tb, route); got != want; got = c.status(tb, route) {
		select {
		case <-deadline:
			tb.Fatalf("%s with %v: got %d, want %d", route, c.header, got, want)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// signedInUser is the response of GET /console/session.
type signedInUser struct {
	In, OIDC           bool
	Name, Scope, Token string
}

func (c client) user(tb testing.TB) (u signedInUser) {
	tb.Helper()
	if err := json.Unmarshal([]byte(c.send(tb, "GET /console/session", "").text(tb)), &u); err != nil {
		tb.Fatal(err)
	}
	return u
}

// withSession adds the session that a response started, and its CSRF token.
func (c client) withSession(tb testing.TB, r reply) client {
	tb.Helper()
	for _, cookie := range r.Cookies() {
		if !auth.IsSession(cookie.Value) {
			continue
		}
		if https := c.header.Get("X-Forwarded-Proto") == "https"; !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Secure != https {
			tb.Errorf("got the cookie %v", cookie)
		}
		c = c.with("Cookie", cookie.Name+"="+cookie.Value)
		return c.with("Usher-Token", c.user(tb).Token)
	}
	tb.Fatalf("got no session: %s %s", r.Status, r.text(tb))
	return c
}

func (c client) signIn(tb testing.TB, name string) client {
	tb.Helper()
	return c.withSession(tb, c.send(tb, "POST /console/session", `{"name": "`+name+`", "password": "`+testPassword+`"}`))
}

// withAccount creates an account that is named after its role, and signs in.
func (c client) withAccount(tb testing.TB, role auth.Role) client {
	tb.Helper()
	if _, _, err := auth.NewAccounts(c.console.Node.Conn()).Put(tb.Context(), string(role), role, testPassword); err != nil {
		tb.Fatal(err)
	}
	return c.signIn(tb, string(role))
}

// withToken creates a token that is named after its scope.
func (c client) withToken(tb testing.TB, scope auth.Scope) client {
	tb.Helper()
	secret, err := auth.NewTokens(c.console.Node.Conn()).Create(tb.Context(), auth.Token{Name: string(scope), Scope: scope})
	if err != nil {
		tb.Fatal(err)
	}
	return c.with("Authorization", "Bearer "+secret)
}
