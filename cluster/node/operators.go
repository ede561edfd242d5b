package node

import (
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/usher-audiences/usher/internal/api"
)

// Operators returns the handler for load balancers and Prometheus: GET /healthz, /readyz and /metrics, and
// the look-ups below /v1. It changes no definitions or users. It has no authentication and reveals
// memberships, so serve it only on a private address.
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
