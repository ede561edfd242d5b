package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cmd/usher/web"
	"github.com/usher-audiences/usher/internal/feed"
	"github.com/usher-audiences/usher/internal/ingress"
	"github.com/usher-audiences/usher/internal/listener"
)

// shop is the page of the demo: its clicks come in by a gateway, as those of any
// site do, and it hears of its visitor by a feed.
type shop struct {
	feed   *feed.Feed
	server *gateway.Server
	url    string
}

// openShop opens it; its panel leads to the console.
func openShop(address string, n *node.Node, console string) (*shop, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &problem{err, "choose another address with --http"}
	}
	s := &shop{url: "http://" + l.Addr().String()}
	if s.feed, err = feed.New(feed.Config{Conn: n.Conn().NATS(), Because: true}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	answers, err := gateway.New(gateway.Config{Log: n.Conn(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, errors.Join(err, s.feed.Close(), l.Close())
	}
	ingress.MountFeed(answers, s.feed)
	mux := http.NewServeMux()
	mux.Handle("/", web.Pages("shop.html"))
	mux.Handle("/v1/", answers)
	mux.Handle("/ofrep/", answers)
	mux.Handle("/console", http.RedirectHandler(console, http.StatusFound)) // a browser adds whom it is about
	door := &listener.Listener{Listener: l}
	door.Limit(demoPartitions, listener.GatewayShare)
	s.server = gateway.Serve(door, mux, n.Conn().Connected, nil)
	return s, nil
}

// visited reports whether somebody has the page open.
func (s *shop) visited() bool { return s.feed.Streams() > 0 }

func (s *shop) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return s.server.Stop(ctx, 0, s.feed.Close)
}
