package natslink

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// observeMax is how long a server gets for two pings. With the shipped settings they take under 4.5 s.
const observeMax = 4 * PingInterval

// ServerPings reports whether the server at url pings about as often as deploy/nats says. Only the system
// account may read that setting, so it waits on an idle connection for the second ping: the first comes early
// with any setting.
func ServerPings(ctx context.Context, url string, options ...nats.Option) (often bool, err error) {
	var dialer countingDialer
	nc, err := nats.Connect(url, append(slices.Clone(options), nats.PingInterval(0), nats.SetCustomDialer(&dialer))...)
	if err != nil {
		return false, err
	}
	defer nc.Close()
	before := dialer.writes.Load() // from now on, the client writes only to answer a ping
	observing, cancel := context.WithTimeout(ctx, observeMax)
	defer cancel()
	for range retry.Ticks(observing, 50*time.Millisecond) {
		if dialer.writes.Load() >= before+2 {
			return true, nil
		}
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return false, nc.FlushTimeout(PingInterval) // a server that has gone silent shows nothing about its settings
}

type countingDialer struct{ writes atomic.Int64 }

func (d *countingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, observeMax)
	if err != nil {
		return nil, err
	}
	return &countedConn{Conn: conn, writes: &d.writes}, nil
}

type countedConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}
