package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/rules"
)

// gatewayAccess is what the browser producer needs to send to a child.
type gatewayAccess struct{ Address, WriteKey string }

// siteKey returns a public write key with the options that usher keys create would give it in an installation.
func siteKey(ctx context.Context, conn *bus.Conn) (*bus.WriteKey, error) {
	at, err := conn.Definitions().Level(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the installation's level: %w", err)
	}
	key := control.KeyDefaults(at, true)
	key.Name = "site"
	return key, nil
}

// startGateway gives the node a gateway, as usher serve --gateway does, and a public write key.
func (c *child) startGateway(ctx context.Context) (gatewayAccess, error) {
	conn := c.node.Conn()
	options, err := siteKey(ctx, conn)
	if err != nil {
		return gatewayAccess{}, err
	}
	if c.NoKeyOptions {
		options = &bus.WriteKey{Name: options.Name, Public: true}
	}
	key, err := conn.WriteKeys().Create(ctx, options)
	if err != nil {
		return gatewayAccess{}, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return gatewayAccess{}, err
	}
	_, err = ingress.Start(l, conn, ingress.Config{Logger: c.log})
	return gatewayAccess{Address: l.Addr().String(), WriteKey: key}, err
}

// startHTTP puts Go's HTTP server in front of the baseline.
func (b *baseline) startHTTP() (gatewayAccess, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return gatewayAccess{}, err
	}
	server := &http.Server{Handler: b, ReadHeaderTimeout: stallMax}
	go func() { b.failed <- server.Serve(l) }()
	return gatewayAccess{Address: l.Addr().String(), WriteKey: "unchecked"}, nil
}

// ServeHTTP responds once the log has stored a request's body. It checks no key, and decodes nothing.
func (b *baseline) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := b.store(r); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, workload.BrowserAccepted) // the producer notices a failure
}

func (b *baseline) store(r *http.Request) error {
	if r.ContentLength < 0 || r.ContentLength > rules.EventMax {
		return errors.New("the body is not one event")
	}
	body := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, body); err != nil {
		return err
	}
	ack, err := b.js.Conn().Request(subject.Events(subject.Token(b.sender(body))), body, stallMax)
	if err == nil && bytes.Contains(ack.Data, []byte(`"error"`)) {
		return fmt.Errorf("the event was refused: %s", ack.Data)
	}
	return err
}
