package ingress

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// readiness serves /readyz, and passes other requests on. The endpoint is public, so it sends no request to
// NATS, and its errors name no server.
type readiness struct {
	conn     *bus.Conn
	monitor  *natslink.Monitor
	draining atomic.Bool
	next     http.Handler
}

func (r *readiness) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if request.URL.Path != "/readyz" {
		r.next.ServeHTTP(w, request)
		return
	}
	if err := r.check(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (r *readiness) check() error {
	if r.draining.Load() {
		return errors.New("draining")
	}
	if err := r.conn.Connected(); err != nil {
		return err
	}
	if r.monitor.CutOff() {
		return errors.New("the NATS server does not reach a majority of its cluster")
	}
	return nil
}
