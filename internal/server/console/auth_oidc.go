package console

import (
	"errors"
	"net/http"

	"github.com/usher-audiences/usher/internal/control/auth/sso"
)

// oidcSeconds is how long a user has to sign in at the identity provider.
const oidcSeconds = 600

// beginOIDC sends the browser to the identity provider.
func (con *Console) beginOIDC(w http.ResponseWriter, r *http.Request) {
	if !con.acceptsOIDC(w, r) {
		return
	}
	location, secret, err := con.OIDC.Begin(r.Context())
	if err != nil {
		con.failOIDC(w, "", err)
		return
	}
	http.SetCookie(w, oidcCookie(r, secret, oidcSeconds))
	http.Redirect(w, r, location, http.StatusSeeOther)
}

// finishOIDC handles the provider's callback, which may reach any node.
func (con *Console) finishOIDC(w http.ResponseWriter, r *http.Request) {
	if !con.acceptsOIDC(w, r) {
		return
	}
	pending, expired := "", oidcCookie(r, "", -1)
	if cookie, err := r.Cookie(expired.Name); err == nil {
		pending = cookie.Value
	}
	identity, err := con.OIDC.Finish(r.Context(), pending, r.URL.Query())
	if !errors.Is(err, sso.ErrState) { // a forged callback must not cancel the real one
		http.SetCookie(w, expired)
	}
	if err != nil {
		con.failOIDC(w, identity.Name, err)
		return
	}
	secret, err := con.sessions.SignInOIDC(r.Context(), identity)
	if err == nil {
		err = con.admit(w, r, secret)
	}
	if err != nil {
		con.failOIDC(w, identity.Name, err)
		return
	}
	con.Log.Info("signed in with OIDC", "user", identity.Name, "role", identity.Role)
	http.Redirect(w, r, con.OIDC.ConsoleURL(), http.StatusSeeOther)
}

func (con *Console) acceptsOIDC(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("Referrer-Policy", "no-referrer")
	switch {
	case con.OIDC == nil:
		http.Error(w, "Single sign-on is not configured on this node.", http.StatusNotFound)
	case !confidential(r):
		http.Error(w, httpsRequired, http.StatusForbidden)
	default:
		return true
	}
	return false
}

// failOIDC shows only fixed text: the details come from the request or the provider.
func (con *Console) failOIDC(w http.ResponseWriter, name string, err error) {
	con.Log.Warn("OIDC sign-in failed", "user", name, "err", err)
	status, reason := http.StatusServiceUnavailable, "the identity provider or Usher's storage is unavailable"
	for _, refusal := range []error{sso.ErrState, sso.ErrRefused, sso.ErrNoRole, sso.ErrTooManyGroups} {
		if errors.Is(err, refusal) {
			status, reason = http.StatusForbidden, refusal.Error()
		}
	}
	http.Error(w, "Sign-in failed: "+reason+".\nThe node's log has the details. Try again at "+con.OIDC.ConsoleURL(), status)
}

// oidcCookie holds a sign-in in progress. It is Lax because the callback is a navigation
// from the provider's site. With the __Host- prefix, a sibling domain cannot plant one.
func oidcCookie(r *http.Request, secret string, seconds int) *http.Cookie {
	cookie := &http.Cookie{Name: "usher-oidc", Value: secret, Path: "/", MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if encrypted(r) {
		cookie.Name, cookie.Secure = "__Host-"+cookie.Name, true
	}
	return cookie
}
