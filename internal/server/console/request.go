package console

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// Here reports whether a request comes from this machine, and names it as only
// this machine does. The second keeps out pages of others whose name points to
// 127.0.0.1: a browser takes them for the same site.
func Here(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && from.Addr().Unmap().IsLoopback() && Named(r) && !auth.Forwarded(r)
}

// Named reports whether a request names this machine as only this machine does.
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

// encrypted reports whether the browser speaks HTTPS, to this node or to the proxy
// before it.
func encrypted(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// fromElsewhere reports whether the page of another site asks. Browsers say so.
func fromElsewhere(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return site != "" && site != "same-origin" && site != "none" || http.NewCrossOriginProtection().Check(r) != nil
}
