package bus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
	"github.com/usher-audiences/usher/internal/wire/natsconf"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config says how to reach NATS. The zero value is a server without
// authentication on this machine.
type Config struct {
	URL         string                     // default nats.DefaultURL; several are separated by commas
	InProcess   nats.InProcessConnProvider // takes the place of URL if not nil
	Name        string                     // shown by the server; default "usher"
	Credentials string                     // path of a credentials file
	User        string
	Password    string
	Token       string
	TLS         *tls.Config // nil: as the URL's scheme says
	Logger      *slog.Logger
	// RequestTimeout is after how long an unanswered request is given up,
	// and a write is in doubt. It restarts while earlier requests are answered. Default 5 s.
	RequestTimeout time.Duration
	// ConnectPatience is for how long Connect waits for a server, and for the
	// cluster to have a leader. Default 0: it has to be there.
	ConnectPatience time.Duration
	// Patience is for how long what fails for a reason that passes by itself
	// is repeated, by whoever waits for it: setting up an installation, and
	// definitions. A [Bus] has no end to its own. Default 30 s.
	Patience time.Duration
	// Acknowledged is told of every transition of a [Bus] when its
	// acknowledgement has come, and when the message that brought it about was
	// stored, Unix nanoseconds; 0 if time brought it about, or it is published
	// again. It is called on the connection's own goroutine and must not wait.
	Acknowledged func(t *membership.Transition, stored int64)
	Tracer       Tracer // nil: nothing is traced
}

func (c *Config) validate() error {
	if c.URL == "" {
		c.URL = nats.DefaultURL
	}
	if c.Name == "" {
		c.Name = "usher"
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.RequestTimeout == 0 {
		c.RequestTimeout = 5 * time.Second
	}
	if c.Patience == 0 {
		c.Patience = 30 * time.Second
	}
	if c.RequestTimeout < 0 || c.Patience < 0 || c.ConnectPatience < 0 {
		return fmt.Errorf("request timeout %v, retry timeouts %v and %v: must not be negative", c.RequestTimeout, c.Patience, c.ConnectPatience)
	}
	return nil
}

// NodeName is the name of nodes' connections, by which they are told from
// others.
const NodeName = "usher node"

// A connection that is silent is given up after pingsMax pings were sent at
// this interval without an answer.
const (
	pingInterval = 2 * time.Second
	pingsMax     = 2
)

// Conn is one connection to NATS. It reconnects by itself, for ever; what was
// on its way when the connection broke is in doubt at once.
type Conn struct {
	cfg Config
	log *slog.Logger
	nc  *nats.Conn
	js  jetstream.JetStream
	req *requests
	// clustered says that the server is, or was once, one of several: a stream
	// may then have replicas that are behind.
	clustered atomic.Bool
	ahead     atomic.Int64 // of this machine's clock the servers' is, nanoseconds

	ingest *ingest.Sender

	known known
	gates gates
	mu    sync.Mutex
	pulls map[*pull]struct{} // to be reset when the connection is back
}

// Connect connects. The error says what to do about it, unless it is
// [nats.ErrAuthorization]: who asks knows where the credentials are from.
func Connect(ctx context.Context, cfg Config) (*Conn, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c := &Conn{cfg: cfg, log: cfg.Logger, gates: newGates(), pulls: make(map[*pull]struct{})}
	err := c.persevere(ctx, cfg.ConnectPatience, "connect to NATS", func() (err error) {
		c.nc, err = nats.Connect(cfg.URL, c.options()...)
		return err
	})
	if err != nil {
		return nil, connectError(&cfg, err)
	}
	nc := c.nc
	c.noteCluster()
	c.ingest = ingest.NewSender(nc, ingest.Config{Timeout: &ingestTimeout{patience{most: cfg.RequestTimeout}}, Plain: cfg.Name == NodeName})
	if c.js, err = jetstream.New(nc, jetstream.WithDefaultTimeout(cfg.RequestTimeout)); err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", cfg.URL, err)
	}
	if c.req, err = newRequests(nc, cfg.RequestTimeout); err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", cfg.URL, err)
	}
	err = c.persevere(ctx, cfg.ConnectPatience, "get JetStream account info", func() error {
		_, err := c.js.AccountInfo(ctx)
		return err
	})
	if err != nil {
		// A server does not answer who may not ask: it says so beside.
		if refused := nc.LastError(); errors.Is(refused, nats.ErrPermissionViolation) {
			err = refused
		}
		c.Close()
		return nil, jetStreamError(&cfg, err)
	}
	return c, nil
}

// NATS returns the connection itself, for requests and for subscribers.
func (c *Conn) NATS() *nats.Conn { return c.nc }

// Connected says why nothing can be stored or asked for just now, or nil. It asks
// no server: one that has fallen silent is noticed within seconds.
func (c *Conn) Connected() error {
	if !c.nc.IsConnected() {
		return errors.New("no connection to NATS")
	}
	return nil
}

// drainMax bounds how long Close waits for a server that does not answer.
const drainMax = 2 * time.Second

// Close closes the connection once its subscribers have seen what has come in:
// to a question that lies in a subscription nobody else will reply. Whatever
// is on its way is given up.
func (c *Conn) Close() {
	closed := c.nc.StatusChanged(nats.CLOSED)
	if c.nc.Drain() == nil {
		select {
		case <-closed:
		case <-time.After(drainMax):
		}
	}
	c.nc.Close()
	c.req.close()
	c.ingest.Close()
}

func (c *Conn) options() []nats.Option {
	cfg := &c.cfg
	opts := []nats.Option{
		nats.Name(cfg.Name),
		nats.CustomInboxPrefix(subject.InboxPrefix),
		nats.MaxReconnects(-1),
		nats.CustomReconnectDelay(reconnectDelay),
		// What is published while there is no connection fails at once. A
		// buffer would send it much later, when its answer is no longer
		// waited for.
		nats.ReconnectBufSize(-1),
		// A server that was frozen or cut off says nothing. The library's own
		// values would notice it after minutes.
		nats.PingInterval(pingInterval),
		nats.MaxPingsOutstanding(pingsMax),
		nats.FlusherTimeout(pingInterval * pingsMax),
		// Passwords may be changed on the servers before they are changed
		// here, or the other way round.
		nats.IgnoreAuthErrorAbort(),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) { c.disconnected(err) }),
		nats.ReconnectHandler(func(*nats.Conn) { c.reconnected() }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if !natsconf.IsProbe(err) && !ingest.IsProbe(err) {
				c.log.Error("NATS error", "err", err)
			}
		}),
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

// reconnectDelay is how long to wait when every server has been tried so often.
// Before the first time there is no reason to: the connection may have been cut
// and the server be there, and members of a cluster are soon missed.
func reconnectDelay(rounds int) time.Duration {
	if rounds <= 1 {
		return 0
	}
	return 200*time.Millisecond + rand.N(100*time.Millisecond)
}

func (c *Conn) disconnected(err error) {
	if err == nil { // closed on purpose
		return
	}
	c.log.Warn("connection to NATS lost", "err", err)
	c.req.failAll(nats.ErrDisconnected)
}

func (c *Conn) reconnected() {
	c.log.Info("reconnected to NATS", "url", c.nc.ConnectedUrlRedacted())
	c.noteCluster()
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.pulls {
		p.fail(nats.ErrDisconnected)
	}
}

func (c *Conn) noteCluster() {
	if c.nc.ConnectedClusterName() != "" {
		c.clustered.Store(true)
	}
}

func (c *Conn) track(p *pull) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulls[p] = struct{}{}
}

// pullShare is how many bytes one of the pulls may ask for at a time.
func (c *Conn) pullShare() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(pullBytesMax / max(1, len(c.pulls)))
}

func (c *Conn) untrack(p *pull) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pulls, p)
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
