// Package listener serves HTTP on an address, within a share of the process's file descriptors.
package listener

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/usher-audiences/usher/bus/embedded"
)

// Shares of the process's connections, for [Listener.Limit]. NATS clients get the rest.
const (
	GatewayShare = 1. / 2
	ConsoleShare = 1. / 8
)

// Listener is a bound address. Binding comes before serving, so that a port in use is
// detected before anything else starts.
type Listener struct {
	net.Listener
	Max int // concurrent connections, as Limit set them; 0 is unlimited

	server  *http.Server // nil until Serve
	serving sync.WaitGroup
}

// Limit caps concurrent connections at a share of those that the process can open beside an
// embedded server with that many partitions. Further clients wait, so they cannot exhaust
// the node's file descriptors. Call it before serving.
func (l *Listener) Limit(partitions int, share float64) {
	l.Max = int(share * float64(embedded.ConnectionsMax(partitions)))
	if l.Max > 0 {
		l.Listener = netutil.LimitListener(l.Listener, l.Max)
	}
}

// Serve serves HTTP in the background until [Listener.Stop].
func (l *Listener) Serve(answers http.Handler) {
	l.server = &http.Server{Handler: answers, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second}
	l.serving.Go(func() {
		// After Shutdown it returns ErrServerClosed. A failed listener shows as failing health checks.
		_ = l.server.Serve(l.Listener)
	})
}

// URL returns the base URL of the bound address.
func (l *Listener) URL() string { return "http://" + l.Addr().String() }

// LocalURL is [Listener.URL] with a wildcard address replaced by loopback.
func (l *Listener) LocalURL() string {
	at, err := netip.ParseAddrPort(l.Addr().String())
	if err != nil || !at.Addr().IsUnspecified() {
		return l.URL()
	}
	return fmt.Sprintf("http://127.0.0.1:%d", at.Port())
}

// Stop closes the listener, and gives running requests one second to finish.
func (l *Listener) Stop() error { return l.StopWithin(time.Second) }

// StopWithin is [Listener.Stop] with another time for the running requests.
func (l *Listener) StopWithin(grace time.Duration) error {
	if l.server == nil {
		return l.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	err := l.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = l.server.Close()
	}
	l.serving.Wait()
	return err
}

// WithProfiles adds the routes of `go tool pprof`. The timeouts of a [Listener] apply only
// to reading, so they do not cut a CPU profile short.
func WithProfiles(operators http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", operators)
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
