package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	webconsole "github.com/usher-audiences/usher/internal/console"
)

// Which part of the connections that the process may have an address takes. The rest are NATS
// clients'.
const (
	gatewayPart   = 1. / 2
	operatorsPart = 1. / 8
)

// listener is an address at which the program answers HTTP.
type listener struct {
	listener net.Listener
	most     int          // connections at a time; 0: as many as come
	server   *http.Server // nil until it answers
	serving  sync.WaitGroup
}

// listen takes the address that a flag names, and answers nobody yet: a used
// port is found before anything else is started.
func listen(flag, address string) (*listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &problem{fmt.Errorf("--%s: %w", flag, err), fmt.Sprintf("the port may be in use; choose another address with --%s, or disable it with --%s ''", flag, flag)}
	}
	return &listener{listener: l}, nil
}

// limit leaves the listener a part of the connections that the process may have beside a server
// with so many partitions. Whoever comes to a full one waits until another has gone, so that
// clients do not take the files that the node needs.
func (l *listener) limit(partitions int, part float64) {
	if l.most = int(part * float64(embedded.ConnectionsMax(partitions))); l.most > 0 {
		l.listener = netutil.LimitListener(l.listener, l.most)
	}
}

// serve begins to answer.
func (l *listener) serve(answers http.Handler) {
	l.server = &http.Server{Handler: answers, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second}
	l.serving.Go(func() {
		// After Shutdown it returns ErrServerClosed; an error of the listener
		// shows in the checks that no longer answer.
		_ = l.server.Serve(l.listener)
	})
}

func (l *listener) url() string { return "http://" + l.listener.Addr().String() }

// local is its address for who is on this machine.
func (l *listener) local() string {
	at, err := netip.ParseAddrPort(l.listener.Addr().String())
	if err != nil || !at.Addr().IsUnspecified() {
		return l.url()
	}
	return fmt.Sprintf("http://127.0.0.1:%d", at.Port())
}

func (l *listener) stop() error {
	if l.server == nil {
		return l.listener.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := l.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = l.server.Close()
	}
	l.serving.Wait()
	return err
}

// withProfiles adds what `go tool pprof` asks for. A profile of the processor
// takes 30 s by default, which no time-out of the listener cuts short: it
// bounds reading only.
func withProfiles(operators http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", operators)
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// deskOf is the console of a node at a listener. Open says that whoever reaches the
// NATS server may change audiences there, so that the console asks for no more.
func deskOf(n *node.Node, log *slog.Logger, at *listener, open bool) webconsole.Config {
	_, port, _ := net.SplitHostPort(at.listener.Addr().String()) // it has one
	return webconsole.Config{Node: n, Log: log, Port: port, Open: open}
}
