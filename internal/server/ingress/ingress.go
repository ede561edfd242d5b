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
	"sync"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/server/feed"
)

// Config configures a [Server].
type Config struct {
	TLS           *tls.Config   // nil serves plain HTTP
	AnyKey        bool          // accept any write key, or none
	Addresses     bool          // keep visitors' IP addresses in events
	CountryHeader string        // see [gateway.Config]
	PublicURL     *url.URL      // nil derives it from each request
	Notice        time.Duration // how long a stopping server keeps serving while its health checks fail
	Logger        *slog.Logger
}

// Server is a running gateway with its feed.
type Server struct {
	URL     string
	Metrics *Metrics

	handler      *gateway.Gateway
	server       *gateway.Server
	feed         *feed.Feed
	keys         *gateway.StoredKeys // nil with AnyKey
	placeholders *bus.PlaceholderFollower
	notice       time.Duration
	readiness    *readiness
}

// Start serves on a listener. It closes the listener if it fails.
func Start(l net.Listener, conn *bus.Conn, cfg Config) (*Server, error) {
	s, err := assemble(conn, cfg)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	s.URL = "http://" + l.Addr().String()
	if cfg.TLS != nil {
		s.URL = "https://" + l.Addr().String()
	}
	monitor := natslink.StartMonitor(conn.NATS(), cfg.Logger, natslink.Always(natslink.ReachLeader))
	s.readiness = &readiness{conn: conn, monitor: monitor, next: s.handler}
	s.server = gateway.Serve(l, s.readiness, conn.Connected, cfg.TLS)
	return s, nil
}

// assemble returns a server that has its handler, but no listener.
func assemble(conn *bus.Conn, cfg Config) (*Server, error) {
	s := &Server{notice: cfg.Notice, Metrics: newMetrics()}
	events := gateway.Config{
		Log: conn, Addresses: cfg.Addresses, CountryHeader: cfg.CountryHeader,
		Logger: cfg.Logger, PublicURL: cfg.PublicURL, Observer: s.Metrics,
	}
	var err error
	if !cfg.AnyKey {
		if s.keys, err = gateway.NewStoredKeys(conn); err != nil {
			return nil, err
		}
		events.Keys = s.keys
	}
	if s.placeholders, err = conn.FollowPlaceholders(); err != nil {
		s.unfollow()
		return nil, err
	}
	events.Placeholders = s.placeholders
	if s.handler, err = gateway.New(events); err == nil {
		s.feed, err = feed.New(feed.Config{Conn: conn.NATS()})
	}
	if err != nil {
		s.unfollow()
		return nil, err
	}
	MountFeed(s.handler, s.feed)
	return s, nil
}

// Stop waits out the notice period, then gives running requests up to drain to finish.
func (s *Server) Stop(drain time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.notice+drain)
	defer cancel()
	defer s.unfollow()
	defer s.readiness.monitor.Stop()
	s.readiness.draining.Store(true)
	return s.server.Stop(ctx, s.notice, s.feed.Close)
}

// unfollow stops following the write keys and the placeholder ids.
func (s *Server) unfollow() {
	if s.placeholders != nil {
		s.placeholders.Close()
	}
	if s.keys != nil {
		s.keys.Close()
	}
}

// Mounted is a gateway on another server's listener. It starts at its first request, so an unused one costs
// nothing. It always requires a write key.
type Mounted struct {
	Conn      *bus.Conn
	PublicURL *url.URL // includes the path at which it is mounted
	Logger    *slog.Logger

	mu     sync.Mutex
	server *Server // nil until the first request
	closed bool
}

// ServeHTTP serves the gateway's routes below the path of PublicURL.
func (m *Mounted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s, err := m.started()
	if err != nil {
		gateway.Refuse(w, http.StatusServiceUnavailable, "unavailable", err.Error())
		return
	}
	http.StripPrefix(m.PublicURL.Path, s.handler).ServeHTTP(w, r)
}

func (m *Mounted) started() (_ *Server, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.closed:
		return nil, errors.New("the node is stopping")
	case m.server == nil:
		m.server, err = assemble(m.Conn, Config{PublicURL: m.PublicURL, Logger: m.Logger})
	}
	return m.server, err
}

// Close ends the browsers' streams, and refuses further requests.
func (m *Mounted) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.server
	m.server = nil
	m.closed = true
	if s == nil {
		return nil
	}
	defer s.unfollow()
	return s.feed.Close()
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
