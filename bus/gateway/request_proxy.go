package gateway

import (
	"net"
	"net/http"
	"strings"
)

// forwarded returns the first entry of an X-Forwarded header. Each proxy of a
// chain appends to the list, so the first entry is what the client saw.
func forwarded(r *http.Request, name string) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-"+name), ",")
	return strings.TrimSpace(first)
}

// publicAddress returns the scheme, and the host with its path prefix, at which
// the client of a request reaches the gateway.
func (g *Gateway) publicAddress(r *http.Request) (scheme, host string) {
	if u := g.cfg.PublicURL; u != nil {
		return u.Scheme, u.Host + strings.TrimRight(u.EscapedPath(), "/")
	}
	scheme = "http"
	if proto := forwarded(r, "Proto"); strings.EqualFold(proto, "https") || proto == "" && r.TLS != nil {
		scheme = "https"
	}
	if host = forwarded(r, "Host"); host == "" {
		host = r.Host
	}
	prefix, _ := r.Context().Value(prefixKey{}).(string)
	if stripped := strings.Trim(forwarded(r, "Prefix"), "/"); stripped != "" && !strings.HasPrefix(prefix+"/", "/"+stripped+"/") {
		prefix = "/" + stripped + prefix
	}
	return scheme, host + prefix
}

// visitorAddress returns the IP address of the client, without a port.
func visitorAddress(r *http.Request) string {
	address := forwarded(r, "For")
	if address == "" {
		address = r.RemoteAddr
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}
