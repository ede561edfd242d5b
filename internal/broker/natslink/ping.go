package natslink

import (
	"cmp"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// The ping settings of Usher's clients, and of the routes in deploy/nats. They detect a silent peer
// after 6 to 8 s, while NATS is still electing new leaders (4 to 9 s). Its own defaults take minutes.
const (
	PingInterval = 2 * time.Second
	PingsMax     = 3
)

// The servers of deploy/nats wait longer for a client. One with a single thread answers no ping while its
// handler runs, which may take the usual ack wait of 30 s.
const (
	ClientPingsMax   = 20
	ClientSilenceMax = (ClientPingsMax + 1) * PingInterval
)

// Options returns the ping settings together with a connection's other options, which may override them.
func Options(others ...nats.Option) []nats.Option {
	defaults := []nats.Option{nats.PingInterval(PingInterval), nats.MaxPingsOutstanding(PingsMax)}
	return slices.Concat(defaults, others, []nats.Option{detectSilence})
}

// detectSilence replaces the library's count of unanswered pings with a count of intervals without any data.
// On a slow link, the answer to a ping waits behind all pending messages, and the library would drop a
// connection that is delivering them. The server needs no such rule: it does not ping a client that pings.
func detectSilence(o *nats.Options) error {
	if o.CustomDialer != nil || o.PingInterval <= 0 {
		return nil // the caller has its own transport, or wants no pings
	}
	dialer := *cmp.Or(o.Dialer, &net.Dialer{Timeout: cmp.Or(o.Timeout, nats.DefaultTimeout)})
	if o.AllowMultipathTCP != nil {
		dialer.SetMultipathTCP(*o.AllowMultipathTCP)
	}
	o.CustomDialer = &watchingDialer{dialer: dialer, interval: o.PingInterval, silentMax: cmp.Or(o.MaxPingsOut, nats.DefaultMaxPingOut)}
	o.MaxPingsOut = math.MaxInt
	return nil
}

// watchingDialer makes connections that close after silentMax intervals without data.
type watchingDialer struct {
	dialer    net.Dialer
	interval  time.Duration
	silentMax int
}

func (d *watchingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := d.dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	c := &watchedConn{Conn: conn, dialer: d}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(d.interval, c.tick)
	return c, nil
}

// watchedConn counts ticks rather than time, so that a pause of this process is not blamed on the server.
type watchedConn struct {
	net.Conn
	dialer *watchingDialer
	heard  atomic.Bool // data has arrived since the last tick
	stale  atomic.Bool // it was closed for its silence

	mu     sync.Mutex
	timer  *time.Timer
	silent int // consecutive intervals without data
	closed bool
}

func (c *watchedConn) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent++
	if c.heard.Swap(false) {
		c.silent = 0
	}
	switch {
	case c.closed:
	case c.silent < c.dialer.silentMax:
		c.timer.Reset(c.dialer.interval)
	default:
		c.stale.Store(true)
		_ = c.Conn.Close() // it interrupts Read and Write, which report the cause
	}
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, c.cause(err)
}

func (c *watchedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.cause(err)
}

func (c *watchedConn) cause(err error) error {
	if err != nil && c.stale.Load() {
		return nats.ErrStaleConnection
	}
	return err
}

func (c *watchedConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.timer.Stop()
	return c.Conn.Close()
}
