package node

import (
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/usher-audiences/usher/internal/api"
)

// Operators answers what a load balancer and Prometheus ask, GET /healthz,
// /readyz and /metrics, and look-ups below /v1. Nothing that it serves changes
// definitions or users. It asks nobody who he is, and tells who is in which audience: it is
// for an address that only the installation's own machines reach.
func (n *Node) Operators() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", check(n.Alive))
	mux.HandleFunc("GET /readyz", check(n.Ready))
	mux.Handle("GET /metrics", promhttp.HandlerFor(n.metrics, promhttp.HandlerOpts{}))
	routes := api.New()
	n.AddRoutes(routes)
	mux.Handle("/v1/", routes)
	return mux
}

func check(ask func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := ask(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintln(w, err)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}
