package console

import (
	"context"
	"crypto/subtle"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/usher-audiences/usher/internal/auth"
)

// localOnly is the response to a request that is not local while no account exists.
const localOnly = `No account exists, so the console is available only on the node's own machine,
at 127.0.0.1 or localhost, and not through a proxy.

From another machine, open an SSH tunnel and browse to http://127.0.0.1:8081:

  ssh -L 8081:127.0.0.1:8081 HOST

Or create an account and run the node with --require-auth behind an HTTPS proxy:

  usher accounts create NAME --editor
`

// accountRequired is the response with Config.RequireAuth while no account exists.
const accountRequired = `This node runs with --require-auth, and no account exists yet. Create one:

  usher accounts create NAME --editor
`

// httpsRequired is the response to a remote request that would expose the password.
const httpsRequired = `Signing in to the console requires HTTPS. Use a proxy that sets
"X-Forwarded-Proto: https", or an SSH tunnel:

  ssh -L 8081:127.0.0.1:8081 HOST
`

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

// tokenHeader carries what only a page of this node has been told. A page of
// another site can have a browser send a cookie, but no header.
const tokenHeader = "Usher-Token" //nolint:gosec // no secret, only where one stands

// asking is the key of the visitor in a request's context.
type asking struct{}

func visitorOf(ctx context.Context) *visitor { return ctx.Value(asking{}).(*visitor) }

// guarded lets in who may ask, and to what changes audiences only who may do that.
func (e *entrance) guarded(answers http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		accounts, err := e.known(r.Context())
		switch {
		case err != nil:
			refuse(w, http.StatusServiceUnavailable, "cannot read the accounts: "+err.Error())
			return
		case len(accounts) == 0 && e.requireAuth:
			http.Error(w, accountRequired, http.StatusForbidden)
			return
		case len(accounts) == 0 && !Here(r):
			http.Error(w, localOnly, http.StatusForbidden)
			return
		case len(accounts) > 0 && !confidential(r):
			http.Error(w, httpsRequired, http.StatusForbidden)
			return
		}
		if !strings.HasPrefix(r.URL.Path, "/console/") { // the pages, which hold nothing of anybody
			answers.ServeHTTP(w, r)
			return
		}
		if fromElsewhere(r) {
			refuse(w, http.StatusForbidden, "cross-origin requests are not allowed")
			return
		}
		v := e.visitor(r, accounts)
		if status, why := refused(r, v); status != 0 {
			refuse(w, status, why)
			return
		}
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), asking{}, v))
		defer cancel()
		if r.URL.Path == "/console/live" {
			go e.attend(ctx, r, cancel)
		}
		answers.ServeHTTP(w, r.WithContext(ctx))
	})
}

// SignedIn reports whether a request carries the session of an account, and does not
// come from another site's page.
func (d *Console) SignedIn(r *http.Request) bool {
	accounts, err := d.enter.known(r.Context())
	return err == nil && len(accounts) > 0 && confidential(r) && !fromElsewhere(r) && d.enter.visitor(r, accounts).In
}

// refused says why a request is not answered; 0 is that it is.
func refused(r *http.Request, v *visitor) (status int, why string) {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case r.URL.Path == "/console/session" && r.Method != http.MethodDelete: // to sign in
		return 0, ""
	case !v.In:
		return http.StatusUnauthorized, "sign-in required"
	case strings.HasPrefix(r.URL.Path, "/console/v1/"): // asks, and changes nothing
		return 0, ""
	case !reads && subtle.ConstantTimeCompare([]byte(r.Header.Get(tokenHeader)), []byte(v.Token)) == 0:
		return http.StatusForbidden, "invalid or expired CSRF token: reload the page"
	case strings.HasPrefix(r.URL.Path, "/console/change/") && !v.Editor:
		return http.StatusForbidden, "changing audiences requires an editor account: usher accounts create NAME --editor"
	default:
		return 0, ""
	}
}
