package outbound

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"syscall"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// requestTimeout bounds a request, including its response body.
const requestTimeout = 15 * time.Second

// transport connects to public addresses only, except as the policy allows.
type transport struct {
	policy *Policy
	proxy  func(*url.URL) (*url.URL, error)
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

	// The pools are separate, so that a guarded request never reuses a connection
	// that was allowed for another reason, such as the one to the proxy.
	guarded, open, proxied *http.Transport
}

func newTransport(policy *Policy) *transport {
	env := func(upper, lower string) string {
		first, _ := policy.env(upper)
		second, _ := policy.env(lower)
		return cmp.Or(first, second)
	}
	proxies := httpproxy.Config{HTTPSProxy: env("HTTPS_PROXY", "https_proxy"), NoProxy: env("NO_PROXY", "no_proxy")}
	t := &transport{policy: policy, proxy: proxies.ProxyFunc(), lookup: net.DefaultResolver.LookupNetIP}
	t.guarded = newPool((&net.Dialer{Timeout: requestTimeout, Control: refusePrivate}).DialContext)
	t.open = newPool((&net.Dialer{Timeout: requestTimeout}).DialContext)
	t.proxied = newPool(t.dialProxy)
	t.proxied.Proxy = func(r *http.Request) (*url.URL, error) { return t.proxy(r.URL) }
	return t
}

func newPool(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: dial, ForceAttemptHTTP2: true, TLSHandshakeTimeout: requestTimeout,
		MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: responseMax,
	}
}

// guardedHostKey is the context key of the host that dialProxy must check.
type guardedHostKey struct{}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	proxy, err := t.proxy(r.URL)
	switch allowed := t.policy.allowsPrivate(r.URL); {
	case err != nil:
		return nil, errors.New("HTTPS_PROXY is invalid")
	case proxy != nil && allowed:
		return t.proxied.RoundTrip(r)
	case proxy != nil:
		return t.proxied.RoundTrip(r.WithContext(context.WithValue(r.Context(), guardedHostKey{}, r.URL.Hostname())))
	case allowed:
		return t.open.RoundTrip(r)
	default:
		return t.guarded.RoundTrip(r)
	}
}

// dialProxy checks the destination's addresses before it connects to the proxy,
// which may itself be private. The proxy resolves the name again, and may get
// another address. Only HTTPS is proxied, so the certificate check then fails
// before a request is sent.
func (t *transport) dialProxy(ctx context.Context, network, proxy string) (net.Conn, error) {
	if host, ok := ctx.Value(guardedHostKey{}).(string); ok {
		addresses, err := t.lookup(ctx, "ip", host)
		if err != nil {
			return nil, fmt.Errorf("check the address before using the proxy: %w", err)
		}
		if slices.ContainsFunc(addresses, isPrivate) {
			return nil, preset.ErrPrivate
		}
	}
	return t.open.DialContext(ctx, network, proxy)
}

// Dial connects to HOST:PORT without a proxy. The error wraps [preset.ErrPrivate] if the
// address is private and the policy does not allow that host.
func (p *Policy) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: requestTimeout, Control: refusePrivate}
	if p.allowsPrivate(&url.URL{Host: address}) {
		dialer.Control = nil
	}
	return dialer.DialContext(ctx, network, address)
}

// refusePrivate checks the address at the moment of connecting, so that a name
// cannot resolve differently between the check and the connection.
func refusePrivate(_, address string, _ syscall.RawConn) error {
	if to, err := netip.ParseAddrPort(address); err != nil || isPrivate(to.Addr()) {
		return preset.ErrPrivate
	}
	return nil
}

func isPrivate(address netip.Addr) bool {
	address = address.Unmap().WithZone("") // no prefix contains an address with a zone
	if !address.IsGlobalUnicast() || address.IsPrivate() {
		return true
	}
	return slices.ContainsFunc([]string{
		"0.0.0.0/8",
		"100.64.0.0/10", // carrier-grade NAT
		"192.0.0.0/24",
		"198.18.0.0/15", // benchmarking
		"240.0.0.0/4",
		"::/96", "64:ff9b::/96", "64:ff9b:1::/48", "2002::/16", // these embed an IPv4 address
		"fec0::/10", // site-local
	}, func(prefix string) bool { return netip.MustParsePrefix(prefix).Contains(address) })
}

// boundTransport refuses a request to a host that one of the secrets is not
// bound to. Every request of a destination passes through it.
type boundTransport struct {
	*transport
	names   []string
	origins map[string][]string // by name
}

func (b boundTransport) check(u *url.URL) error {
	for _, name := range b.names {
		if err := b.policy.permits(name, b.origins[name], u); err != nil {
			return err
		}
	}
	return nil
}

func (b boundTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := b.check(r.URL); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	return b.transport.RoundTrip(r)
}

func (b boundTransport) client() *http.Client {
	return &http.Client{
		Transport: b, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
