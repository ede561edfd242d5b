package outbound

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

const token = "tok/en+0123456789abcdef"

func environment(pairs ...string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1], true
			}
		}
		return "", false
	}
}

func open(t *testing.T, cfg preset.Config, policy Policy) (*Sender, error) {
	t.Helper()
	encoder, err := NewEncoder(cfg, &Format{Limits: preset.Limits{Items: 1}, Authorize: func(*Access) (Authorizer, error) {
		return func(context.Context, *Request) error { return nil }, nil
	}})
	if err != nil {
		return nil, err
	}
	s, err := NewSender(encoder, policy)
	if err == nil {
		t.Cleanup(s.Close)
	}
	return s, err
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func one() []preset.Item { return []preset.Item{{Body: []byte("{}")}} }

// TestBinding opens senders, which makes no request.
func TestBinding(t *testing.T) {
	t.Parallel()
	policy := Policy{Env: environment("KEY", "s3cr3t-value", "OTHER", "x", "HOOK", "https://crm.example/hook/s3cr3t-value")}
	testutil.Must(t, policy.AllowSecret("KEY=crm.example,http://plain.example:8080"))
	testutil.Must(t, policy.AllowSecret("HOOK=crm.example"))
	for address, allowed := range map[string]bool{
		"https://crm.example/x?key=${KEY}": true, "https://CRM.example:443/${KEY}": true, "http://plain.example:8080/${KEY}": true,
		"https://${KEY}:@crm.example": true, "${HOOK}": true,
		"http://crm.example/${KEY}": false, "http://crm.example:443/${KEY}": false, "https://crm.example:8443/${KEY}": false,
		"https://crm.example.evil.example/${KEY}": false, "https://crm.example@evil.example/${KEY}": false,
		"https://evil.example#@crm.example/${KEY}": false, "https://${KEY}.evil.example": false, "https://crm.example:${KEY}": false,
		"https://evil.example/${HOOK}": false, "https://crm.example/${OTHER}": false, "https://crm.example/${file:/etc/hostname}": false,
		"http://plain.example:8080/${KEY}/${HOOK}": false,
	} {
		_, err := open(t, preset.Config{URL: address}, policy)
		if (err == nil) != allowed || err != nil && strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s: got %v, want allowed: %v", address, err, allowed)
		}
	}
	for _, binding := range []string{"KEY", "KEY=", "=crm.example", "KEY=*.example", "KEY=crm.example/path", "KEY=ftp://crm.example", "A B=crm.example"} {
		if policy.AllowSecret(binding) == nil {
			t.Errorf("the binding %q was accepted", binding)
		}
	}
}

func TestParamsCannotBeInTheHost(t *testing.T) {
	t.Parallel()
	for _, address := range []string{
		"https://{v}.crm.example/", "https://crm.example{v}", "https://{v}@crm.example/{v}", "https://crm.example:{v}/", "{v}://crm.example/",
		"https://crm.example/#{v}", "https://crm.example/%{v}", "https://crm.example/", "https://crm.example/{v}/{w}", "${BASE}{v}",
	} {
		cfg := preset.Config{URL: address, Params: map[string]any{"v": preset.Formula("key")}}
		if _, err := open(t, cfg, Policy{Trusted: true, Env: environment("BASE", "https://crm.example")}); err == nil {
			t.Errorf("%s was accepted", address)
		}
	}
}

func TestSecretsInURLs(t *testing.T) {
	t.Parallel()
	const key = "a+b/c d&e=#?@%41"
	got := make(chan [4]string, 1)
	address := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		got <- [4]string{r.URL.Path, r.URL.Query().Get("key"), user, password}
	})
	policy := Policy{AllowPrivate: true, Env: environment("KEY", key, "LOGIN", "me:p/w", "PATH", "a/b", "QUERY", "x=1&key=%2B", "HOOK", address+"/h?key=%2B")}
	for _, name := range []string{"KEY", "LOGIN", "PATH", "QUERY", "HOOK"} {
		testutil.Must(t, policy.AllowSecret(name+"="+address))
	}
	for template, want := range map[string][4]string{
		address + "/?x=1&key=${KEY}&y=2":                  {"/", key},
		address + "/${PATH}?x=1&${QUERY}":                 {"/a/b", "+"},
		"${HOOK}":                                         {"/h", "+"},
		strings.Replace(address, "//", "//me:${KEY}@", 1): {"/", "", "me", key},
		strings.Replace(address, "//", "//${LOGIN}@", 1):  {"/", "", "me", "p/w"},
	} {
		s, err := open(t, preset.Config{URL: template}, policy)
		testutil.Must(t, err)
		testutil.Must(t, s.Write(t.Context(), one()).Err)
		if got := <-got; got != want {
			t.Errorf("%s: got %q, want %q", template, got, want)
		}
	}
}

func TestEchoes(t *testing.T) {
	t.Parallel()
	for name, echo := range map[string]func(r *http.Request) string{
		"header":  func(r *http.Request) string { return r.Header.Get("X-Custom") },
		"path":    func(r *http.Request) string { return "Cannot POST " + r.URL.Path },
		"basic":   func(r *http.Request) string { return r.Header.Get("Authorization") },
		"query":   func(*http.Request) string { return url.QueryEscape(token) },
		"upper":   func(*http.Request) string { return strings.ToUpper(token) },
		"base64":  func(*http.Request) string { return base64.StdEncoding.EncodeToString([]byte("x" + token)) },
		"clipped": func(*http.Request) string { return strings.Repeat("x", shownMax-20) + token },
		"cut off": func(*http.Request) string {
			return strings.Repeat(" ", responseMax%len(token)+3) + strings.Repeat(token, 3000)
		},
	} {
		address := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, echo(r)) })
		address = strings.Replace(address, "//", "//me:pass-0123456789@", 1) + "/services/path-0123456789"
		s, err := open(t, preset.Config{URL: "${HOOK}", Headers: map[string]any{"X-Custom": "v=${KEY}"}},
			Policy{Trusted: true, AllowPrivate: true, Env: environment("KEY", token, "HOOK", address)})
		testutil.Must(t, err)
		_, body := s.Test(t.Context(), one())
		if !strings.Contains(body, Redacted) || strings.Contains(body, "0123456") || strings.Contains(body, "MDEyMzQ1") || strings.Contains(body, "MTIzNDU2") || strings.Contains(body, "MjM0NTY3") {
			t.Errorf("%s: got %s", name, body[max(0, len(body)-100):])
		}
	}
}

func TestNetworkErrorsHideSecrets(t *testing.T) {
	t.Parallel()
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			fmt.Fprintf(conn, "%s\r\n\r\n", r.Header.Get("X-Custom")) // a malformed status line
			conn.Close()
		}
	})
	s, err := open(t, preset.Config{URL: address + "/${KEY}", Headers: map[string]any{"X-Custom": "${KEY}"}},
		Policy{Trusted: true, AllowPrivate: true, Env: environment("KEY", token)})
	testutil.Must(t, err)
	if got := s.Write(t.Context(), one()); got.Outcome != preset.Retry || strings.Contains(fmt.Sprint(got.Err, errors.Unwrap(got.Err)), "0123456") {
		t.Errorf("got %+v", got)
	}
}

func TestSecretFileIsReloaded(t *testing.T) {
	t.Parallel()
	var sent atomic.Value
	address := serve(t, func(_ http.ResponseWriter, r *http.Request) { sent.Store(r.Header.Get("X-Custom")) })
	path := filepath.Join(t.TempDir(), "key")
	policy := Policy{AllowPrivate: true}
	testutil.Must(t, policy.AllowSecret("file:"+path+"="+address))
	testutil.Must(t, os.WriteFile(path, []byte("\ufefffirst\r\n"), 0o600))
	s, err := open(t, preset.Config{URL: address, Headers: map[string]any{"X-Custom": "${file:" + path + "}"}}, policy)
	testutil.Must(t, err)
	now := time.Now()
	s.now = func() time.Time { return now }
	for _, step := range []struct{ want, next string }{{"first", "second\n"}, {"second", "a\nb"}, {"", ""}, {"", "third"}, {"third", "x"}} {
		sent.Store("")
		if got := s.Write(t.Context(), one()); sent.Load() != step.want || (got.Outcome == preset.Blocked) != (step.want == "") {
			t.Errorf("sent %q with %+v, want %q", sent.Load(), got, step.want)
		}
		testutil.Must(t, os.WriteFile(path, []byte(step.next), 0o600))
		now = now.Add(reloadEvery)
	}
}

func TestIsPrivate(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"127.0.0.1": true, "10.1.2.3": true, "169.254.1.1": true, "100.64.0.1": true, "0.0.0.0": true, "224.0.0.1": true, "::1": true,
		"::ffff:192.168.0.1": true, "fd00::1": true, "fe80::1%eth0": true, "64:ff9b::a00:1": true, "64:ff9b::a00:1%eth0": true, "2002:a00:1::": true,
		"203.0.113.7": false, "2001:db8::1": false,
	} {
		if got := isPrivate(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: got %v", address, got)
		}
	}
}

func TestPrivateHostAllowsOnlyItself(t *testing.T) {
	t.Parallel()
	ok := func(http.ResponseWriter, *http.Request) {}
	allowed, other := serve(t, ok), serve(t, ok)
	var policy Policy
	testutil.Must(t, policy.AllowPrivateHost(allowed))
	for address, want := range map[string]preset.Outcome{allowed: preset.Delivered, other: preset.Blocked} {
		s, err := open(t, preset.Config{URL: address}, policy)
		testutil.Must(t, err)
		if got := s.Write(t.Context(), one()); got.Outcome != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

// tunnel is a proxy that connects every client to one local server.
func tunnel(t *testing.T, to string, connects *atomic.Int32) string {
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		connects.Add(1)
		server, err := net.Dial("tcp", to)
		if err != nil {
			t.Error(err)
			return
		}
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		var copies sync.WaitGroup
		copies.Go(func() { _, _ = io.Copy(server, client); server.Close() })
		_, _ = io.Copy(client, server)
		client.Close()
		copies.Wait()
	})
}

func TestProxy(t *testing.T) {
	t.Parallel()
	receiver := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer receiver.Close()
	var connects atomic.Int32
	proxy := tunnel(t, receiver.Listener.Addr().String(), &connects)
	public, private := netip.MustParseAddr("203.0.113.7"), netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		url       string // the test certificate is for example.com
		addresses []netip.Addr
		want      preset.Outcome
		connects  int32
	}{
		{"https://example.com", []netip.Addr{public}, preset.Delivered, 1},
		{"https://example.com", []netip.Addr{public, private}, preset.Blocked, 0},
		{"https://example.com", nil, preset.Retry, 0},
		{"https://rebound.example", []netip.Addr{public}, preset.Retry, 1},
		{proxy, nil, preset.Blocked, 0},
	} {
		s, err := open(t, preset.Config{URL: c.url}, Policy{Env: environment("HTTPS_PROXY", proxy)})
		testutil.Must(t, err)
		s.transport.proxied.TLSClientConfig = receiver.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		s.transport.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
			if c.addresses == nil {
				return nil, errors.New("no such host")
			}
			return c.addresses, nil
		}
		if c.url != proxy {
			s.transport.guarded.DialContext = func(context.Context, string, string) (net.Conn, error) {
				return nil, errors.New("the proxy was bypassed")
			}
		}
		connects.Store(0)
		if got := s.Write(t.Context(), one()); got.Outcome != c.want || connects.Load() != c.connects {
			t.Errorf("%s at %v: got %+v after %d tunnels", c.url, c.addresses, got, connects.Load())
		}
	}
}
