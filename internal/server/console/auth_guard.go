package console

import (
	"context"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control/auth"
)

const (
	// csrfHeader carries a token that only the console's own pages know. Another site can
	// make a browser send a cookie, but not a header.
	csrfHeader = "Usher-Token"
	// recheckEvery is how often the credential of a running response is checked.
	recheckEvery = time.Second
)

// caller is an authenticated client.
type caller struct {
	auth.Principal
	csrf string // the token that a change must carry in csrfHeader; empty if none is needed
}

// guard serves a request if its caller has a scope. See docs/reference/access.md for the rules.
func (con *Console) guard(w http.ResponseWriter, r *http.Request, scope auth.Scope, next http.Handler) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if scope == auth.Public {
		next.ServeHTTP(w, r)
		return
	}
	c, err := con.authorize(r, scope)
	if err != nil {
		deny(w, r, err)
		return
	}
	ctx, cancel := context.WithCancel(auth.WithPrincipal(r.Context(), c.Principal))
	defer cancel()
	if isSafe(r) || auth.Read.Includes(scope) { // a change is not abandoned halfway
		running := r.WithContext(ctx)
		watcher := time.AfterFunc(recheckEvery, func() { con.watchCredential(running, scope, cancel) })
		defer watcher.Stop()
	}
	next.ServeHTTP(w, r.WithContext(ctx))
}

// watchCredential ends a stream or an export when its credential no longer permits it, or
// cannot be verified. It returns when the request ends.
func (con *Console) watchCredential(r *http.Request, scope auth.Scope, end context.CancelFunc) {
	defer end()
	for {
		if _, err := con.authorize(r, scope); err != nil {
			return
		}
		if retry.Sleep(r.Context(), recheckEvery) != nil {
			return
		}
	}
}

func (con *Console) authorize(r *http.Request, scope auth.Scope) (caller, error) {
	c, err := con.authenticate(r)
	needsCSRF := c.csrf != "" && !isSafe(r) && (!isAPI(r) || !auth.Read.Includes(scope))
	switch {
	case err != nil:
		return caller{}, err
	case !c.Scope.Includes(scope):
		return caller{}, insufficient(c.Principal, scope)
	case needsCSRF && subtle.ConstantTimeCompare([]byte(r.Header.Get(csrfHeader)), []byte(c.csrf)) == 0:
		return caller{}, forbidden("invalid or expired CSRF token: reload the page; a program should send an API token")
	}
	return c, nil
}

// authenticate identifies a caller by its token, its session or, failing both, its address.
func (con *Console) authenticate(r *http.Request) (caller, error) {
	if secret, ok := auth.Secret(r); ok {
		token, err := con.tokens.Verify(r.Context(), secret)
		if errors.Is(err, auth.ErrInvalid) {
			return caller{}, unauthenticated("invalid, expired or revoked token")
		}
		return caller{Principal: auth.Principal{Name: token.Name, Kind: auth.KindToken, Scope: token.Scope}}, err
	}
	if confidential(r) && !isCrossOrigin(r) {
		for _, secret := range con.sessionSecrets(r) {
			if session, err := con.sessions.Verify(r.Context(), secret); !errors.Is(err, auth.ErrInvalid) {
				return caller{session.Principal(), auth.CSRFToken(secret)}, err
			}
		}
	}
	return con.anonymous(r)
}

// anonymous authenticates a caller without a credential, by its address and the policy.
func (con *Console) anonymous(r *http.Request) (caller, error) {
	policy, err := con.policy.Read(r.Context())
	if err != nil {
		return caller{}, err
	}
	open := !con.RequireAuth && !policy.Closed
	c := caller{Principal: auth.Principal{Kind: auth.KindLocal, Scope: auth.Read}, csrf: con.LocalCSRF}
	switch {
	case open && !con.offersSignIn(policy) && Here(r) && !isCrossOrigin(r):
		if con.Open && con.OpenAdmin {
			c.Scope = auth.Admin
		} else if con.Open {
			c.Scope = auth.Edit
		}
		return c, nil
	case open && isDirectLookup(r) && con.Loopback && !Named(r): // prevents DNS rebinding
		return caller{}, forbidden("use the host name 127.0.0.1 or localhost, or send a token")
	case open && isDirectLookup(r):
		c.Scope = auth.Lookup
		return c, nil
	case isCrossOrigin(r):
		return caller{}, errCrossOrigin()
	case strings.HasPrefix(r.URL.Path, "/v1/") || isOFREP(r):
		return caller{}, unauthenticated(`a token is required: create one with "usher tokens create NAME" and send it as "Authorization: Bearer TOKEN"`)
	}
	if why := con.closedTo(r, policy); why != "" {
		return caller{}, forbidden(why)
	}
	return caller{}, unauthenticated("sign-in required")
}

// offersSignIn reports whether console users must sign in, and can.
func (con *Console) offersSignIn(policy auth.Policy) bool {
	return len(policy.Accounts) > 0 || con.OIDC != nil
}

// isDirectLookup reports whether a request is one of the look-ups that an installation
// serves to any address until it is closed.
func isDirectLookup(r *http.Request) bool {
	path := r.URL.Path
	return isSafe(r) && !auth.Forwarded(r) && (path == "/v1/audiences" || strings.HasPrefix(path, "/v1/audiences/") || strings.HasPrefix(path, "/v1/openapi"))
}

func isSafe(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

func isAPI(r *http.Request) bool {
	return strings.HasPrefix(strings.TrimPrefix(r.URL.Path, "/console"), "/v1/") || isOFREP(r)
}

func isOFREP(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/ofrep/") }

// insufficient explains how a caller can obtain a scope.
func insufficient(p auth.Principal, scope auth.Scope) error {
	needs := "this route requires the scope " + string(scope)
	switch {
	case p.Kind == auth.KindToken:
		return forbidden(needs + ", and the token has " + string(p.Scope))
	case p.Kind == auth.KindOIDC:
		return forbidden(needs + ", and your groups confer " + string(p.Scope))
	case p.Kind == auth.KindLocal && (scope != auth.Edit || p.Scope == auth.Lookup):
		return unauthenticated(needs + ": usher tokens create NAME --scope " + string(scope))
	case scope == auth.Edit:
		return forbidden("changing audiences requires an editor account: usher accounts create NAME --editor")
	default:
		return forbidden(needs + ": usher accounts create NAME --admin")
	}
}

func unauthenticated(detail string) error {
	return api.Errorf(http.StatusUnauthorized, api.CodeUnauthenticated, "%s", detail)
}

func forbidden(detail string) error {
	return api.Errorf(http.StatusForbidden, api.CodeForbidden, "%s", detail)
}

func errCrossOrigin() error { return forbidden("cross-origin requests are not allowed") }

// deny writes a refusal. An error without a status means that storage is unavailable.
func deny(w http.ResponseWriter, r *http.Request, err error) {
	var refusal *api.Error
	if !errors.As(err, &refusal) {
		refusal = api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "%v", err)
	}
	if refusal.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="usher"`)
	}
	if isAPI(r) {
		api.WriteError(w, refusal)
		return
	}
	writeError(w, refusal.Status, refusal.Detail)
}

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
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// confidential reports whether a password may be sent with a request: over HTTPS, or
// directly to a local name, which includes tunnels and a container's published port.
func confidential(r *http.Request) bool {
	if encrypted(r) {
		return true
	}
	return Named(r) && !auth.Forwarded(r)
}

// encrypted reports whether the browser uses HTTPS, to this node or to a proxy in front of it.
func encrypted(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// isCrossOrigin reports whether a page of another site sent the request, according to the browser's headers.
func isCrossOrigin(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	fromOtherOrigin := site != "" && site != "same-origin" && site != "none"
	return fromOtherOrigin || http.NewCrossOriginProtection().Check(r) != nil
}
