// Package ingress assembles the public HTTP endpoint: the event gateway with its write
// keys and metrics, and the browser feed.
package ingress

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/server/feed"
)

// Config configures a [Server].
type Config struct {
	TLS       *tls.Config   // nil serves plain HTTP
	AnyKey    bool          // accept any write key, or none
	Addresses bool          // keep visitors' IP addresses in events
	PublicURL *url.URL      // nil derives it from each request
	Notice    time.Duration // how long a stopping server keeps serving while /healthz fails
	Logger    *slog.Logger
}

// Server is a running gateway with its feed.
type Server struct {
	URL     string
	Metrics *Metrics

	server       *gateway.Server
	feed         *feed.Feed
	keys         *gateway.StoredKeys // nil with AnyKey
	placeholders *bus.PlaceholderFollower
	notice       time.Duration
}

// Start serves on a listener. It closes the listener if it fails.
func Start(l net.Listener, conn *bus.Conn, cfg Config) (*Server, error) {
	s := &Server{URL: "http://" + l.Addr().String(), notice: cfg.Notice, Metrics: newMetrics()}
	if cfg.TLS != nil {
		s.URL = "https://" + l.Addr().String()
	}
	events := gateway.Config{Log: conn, Addresses: cfg.Addresses, Logger: cfg.Logger, PublicURL: cfg.PublicURL, Observer: s.Metrics}
	var err error
	if !cfg.AnyKey {
		if s.keys, err = gateway.NewStoredKeys(conn); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		events.Keys = s.keys
	}
	if s.placeholders, err = conn.FollowPlaceholders(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	events.Placeholders = s.placeholders
	handler, err := gateway.New(events)
	if err == nil {
		s.feed, err = feed.New(feed.Config{Conn: conn.NATS()})
	}
	if err != nil {
		s.placeholders.Close()
		return nil, errors.Join(err, l.Close())
	}
	MountFeed(handler, s.feed)
	s.server = gateway.Serve(l, handler, conn.Connected, cfg.TLS)
	return s, nil
}

// Stop waits out the notice period, then gives running requests up to drain to finish.
func (s *Server) Stop(drain time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.notice+drain)
	defer cancel()
	defer s.placeholders.Close()
	if s.keys != nil {
		defer s.keys.Close()
	}
	return s.server.Stop(ctx, s.notice, s.feed.Close)
}

// MountFeed adds the routes of the browser feed and of OFREP to a gateway.
func MountFeed(g *gateway.Gateway, f *feed.Feed) {
	site := func(r *http.Request, key *gateway.Key) feed.Site {
		return feed.Site{Secret: key.Secret, Valid: g.Admits(r)}
	}
	g.Handle("GET /v1/me/stream", func(w http.ResponseWriter, r *http.Request, key gateway.Key) { f.ServeStream(w, r, site(r, &key)) })
	g.Handle("POST /v1/me/token", func(w http.ResponseWriter, r *http.Request, key gateway.Key) { f.ServeToken(w, r, site(r, &key)) })
	g.Handle("GET /v1/usher.js", func(w http.ResponseWriter, r *http.Request, _ gateway.Key) { f.ServeScript(w, r) })
	for _, route := range []string{ofrep.BulkRoute, ofrep.SingleRoute} {
		g.Handle(route, func(w http.ResponseWriter, r *http.Request, key gateway.Key) {
			if !key.Public { // its holder expects every flag, and would silently get the public ones
				gateway.Refuse(w, http.StatusForbidden, "invalid_write_key", "a gateway serves flags only to a public write key: send a lookup token to a node's HTTP address")
				return
			}
			f.ServeFlags(w, r, site(r, &key))
		})
	}
}
