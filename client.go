package usher

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/propagation"

	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/rules/membership"
)

// Client is a connection to an Usher installation. Create one with [Connect] or [FromConn], share it, and
// release it with [Client.Close]. It is safe for concurrent use. The zero value is not usable.
type Client struct {
	nc         *nats.Conn
	js         jetstream.JetStream
	ownsConn   bool // Close also closes nc
	sender     *ingest.Sender
	monitor    *natslink.Monitor // nil unless ownsConn
	doubts     doubts
	propagator propagation.TextMapPropagator // nil disables tracing
	consistent bool                          // see WithConsistentLookups

	placeholders membership.Placeholders
}

// Option configures a [Client]. Pass options to [Connect] or [FromConn].
type Option func(*clientConfig)

type clientConfig struct {
	nats       []nats.Option
	propagator propagation.TextMapPropagator
	paced      bool
	consistent bool

	placeholders    membership.Placeholders
	placeholdersErr error
}

// WithToken authenticates with a NATS token. By default the client sends only the credentials in the URL, if
// any.
func WithToken(token string) Option {
	return WithNATS(nats.Token(token))
}

// WithUser authenticates with a NATS user name and password.
func WithUser(user, password string) Option {
	return WithNATS(nats.UserInfo(user, password))
}

// WithTLS requires TLS with the given configuration. Use it for a private certificate authority or a client
// certificate.
func WithTLS(c *tls.Config) Option {
	return WithNATS(nats.Secure(c))
}

// WithNATS passes options to the underlying NATS client, such as [nats.UserCredentials]. They are applied
// after the defaults of [Connect], and override them.
func WithNATS(options ...nats.Option) Option {
	return func(s *clientConfig) { s.nats = append(s.nats, options...) }
}

// WithPlaceholderIDs replaces the ids that the client treats as missing. The default list has "undefined",
// "null", "anonymous", blanks, the zero UUID and a few similar values. Pass the installation's list if it was
// changed; `usher placeholders` prints it. Without arguments, every id is sent unchanged. An invalid list
// makes [Connect] and [FromConn] fail.
func WithPlaceholderIDs(ids ...string) Option {
	return func(s *clientConfig) { s.placeholders, s.placeholdersErr = membership.NewPlaceholders(ids...) }
}

// WithPropagator enables trace propagation. Nodes understand the format of [propagation.TraceContext]. By
// default no trace headers are written or read.
//
// The methods that publish events and trait updates then send the trace of their context with the message. If
// tracing is enabled on the nodes (see `usher serve --help`) and the trace is sampled, they continue it, and
// [Transition.Context] restores it for the resulting transitions.
func WithPropagator(p propagation.TextMapPropagator) Option {
	return func(s *clientConfig) { s.propagator = p }
}

// WithPacing makes the asynchronous methods, such as [Client.UpdateTraitsRawAsync], send no faster than the nodes
// evaluate. Use it for a bulk load, because live events wait behind the messages that were stored before them.
// By default, and while no node is running, messages are sent as fast as the log stores them.
func WithPacing() Option {
	return func(s *clientConfig) { s.paced = true }
}

// Connect connects to the NATS servers at url, which may be a comma-separated list. It returns [ErrConnect]
// if no server accepts the connection. It does not check that Usher is installed there. The caller must call
// [Client.Close].
//
// If the connection is lost later, the client reconnects indefinitely, with 250 ms between attempts. It pings
// the server every 2 s, and tries the next one after 6 to 8 s without any data. It also leaves a server that
// is cut off from its cluster, if another one in url is not.
func Connect(url string, options ...Option) (*Client, error) {
	var s clientConfig
	s.nats = []nats.Option{
		nats.Name("usher"), nats.MaxReconnects(-1), nats.ReconnectWait(250 * time.Millisecond),
		// The default handler prints to standard error. Relevant errors are returned by the affected call
		// instead.
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	for _, o := range options {
		o(&s)
	}
	nc, err := nats.Connect(url, natslink.Options(s.nats...)...)
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrConnect, url, err)
	}
	c, err := FromConn(nc, options...)
	if err != nil {
		nc.Close()
		return nil, err
	}
	c.ownsConn = true
	c.monitor = natslink.StartMonitor(nc, nil, c.doubts.check)
	return c, nil
}

// FromConn returns a client that uses an existing NATS connection. The caller still owns the connection, and
// closes it after [Client.Close]. Connection options ([WithToken], [WithUser], [WithTLS] and [WithNATS]) are
// ignored. With the default [nats.PingInterval], a connection takes minutes to leave a silent server.
func FromConn(nc *nats.Conn, options ...Option) (*Client, error) {
	var s clientConfig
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
	c := &Client{nc: nc, js: js, propagator: s.propagator, placeholders: s.placeholders, consistent: s.consistent}
	c.sender = ingest.NewSender(nc, ingest.Config{Paced: s.paced, Failed: c.doubts.publishFailed})
	return c, nil
}

// Conn returns the client's NATS connection. Close the client, not the connection.
func (c *Client) Conn() *nats.Conn { return c.nc }

// Close releases the client, and closes its connection unless that was passed to [FromConn].
//
// Call [Client.Flush] first: Close abandons asynchronous messages that are not acknowledged yet. It only
// waits up to 2 s for queued messages to be sent once.
func (c *Client) Close() {
	c.sender.Close()
	if c.ownsConn {
		c.monitor.Stop()
		c.nc.Close()
	}
}

// trace returns the headers that carry the trace of ctx, or nil.
func (c *Client) trace(ctx context.Context) nats.Header {
	if c.propagator == nil {
		return nil
	}
	h := nats.Header{}
	c.propagator.Inject(ctx, headerCarrier(h))
	if len(h) == 0 {
		return nil
	}
	return h
}

// Context returns a copy of ctx that carries the transition's trace, so that the handler's spans join the
// trace of the causing event. It returns ctx unchanged if the client has no propagator ([WithPropagator]) or
// the transition is not traced.
func (t Transition) Context(ctx context.Context) context.Context {
	if t.propagator == nil || len(t.header) == 0 {
		return ctx
	}
	return t.propagator.Extract(ctx, headerCarrier(t.header))
}

// headerCarrier adapts NATS headers to a propagator. Unlike propagation.HeaderCarrier, it does not canonicalize
// their names, which NATS treats as case-sensitive.
type headerCarrier nats.Header

func (c headerCarrier) Get(key string) string { return nats.Header(c).Get(key) }

func (c headerCarrier) Set(key, value string) { nats.Header(c).Set(key, value) }

func (c headerCarrier) Keys() []string { return slices.Collect(maps.Keys(c)) }

// whileConnected returns a context that also ends when the connection breaks. The caller must call stop.
func (c *Client) whileConnected(ctx context.Context) (connected context.Context, stop func()) {
	broken := c.nc.StatusChanged(nats.RECONNECTING)
	connected, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-broken:
			cancel()
		case <-connected.Done():
		}
	})
	return connected, func() {
		cancel()
		watching.Wait()
		c.nc.RemoveStatusListener(broken)
	}
}
