package bus

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config configures the connection to NATS. The zero value connects to a local server without authentication.
type Config struct {
	URL         string                     // default nats.DefaultURL; several are separated by commas
	InProcess   nats.InProcessConnProvider // replaces URL if not nil
	Name        string                     // shown by the server; default "usher"
	Credentials string                     // path of a credentials file
	User        string
	Password    string
	Token       string
	TLS         *tls.Config // nil: the URL's scheme decides
	Logger      *slog.Logger
	// RequestTimeout is the longest wait for a response, after which a write is in doubt. It restarts while
	// the server answers earlier requests. Default 5 s.
	RequestTimeout time.Duration
	// ConnectPatience is how long Connect retries while no server is reachable or the cluster has no leader.
	// Default 0: no retries.
	ConnectPatience time.Duration
	// Patience is how long blocking operations, such as installing and changing definitions, retry transient
	// failures. A [Bus] retries indefinitely. Default 30 s.
	Patience time.Duration
	// Acknowledged is called for each transition of a [Bus] once the server has acknowledged it. The argument
	// stored is the ingestion time of the message that caused it, in Unix nanoseconds, or 0 if a deadline
	// caused it or it is republished. It runs on the connection's goroutine and must not block.
	Acknowledged func(t *membership.Transition, stored int64)
	Tracer       Tracer // nil: nothing is traced
}

func (c *Config) validate() error {
	c.URL = cmp.Or(c.URL, nats.DefaultURL)
	c.Name = cmp.Or(c.Name, "usher")
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.RequestTimeout = cmp.Or(c.RequestTimeout, 5*time.Second)
	c.Patience = cmp.Or(c.Patience, 30*time.Second)
	if c.RequestTimeout < 0 || c.Patience < 0 || c.ConnectPatience < 0 {
		return fmt.Errorf("request timeout %v, retry timeouts %v and %v: must not be negative", c.RequestTimeout, c.Patience, c.ConnectPatience)
	}
	return nil
}

// NodeName is the connection name that distinguishes nodes from other clients.
const NodeName = "usher node"

// Conn is a connection to NATS that reconnects indefinitely. When it breaks, the writes in flight are
// reported as in doubt at once.
type Conn struct {
	cfg Config
	log *slog.Logger
	nc  *nats.Conn
	js  jetstream.JetStream
	// client sends what js cannot: requests that do not block, and that fail as soon as the connection breaks.
	client *jsclient.Client
	// clustered is set once the server has been seen in a cluster, where a stream's replicas may lag.
	clustered atomic.Bool
	offset    atomic.Int64 // the servers' clock minus this machine's, in nanoseconds

	ingest *ingest.Sender
	// ownCopy is the newest local copy of its buses. A node purges on another bus than the one that keeps it.
	ownCopy atomic.Pointer[localCopy]

	// definitions holds those of the revision read last, by digest. They are immutable, so loading
	// the next revision reads only the new ones.
	definitions atomic.Value

	compiledEdit compiledEdit
	tables       tableCache

	searches atomic.Int64 // the logs that any of its buses is searching for erased keys
}

// Connect connects to NATS. Its errors include a remedy, except [nats.ErrAuthorization]: only the caller
// knows where the credentials came from.
func Connect(ctx context.Context, cfg Config) (*Conn, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c := &Conn{cfg: cfg, log: cfg.Logger}
	err := c.retry(ctx, cfg.ConnectPatience, "connect to NATS", func() (err error) {
		c.nc, err = nats.Connect(cfg.URL, natslink.Options(c.options()...)...)
		return err
	})
	if err != nil {
		return nil, connectError(&cfg, err)
	}
	nc := c.nc
	c.ingest = ingest.NewSender(nc, ingest.Config{Timeout: jsclient.NewAdaptiveTimeout(cfg.RequestTimeout), Plain: cfg.Name == NodeName})
	if c.js, err = jetstream.New(nc, jetstream.WithDefaultTimeout(cfg.RequestTimeout)); err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", cfg.URL, err)
	}
	if c.client, err = jsclient.New(nc, cfg.RequestTimeout); err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", cfg.URL, err)
	}
	// These handlers need the client, so they are not among the options: a connection can be lost at once.
	nc.SetDisconnectErrHandler(c.disconnected)
	nc.SetReconnectHandler(func(*nats.Conn) { c.reconnected() })
	c.noteCluster()
	err = c.retry(ctx, cfg.ConnectPatience, "get JetStream account info", func() error {
		_, err := c.js.AccountInfo(ctx)
		if err != nil && Passes(err) && natslink.Move(ctx, nc, c.log, natslink.ReachLeader) {
			_, err = c.js.AccountInfo(ctx)
		}
		return err
	})
	if err != nil {
		// The server does not answer a denied request; it reports the violation separately.
		if refused := nc.LastError(); errors.Is(refused, nats.ErrPermissionViolation) {
			err = refused
		}
		c.Close()
		return nil, jetStreamError(&cfg, err)
	}
	return c, nil
}

// NATS returns the underlying connection, for requests and subscriptions.
func (c *Conn) NATS() *nats.Conn { return c.nc }

// Connected returns an error while the connection is down. It sends no request: pings detect a silent server
// within seconds.
func (c *Conn) Connected() error {
	if !c.nc.IsConnected() {
		return errors.New("no connection to NATS")
	}
	return nil
}

// drainMax bounds how long Close waits for an unresponsive server.
const drainMax = 2 * time.Second

// Close drains the subscriptions and closes the connection. No other node would answer a request that is
// already queued in a subscription here. Outgoing requests in flight are abandoned.
func (c *Conn) Close() {
	closed := c.nc.StatusChanged(nats.CLOSED)
	if c.nc.Drain() == nil {
		select {
		case <-closed:
		case <-time.After(drainMax):
		}
	}
	c.nc.Close()
	c.client.Close()
	c.ingest.Close()
}

func (c *Conn) options() []nats.Option {
	cfg := &c.cfg
	opts := []nats.Option{
		nats.Name(cfg.Name),
		nats.CustomInboxPrefix(subject.InboxPrefix),
		nats.MaxReconnects(-1),
		nats.CustomReconnectDelay(reconnectDelay),
		// Fail publishes at once while disconnected. A buffer would send them long after their responses have
		// timed out.
		nats.ReconnectBufSize(-1),
		// A password rotation may reach the servers before this client, or the reverse.
		nats.IgnoreAuthErrorAbort(),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if !natsconf.IsProbe(err) && !ingest.IsProbe(err) {
				c.log.Error("NATS error", "err", err)
			}
		}),
	}
	if cfg.Name == NodeName {
		opts = append(opts, natslink.PreferLocal)
	}
	if cfg.InProcess != nil {
		opts = append(opts, nats.InProcessServer(cfg.InProcess))
	}
	if cfg.Credentials != "" {
		opts = append(opts, nats.UserCredentials(cfg.Credentials))
	}
	if cfg.User != "" {
		opts = append(opts, nats.UserInfo(cfg.User, cfg.Password))
	}
	if cfg.Token != "" {
		opts = append(opts, nats.Token(cfg.Token))
	}
	if cfg.TLS != nil {
		opts = append(opts, nats.Secure(cfg.TLS))
	}
	return opts
}

// reconnectDelay returns the pause before a round of attempts on all servers. The first round has none: the
// server may still be up, and a cluster quickly evicts a disconnected node.
func reconnectDelay(rounds int) time.Duration {
	if rounds <= 1 {
		return 0
	}
	return 200*time.Millisecond + rand.N(100*time.Millisecond)
}

func (c *Conn) disconnected(nc *nats.Conn, err error) {
	if err == nil && nc.IsClosed() { // closed on purpose
		return
	}
	if err != nil { // otherwise a monitor is moving the connection, and has logged why
		c.log.Warn("connection to NATS lost", "err", err)
	}
	c.client.Disconnected()
}

func (c *Conn) reconnected() {
	c.log.Info("reconnected to NATS", "url", c.nc.ConnectedUrlRedacted())
	c.noteCluster()
	c.client.Reconnected()
}

func (c *Conn) noteCluster() {
	if c.nc.ConnectedClusterName() != "" {
		c.clustered.Store(true)
	}
}

func connectError(cfg *Config, err error) error {
	remedy := "check that the server is running; `usher serve` without --nats starts an embedded one"
	switch {
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired):
		return fmt.Errorf("connect to NATS at %s: %w", cfg.URL, err)
	case errors.Is(err, nats.ErrSecureConnRequired):
		remedy = "the server requires TLS: use a tls:// URL"
	}
	return fmt.Errorf("connect to NATS at %s: %w; %s", cfg.URL, err, remedy)
}

func jetStreamError(cfg *Config, err error) error {
	if errors.Is(err, jetstream.ErrJetStreamNotEnabled) || errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount) ||
		errors.Is(err, nats.ErrNoResponders) {
		return fmt.Errorf("%w on %s; add `jetstream {}` to the server's configuration, and to the account's if it has accounts",
			ErrNoJetStream, cfg.URL)
	}
	err = fmt.Errorf("get JetStream account info from %s: %w", cfg.URL, err)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w; the NATS cluster may be electing a leader: retry", err)
	}
	return err
}

// Answer sends the response to a request. The error wraps [ErrNoInbox] if the reply subject is not an inbox:
// the requester chooses that subject and a node may publish almost anywhere, so a response could otherwise be
// directed into a stream. Nodes must send every response through Answer.
func Answer(request, response *nats.Msg) error {
	if !subject.IsInbox(request.Reply) {
		return fmt.Errorf("%w: %q", ErrNoInbox, request.Reply)
	}
	return request.RespondMsg(response)
}
