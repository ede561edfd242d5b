package console

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// Here reports whether a request comes directly from this machine, and is addressed to a loopback name. The
// name check prevents DNS rebinding: a browser takes a foreign name that resolves to 127.0.0.1 for the same
// site.
func Here(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && from.Addr().Unmap().IsLoopback() && Named(r) && !auth.Forwarded(r)
}

// Named reports whether a request is addressed to a loopback name.
func Named(r *http.Request) bool {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.Trim(host, "[]")
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || err == nil && ip.Unmap().IsLoopback()
}

// confidential reports whether a password may be sent with a request: over HTTPS, or
// directly to a local name, which includes tunnels and a container's published port.
func confidential(r *http.Request) bool { return encrypted(r) || Named(r) && !auth.Forwarded(r) }

// encrypted reports whether the browser uses HTTPS, to this node or to a proxy in front of it.
func encrypted(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// isCrossOrigin reports whether a page of another site sent the request, according to the browser's headers.
func fromElsewhere(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return site != "" && site != "same-origin" && site != "none" || http.NewCrossOriginProtection().Check(r) != nil
}
