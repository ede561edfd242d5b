package usher

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/propagation"

	"github.com/usher-audiences/usher/internal/wire/ingest"
	"github.com/usher-audiences/usher/rules/membership"
)

// storeTimeout bounds how long a publish is retried when its context has no
// deadline.
const storeTimeout = 30 * time.Second

// Client is a connection to an Usher installation. It is safe for concurrent
// use.
type Client struct {
	nc         *nats.Conn
	js         jetstream.JetStream
	owned      bool // the connection is closed with the client
	sender     *ingest.Sender
	propagator propagation.TextMapPropagator // nil: traces are not passed on

	placeholders membership.Placeholders
}

// Option changes how [Connect] connects, and what the client does.
type Option func(*settings)

type settings struct {
	nats       []nats.Option
	propagator propagation.TextMapPropagator

	placeholders    membership.Placeholders
	placeholdersErr error
}

// WithToken authenticates by a token.
func WithToken(token string) Option {
	return WithNATS(nats.Token(token))
}

// WithUser authenticates by user and password.
func WithUser(user, password string) Option {
	return WithNATS(nats.UserInfo(user, password))
}

// WithTLS encrypts the connection.
func WithTLS(c *tls.Config) Option {
	return WithNATS(nats.Secure(c))
}

// WithNATS passes on options of the NATS client for which there is no
// shorter word here.
func WithNATS(options ...nats.Option) Option {
	return func(s *settings) { s.nats = append(s.nats, options...) }
}

// Connect connects to the NATS servers at url, which may be a list separated
// by commas. It returns [ErrConnect] if none can be reached now; a connection
// that is lost later is restored for as long as it takes.
func Connect(url string, options ...Option) (*Client, error) {
	var s settings
	s.nats = []nats.Option{
		nats.Name("usher"), nats.MaxReconnects(-1), nats.ReconnectWait(250 * time.Millisecond),
		// Without one the library prints on standard error. What matters here
		// is returned by the call that it happens to.
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	for _, o := range options {
		o(&s)
	}
	nc, err := nats.Connect(url, s.nats...)
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrConnect, url, err)
	}
	c, err := FromConn(nc, options...)
	if err != nil {
		nc.Close()
		return nil, err
	}
	c.owned = true
	return c, nil
}

// FromConn returns a client on a connection of the caller's, which stays the
// caller's to close. Options that say how to connect come too late and change
// nothing.
func FromConn(nc *nats.Conn, options ...Option) (*Client, error) {
	var s settings
	for _, o := range options {
		o(&s)
	}
	if s.placeholdersErr != nil {
		return nil, s.placeholdersErr
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, fmt.Errorf("jetstream on %s: %w", nc.ConnectedUrl(), err)
	}
	c := &Client{nc: nc, js: js, propagator: s.propagator, placeholders: s.placeholders}
	c.sender = ingest.NewSender(nc, ingest.Config{})
	return c, nil
}

// Conn returns the client's NATS connection. Close the client, not the connection.
func (c *Client) Conn() *nats.Conn { return c.nc }

// Close gives up what PublishAsync has not stored yet (call [Client.Flush]
// first) and closes the connection, unless it was given by FromConn. It waits
// up to 2 seconds for events that have not been sent at all.
func (c *Client) Close() {
	c.sender.Close()
	if c.owned {
		c.nc.Close()
	}
}
