package console_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
	"github.com/usher-audiences/usher/internal/server/console"
)

func TestOIDCRoutes(t *testing.T) {
	t.Parallel()
	provider := new(oidctest.Server)
	server := httptest.NewUnstartedServer(provider)
	provider.SetIssuer("http://" + server.Listener.Addr().String())
	server.Start()
	t.Cleanup(server.Close)
	oidc, err := sso.New(sso.Config{
		Issuer: server.URL, ClientID: "usher", ClientSecret: "secret", ConsoleURL: "https://usher.example.com",
		Groups: map[auth.Role][]string{auth.Reader: {"staff"}},
	})
	n := startInstallation(t)
	if err == nil {
		err = auth.RecordOIDC(t.Context(), n.Conn())
	}
	if err != nil {
		t.Fatal(err)
	}
	serveConsole(t, console.Config{Node: n}).want(t, "GET /v1/audiences", http.StatusUnauthorized) // a node without the flags
	nobody := serveConsole(t, console.Config{Node: n, OIDC: oidc})
	if u := nobody.user(t); u.In || !u.OIDC {
		t.Errorf("got %+v, want an offer to sign in", u)
	}
	nobody.want(t, "GET /", http.StatusOK)
	remote := nobody.with("Host", "other.example.com")
	remote.want(t, "GET /console/oidc/login", http.StatusForbidden)
	remote = remote.with("X-Forwarded-Proto", "https").with("X-Forwarded-Host", "other.example.com")

	login := remote.send(t, "GET /console/oidc/login?next=//other.example.com", "")
	location, cookies := login.Header.Get("Location"), login.Cookies()
	if !strings.HasPrefix(location, server.URL) || strings.Contains(location, "other.example") || len(cookies) != 1 {
		t.Fatalf("got %s to %s with %v", login.Status, location, cookies)
	}
	if c := cookies[0]; !strings.HasPrefix(c.Name, "__Host-") || !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteLaxMode {
		t.Errorf("got the cookie %v", c)
	}
	_, query, _ := strings.Cut(location, "?") // it has the valid state
	if got := remote.send(t, "GET /console/oidc/callback?code=x&"+query, ""); got.StatusCode != http.StatusForbidden || len(got.Cookies()) > 0 {
		t.Errorf("another browser's callback: got %s with %v", got.Status, got.Cookies())
	}
	refused := remote.with("Cookie", cookies[0].Name+"="+cookies[0].Value).send(t, "GET /console/oidc/callback?error=INJECTED&"+query, "")
	if text := refused.text(t); refused.StatusCode != http.StatusForbidden || strings.Contains(text, "INJECTED") {
		t.Errorf("the provider's refusal: got %s, %q", refused.Status, text)
	}
}
