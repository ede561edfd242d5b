package main

import (
	"context"
	"net/http"
	"strings"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/listener"
)

// serveHTTP starts serving the --http address.
func (s *server) serveHTTP(ctx context.Context) error {
	cfg := deskOf(s.node, s.log, s.operators, s.flags.anonymous())
	cfg.RequireAuth, cfg.Loopback, cfg.OIDC = s.flags.requireAuth, isLocal(s.flags.http), s.oidc
	cfg.Setup = s.flags.logFormat != "json" // only the text banner shows the code
	cfg.Gateway = s.gatewayURL()
	if cfg.OIDC != nil {
		if err := auth.RecordOIDC(ctx, s.node.Conn()); err != nil {
			return err
		}
	}
	s.desk = webconsole.New(cfg)
	profiles := http.NotFoundHandler()
	if s.flags.pprof {
		profiles = listener.WithProfiles(profiles)
	}
	mux := http.NewServeMux()
	mux.Handle("/", s.desk)
	mux.HandleFunc("/debug/pprof/", func(w http.ResponseWriter, r *http.Request) {
		if cfg.RequireAuth || !webconsole.Here(r) {
			api.WriteError(w, api.Errorf(http.StatusForbidden, api.CodeForbidden, "profiles are served only to direct local requests, and never with --require-auth"))
			return
		}
		profiles.ServeHTTP(w, r)
	})
	s.operators.Serve(mux)
	return nil
}

// gatewayURL returns where a page reaches the node's gateway, or "" if it has none.
func (s *server) gatewayURL() string {
	switch flags := &s.flags.gateways; {
	case s.door == nil:
		return ""
	case flags.publicURL.url != nil:
		return flags.publicURL.String()
	case flags.cert != "":
		return "https" + strings.TrimPrefix(s.door.LocalURL(), "http")
	default:
		return s.door.LocalURL()
	}
}
