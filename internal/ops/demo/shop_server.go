package demo

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/internal/server/web"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// shopServer serves the shop page, with the gateway and the browser stream that any site uses.
type shopServer struct {
	listener *listener.Listener
	feed     *feed.Feed
	server   *gateway.Server // nil until it serves
}

func (s *shopServer) serve(d *Demo, mail *inbox) error {
	conn := d.conn
	events, err := gateway.New(gateway.Config{Log: conn, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	if s.feed, err = feed.New(feed.Config{Conn: conn.NATS(), Because: true}); err != nil {
		return err
	}
	ingress.MountFeed(events, s.feed)
	mux := http.NewServeMux()
	mux.Handle("/", web.Pages("shop.html"))
	mux.Handle("/v1/", events)
	mux.Handle("/ofrep/", events)
	mux.HandleFunc("GET /inbox/{key}", mail.list)
	mux.Handle("POST /inbox/{key}/subscribe", respondWith(func(r *http.Request) (any, error) {
		return struct{}{}, d.client.Publish(r.Context(), subscription(r.PathValue("key")))
	}))
	backOffice := &stockRoom{exports: d.cluster.spec.Exports, syncs: syncs.NewService(conn, syncs.Config{}), soldOut: make(map[string]bool)}
	backOffice.mount(mux)
	clusterRoutes{cluster: d.cluster, nats: conn.NATS()}.mount(mux)
	mux.Handle("/console", http.RedirectHandler(d.ConsoleURL, http.StatusFound)) // the browser keeps the fragment
	s.listener.Limit(partitions, listener.GatewayShare)
	s.server = gateway.Serve(s.listener, d.usage.track(mux), conn.Connected, nil)
	return nil
}

func (s *shopServer) close() error {
	if s.server == nil {
		return s.listener.Stop()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return s.server.Stop(ctx, 0, s.feed.Close)
}
