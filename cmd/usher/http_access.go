package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/usher-audiences/usher/internal/auth"
	webconsole "github.com/usher-audiences/usher/internal/console"
)

// withConsole routes a node's HTTP address and applies the access rules of
// docs/security.md. Private says that the address is a loopback one.
func withConsole(operators http.Handler, console *webconsole.Console, private bool) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", console)
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		mux.Handle(path, operators)
	}
	mux.HandleFunc("/debug/pprof/", func(w http.ResponseWriter, r *http.Request) {
		if console.RequireAuth || !webconsole.Here(r) {
			refuseRequest(w, http.StatusForbidden, "profiles are served only to direct local requests, and never with --require-auth")
			return
		}
		operators.ServeHTTP(w, r)
	})
	mux.Handle("/v1/", &apiGuard{api: operators, console: console, tokens: auth.NewVerifier(auth.NewTokens(console.Node.Conn())), private: private})
	return mux
}

// apiGuard authorizes the routes below /v1.
type apiGuard struct {
	api     http.Handler
	console *webconsole.Console
	tokens  *auth.Verifier
	private bool
}

func (g *apiGuard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	secret, hasToken := auth.Secret(r)
	switch {
	case hasToken:
		g.serveToken(w, r, secret)
	case isLookup(r) && (g.console.RequireAuth || auth.Forwarded(r)) && !g.console.SignedIn(r):
		refuseRequest(w, http.StatusUnauthorized,
			`a look-up token is required: create one with "usher tokens create NAME" and send it as "Authorization: Bearer TOKEN"`)
	case r.Method == http.MethodPost || !isLookup(r): // open to those who may use the console
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = "/console"+r.URL.Path, ""
		g.console.ServeHTTP(w, r)
	case g.private && !webconsole.Named(r) && !g.console.SignedIn(r): // prevents DNS rebinding
		refuseRequest(w, http.StatusForbidden, "use the host name 127.0.0.1 or localhost, or send a look-up token")
	default:
		g.api.ServeHTTP(w, r)
	}
}

func (g *apiGuard) serveToken(w http.ResponseWriter, r *http.Request, secret string) {
	token, err := g.tokens.Verify(r.Context(), secret)
	switch {
	case errors.Is(err, auth.ErrInvalid):
		refuseRequest(w, http.StatusUnauthorized, err.Error())
	case err != nil:
		w.Header().Set("Retry-After", "1")
		refuseRequest(w, http.StatusServiceUnavailable, err.Error())
	case !isLookup(r) || !token.Permits(auth.Lookup):
		refuseRequest(w, http.StatusForbidden, "the token's scope does not include this route")
	default:
		g.api.ServeHTTP(w, r)
	}
}

// isLookup reports whether a request is within the look-up scope.
func isLookup(r *http.Request) bool {
	switch path := r.URL.Path; r.Method {
	case http.MethodGet, http.MethodHead:
		return path == "/v1/audiences" || strings.HasPrefix(path, "/v1/audiences/") || strings.HasPrefix(path, "/v1/openapi")
	case http.MethodPost:
		return path == "/v1/members"
	default:
		return false
	}
}

// refuseRequest writes an RFC 9457 problem, like the API's other errors.
func refuseRequest(w http.ResponseWriter, status int, detail string) {
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="usher"`)
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"title": http.StatusText(status), "status": status, "detail": detail}) // the client has gone
}
