package console

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
)

const (
	cookiePrefix = "usher_"
	// cookiesMax bounds the session cookies of a request that are checked.
	cookiesMax = 8
)

// localOnly is the response to a request that is not local while no account exists.
const localOnly = `No account exists, so the console is available only on the node's own machine,
at 127.0.0.1 or localhost, and not through a proxy.

From another machine, open an SSH tunnel and browse to http://127.0.0.1:8081:

  ssh -L 8081:127.0.0.1:8081 HOST

Or create an account and run the node with --require-auth behind an HTTPS proxy:

  usher accounts create NAME --editor
`

// accountRequired is the response while a credential is required and no account exists.
const accountRequired = `The console requires a sign-in, and no account exists. Create one:

  usher accounts create NAME --editor

A sign-in is required with --require-auth, and after the first account or token.
`

// httpsRequired is the response to a remote request that would expose the password.
const httpsRequired = `Signing in to the console requires HTTPS. Use a proxy that sets
"X-Forwarded-Proto: https", or an SSH tunnel:

  ssh -L 8081:127.0.0.1:8081 HOST
`

// closedTo says why a browser can neither use the console nor sign in, or returns "".
func (con *Console) closedTo(r *http.Request, policy auth.Policy) string {
	switch signIn := con.offersSignIn(policy); {
	case signIn && !confidential(r):
		return httpsRequired
	case signIn:
		return ""
	case con.RequireAuth || policy.Closed:
		return accountRequired
	case !Here(r):
		return localOnly
	default:
		return ""
	}
}

// signInRoute serves browsers that may not have a session yet.
func (con *Console) signInRoute(handle func(http.ResponseWriter, *http.Request, auth.Policy) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		policy, err := con.policy.Read(r.Context())
		switch {
		case err != nil:
		case isCrossOrigin(r):
			err = errCrossOrigin()
		default:
			err = handle(w, r, policy)
		}
		if err != nil {
			deny(w, r, err)
		}
	}
}

// user describes the signed-in user to the page.
type user struct {
	Accounts bool       `json:"accounts"` // password sign-in is available
	OIDC     bool       `json:"oidc"`     // single sign-on is available
	In       bool       `json:"in"`
	Name     string     `json:"name,omitempty"`
	Scope    auth.Scope `json:"scope,omitempty"`
	Editor   bool       `json:"editor"`
	Editors  []string   `json:"editors,omitempty"` // the accounts that a reader can ask for a change
	Token    string     `json:"token,omitempty"`   // for csrfHeader
}

func (con *Console) currentUser(w http.ResponseWriter, r *http.Request, policy auth.Policy) error {
	u := user{Accounts: len(policy.Accounts) > 0, OIDC: con.OIDC != nil}
	c, err := con.authorize(r, auth.Read)
	var refusal *api.Error
	switch {
	case err == nil:
		u.In = true
		u.Name = c.Name
		u.Scope = c.Scope
		u.Editor = c.Scope.Includes(auth.Edit)
		u.Token = c.csrf
	case !errors.As(err, &refusal) || refusal.Status != http.StatusUnauthorized:
		return err
	}
	for _, account := range policy.Accounts {
		if u.In && !u.Editor && account.Role.Scope().Includes(auth.Edit) {
			u.Editors = append(u.Editors, account.Name)
		}
	}
	writeJSON(w, http.StatusOK, u)
	return nil
}

func (con *Console) signIn(w http.ResponseWriter, r *http.Request, policy auth.Policy) error {
	if !confidential(r) {
		return forbidden(httpsRequired)
	}
	var given struct{ Name, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&given); err != nil {
		return api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "the body must be a JSON object with a name and a password")
	}
	secret, err := con.sessions.SignIn(r.Context(), given.Name, given.Password)
	switch {
	case errors.Is(err, auth.ErrAttempts):
		w.Header().Set("Retry-After", "1")
		return api.Errorf(http.StatusTooManyRequests, api.CodeForbidden, "%v", err)
	case errors.Is(err, auth.ErrPassword) && len(policy.Accounts) == 0:
		return unauthenticated("no account exists: create one with `usher accounts create NAME`")
	case errors.Is(err, auth.ErrPassword):
		return unauthenticated(err.Error())
	case err != nil:
		return err
	}
	if err := con.admit(w, r, secret); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// admit records a new session in the audit log, and only then gives it to the browser.
func (con *Console) admit(w http.ResponseWriter, r *http.Request, secret string) error {
	session, err := con.sessions.Verify(r.Context(), secret)
	if err == nil {
		err = con.node.Control().RecordSignIn(r.Context(), &session)
	}
	if err != nil {
		return err
	}
	return con.replaceSession(w, r, secret)
}

func (con *Console) signOut(w http.ResponseWriter, r *http.Request) {
	if err := con.replaceSession(w, r, ""); err != nil {
		deny(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// replaceSession ends the browser's sessions, and gives it a new one unless secret is empty.
func (con *Console) replaceSession(w http.ResponseWriter, r *http.Request, secret string) error {
	for _, old := range con.sessionSecrets(r) {
		_, err := con.sessions.Verify(r.Context(), old)
		if err == nil {
			err = con.sessions.SignOut(r.Context(), old)
		}
		if err != nil && !errors.Is(err, auth.ErrInvalid) {
			return err
		}
	}
	cookie := &http.Cookie{
		Name: cookiePrefix + con.Port, Value: secret, Path: "/", MaxAge: int(auth.SessionLifetime / time.Second),
		HttpOnly: true, Secure: encrypted(r), SameSite: http.SameSiteStrictMode,
	}
	if secret == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
	return nil
}

// sessionSecrets returns a request's session cookies. Their names include a port, so that
// installations on one host do not overwrite each other's. Any port is accepted, because
// another node of this installation may have set the cookie.
func (con *Console) sessionSecrets(r *http.Request) []string {
	var secrets []string
	for _, cookie := range r.Cookies() {
		switch {
		case !strings.HasPrefix(cookie.Name, cookiePrefix) || !auth.IsSession(cookie.Value):
		case cookie.Name == cookiePrefix+con.Port:
			secrets = append([]string{cookie.Value}, secrets...)
		default:
			secrets = append(secrets, cookie.Value)
		}
	}
	return secrets[:min(len(secrets), cookiesMax)]
}
