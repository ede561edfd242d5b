package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
	"github.com/usher-audiences/usher/internal/server/routes"
)

// Config configures a [Console].
type Config struct {
	Node *node.Node
	Log  *slog.Logger
	// Port is the console's port. It is part of the cookie's name, because browsers send a host's cookies to
	// all its ports.
	Port string
	// Open lets local users, who may read without an account, also change audiences.
	Open bool
	// OpenAdmin makes those users administrators. It is for a temporary installation, and needs Open.
	OpenAdmin bool
	// RequireAuth treats no request as local: without an account the console is closed.
	RequireAuth bool
	// Loopback says that the address is a loopback one, so that a request without a
	// credential must use a loopback name.
	Loopback bool
	// LocalCSRF is the CSRF token of local users without an account. Consoles that are served at one address
	// must share it. Default: a random one.
	LocalCSRF string
	// Setup lets a local user create the first account with [Console.SetupCode]. It has no
	// effect without Open, or with RequireAuth.
	Setup bool
	// Gateway is the URL of the node's event gateway, for the snippet; empty if it has none.
	Gateway string
	// GatewayLocal says that only this machine can reach Gateway.
	GatewayLocal bool
	// OIDC enables single sign-on. Nil disables it.
	OIDC *sso.Client
	// API serves the routes below /v1. Default: those of Node.
	API *api.API
}

// Console is the console of one node. It is safe for concurrent use.
type Console struct {
	Config
	node      *node.Node
	tokens    *auth.Verifier
	sessions  *auth.Sessions
	policy    *auth.PolicyReader
	setupCode string
	settingUp sync.Mutex
	routes    []auth.Route
	mux       *http.ServeMux
	pages     http.Handler
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// New starts a console. The caller must close it.
func New(cfg Config) *Console {
	n, log := cfg.Node, cfg.Log
	if cfg.API == nil {
		cfg.API = routes.New(routes.Config{Node: n})
	}
	cfg.LocalCSRF = cmp.Or(cfg.LocalCSRF, rand.Text())
	con := &Console{
		Config: cfg, node: n, setupCode: rand.Text(),
		tokens: auth.NewVerifier(auth.NewTokens(n.Conn())), sessions: auth.NewSessions(n.Conn()), policy: auth.NewPolicyReader(n.Conn()),
	}
	var ctx context.Context
	ctx, con.cancel = context.WithCancel(context.Background())
	mon := newMonitor(n, log)
	con.running.Go(func() { mon.run(ctx) })
	con.running.Go(func() { mon.sampleTransitions(ctx) })
	con.mount(con.routeTable(ctx, mon))
	return con
}

// Close stops polling the installation, and ends the live streams.
func (con *Console) Close() {
	con.cancel()
	con.running.Wait()
}

// withStrictPolicy adds security headers. Trusted Types keep text from events from becoming markup.
func withStrictPolicy(pages http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Content-Security-Policy", "require-trusted-types-for 'script'; trusted-types svelte-trusted-html")
		w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
		pages.ServeHTTP(w, r)
	})
}

// errInvalid is returned for a malformed request.
var errInvalid = errors.New("invalid request")

// jsonHandler writes a function's result as JSON, and maps its error to a status.
func jsonHandler(answer func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		found, err := answer(r)
		switch {
		case errors.Is(err, actors.ErrAudience):
			writeError(w, http.StatusNotFound, err.Error())
		case errors.Is(err, errInvalid):
			writeError(w, http.StatusBadRequest, err.Error())
		case err != nil:
			writeError(w, http.StatusServiceUnavailable, unavailableText(err))
		default:
			writeJSON(w, http.StatusOK, found)
		}
	}
}

func writeError(w http.ResponseWriter, status int, why string) {
	writeJSON(w, status, map[string]string{"message": why})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the browser has gone
}

// unavailableText describes a failure that may pass. A timeout's own text lists the requests that it ended.
func unavailableText(err error) string {
	if strings.Contains(err.Error(), context.DeadlineExceeded.Error()) { // another node's error is only text
		return "Usher did not respond in time, because it is busy or NATS is unavailable"
	}
	return err.Error()
}
