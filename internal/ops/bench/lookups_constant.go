package bench

import (
	"context"
	"io"
	"net"
	"net/http"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// constantSubject has the permissions of a look-up.
	constantSubject = subject.LookupPrefix + "bench-constant"
	// constantResponse has 170 bytes, like a small profile.
	constantResponse = `{"key":"constant-000000000000000000000000000000000","attributes":{},"position":"1798761600000-1-0",` +
		`"at":"2027-01-01T00:00:00Z","expiresAt":null,"memberships":["example"]}`
)

// startConstant runs the baseline of look-ups. It reaches NATS as a node does, and responds to every request with a
// constant, there and over HTTP.
func (c *child) startConstant(ctx context.Context) (func() status, error) {
	access, url := c.external(), c.URL
	if url == "" {
		server, err := embedded.Start(c.embedded())
		if err != nil {
			return nil, err
		}
		access, url = bus.Config{InProcess: server.InProcess(), Logger: c.log}, server.ClientURL()
	}
	conn, err := bus.Connect(ctx, access)
	if err != nil {
		return nil, err
	}
	response := []byte(constantResponse)
	_, err = conn.NATS().QueueSubscribe(constantSubject, subject.Queue, func(m *nats.Msg) {
		_ = m.Respond(response) // the client notices a failure
	})
	if err != nil {
		return nil, err
	}
	if err := conn.NATS().FlushTimeout(stallMax); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: http.HandlerFunc(serveConstant), ReadHeaderTimeout: stallMax}
	go func() { c.failed <- server.Serve(l) }()
	c.gateway.Address = l.Addr().String()
	return func() status { return status{URL: url} }, nil
}

func serveConstant(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the client notices a failure
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, constantResponse)
}
