package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/internal/server/routes"
)

// serveHTTP starts serving the --http address.
func (s *server) serveHTTP(ctx context.Context) error {
	_, port, _ := net.SplitHostPort(s.httpListener.Addr().String()) // a listener's address has a port
	served := routes.New(routes.Config{Node: s.node})
	routes.DescribeGateway(served.OpenAPI())
	cfg := webconsole.Config{Node: s.node, API: served, Log: s.log, Port: port}
	cfg.Open = s.flags.anonymous() // if NATS lets anonymous clients change audiences, the console need not be stricter
	cfg.RequireAuth = s.flags.requireAuth
	cfg.Loopback = isLocal(s.flags.http)
	cfg.OIDC = s.oidc
	cfg.Setup = s.flags.logFormat != "json" // only the text banner shows the code
	mux := http.NewServeMux()
	cfg.Gateway = s.gatewayURL()
	if cfg.Gateway == "" && cfg.Open && cfg.Loopback && !cfg.RequireAuth && cfg.OIDC == nil {
		cfg.Gateway, cfg.GatewayLocal = s.mountLocalGateway(mux), true
	}
	if cfg.OIDC != nil {
		if err := auth.RecordOIDC(ctx, s.node.Conn()); err != nil {
			return err
		}
	}
	s.console = webconsole.New(cfg)
	profiles := http.NotFoundHandler()
	if s.flags.pprof {
		profiles = listener.WithProfiles(profiles)
	}
	mux.Handle("/", s.console)
	mux.HandleFunc("/debug/pprof/", func(w http.ResponseWriter, r *http.Request) {
		if cfg.RequireAuth || !webconsole.Here(r) {
			api.WriteError(w, api.Errorf(http.StatusForbidden, api.CodeForbidden, "profiles are served only to direct local requests, and never with --require-auth"))
			return
		}
		profiles.ServeHTTP(w, r)
	})
	s.httpListener.Serve(mux)
	return nil
}

// mountLocalGateway accepts events from this machine below /gateway, so that the first run needs no flag, and
// returns that URL. The caller ensures that local clients may publish on NATS anyway.
func (s *server) mountLocalGateway(mux *http.ServeMux) string {
	at := &url.URL{Scheme: "http", Host: s.httpListener.Addr().String(), Path: "/gateway"}
	s.localGateway = &ingress.Mounted{Conn: s.node.Conn(), PublicURL: at, Logger: s.log}
	mux.HandleFunc(at.Path+"/", func(w http.ResponseWriter, r *http.Request) {
		if !webconsole.Here(r) {
			api.WriteError(w, api.Errorf(http.StatusForbidden, api.CodeForbidden, "this address accepts events only directly from this machine: start the node with --gateway ADDRESS"))
			return
		}
		s.localGateway.ServeHTTP(w, r)
	})
	return at.String()
}

// gatewayURL returns where a page reaches the node's gateway, or "" if it has none.
func (s *server) gatewayURL() string {
	switch flags := &s.flags.gateways; {
	case s.gatewayListener == nil:
		return ""
	case flags.publicURL.url != nil:
		return flags.publicURL.String()
	case flags.cert != "":
		return "https" + strings.TrimPrefix(s.gatewayListener.LocalURL(), "http")
	default:
		return s.gatewayListener.LocalURL()
	}
}

// listen binds the address that a flag names, without serving it yet, so that a port in use is found before
// anything else starts.
func listen(flag, address string) (*listener.Listener, error) {
	l, err := net.Listen("tcp", address)
	if errors.As(err, new(*net.AddrError)) {
		return nil, usagef("--%s %q: expected HOST:PORT, such as 127.0.0.1:8080", flag, address)
	}
	if err != nil {
		return nil, &remedyError{fmt.Errorf("--%s: %w", flag, err), fmt.Sprintf("the port may be in use; choose another address with --%s, or disable it with --%s ''", flag, flag)}
	}
	return &listener.Listener{Listener: l}, nil
}
