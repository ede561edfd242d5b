package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// headerMax is the timeout for reading a request's headers.
	headerMax = 5 * time.Second
	// writeMax is the timeout for reading a request and writing its response.
	writeMax = requestTimeout + 5*time.Second
	// idleMax exceeds the SDKs' interval between batches, because an SDK that finds its connection closed has
	// to retry.
	idleMax = 2 * time.Minute
)

var errDraining = errors.New("draining")

// Server serves a gateway at one address.
type Server struct {
	server   http.Server
	healthy  func() error
	serving  sync.WaitGroup
	draining atomic.Bool
}

// Serve starts serving on a listener, which it takes over. Health checks at /healthz fail while healthy
// returns an error. That endpoint is public, so healthy must be cheap and its error is visible to anyone.
// With a TLS configuration the server speaks HTTPS, including HTTP/2.
func Serve(l net.Listener, handler http.Handler, healthy func() error, secure *tls.Config) *Server {
	s := &Server{healthy: healthy}
	s.server = http.Server{
		Handler:           s.withHealth(handler),
		TLSConfig:         secure,
		ReadHeaderTimeout: headerMax, WriteTimeout: writeMax, IdleTimeout: idleMax,
		MaxHeaderBytes: 64 << 10,
		ErrorLog:       slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), // it would log visitors' addresses
	}
	s.serving.Go(func() {
		// Serving returns ErrServerClosed after Shutdown. A listener's failure shows as unanswered health
		// checks.
		if secure != nil {
			_ = s.server.ServeTLS(l, "", "")
			return
		}
		_ = s.server.Serve(l)
	})
	return s
}

// withHealth serves /healthz, and adds "Connection: close" to every response while the server drains.
func (s *Server) withHealth(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		draining := s.draining.Load()
		if draining {
			w.Header().Set("Connection", "close")
		}
		if r.URL.Path != "/healthz" {
			handler.ServeHTTP(w, r)
			return
		}
		err := s.healthy()
		if draining {
			err = errDraining
		}
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, err.Error()+"\n")
			return
		}
		_, _ = io.WriteString(w, "ok\n")
	})
}

// Stop shuts the server down without refusing a request. During the notice period it keeps serving but closes
// each connection, so that clients and load balancers move to another gateway. It then calls end, which must
// stop handlers that never finish by themselves, and waits for the requests in flight until ctx ends.
func (s *Server) Stop(ctx context.Context, notice time.Duration, end func() error) error {
	s.draining.Store(true)
	_ = retry.Sleep(ctx, notice) // the shutdown follows either way
	ended := end()
	err := s.server.Shutdown(ctx)
	if err != nil && ctx.Err() != nil {
		err = s.server.Close()
	}
	s.serving.Wait()
	return errors.Join(ended, err)
}
