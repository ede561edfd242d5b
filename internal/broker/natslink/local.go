package natslink

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// resolveMax bounds the DNS queries that find the local server.
	resolveMax = time.Second
	// A connection returns to the local server once that has passed returnChecks checks in a row, returnEvery
	// apart. That takes longer than a cut-off leader needs to step down.
	returnEvery  = 10 * time.Second
	returnChecks = 3
)

// PreferLocal is an option that tries this host's server first, if exactly one of several runs here. A [Monitor]
// also returns to it. When the host is lost, the connection's subscriptions then end with the server's routes,
// long before another server would drop the silent client.
func PreferLocal(o *nats.Options) error {
	if len(o.Servers) < 2 {
		return nil
	}
	own, _ := net.InterfaceAddrs() // without them, only loopback addresses are local
	o.Url = localServer(o.Servers, own)
	o.Servers = slices.DeleteFunc(o.Servers, func(server string) bool { return server == o.Url })
	return nil
}

// configuredServers returns a connection's URLs, beginning with the preferred one.
func configuredServers(nc *nats.Conn) []string {
	if nc.Opts.Url == "" {
		return slices.Clone(nc.Opts.Servers)
	}
	return append([]string{nc.Opts.Url}, nc.Opts.Servers...)
}

// localServer returns the only URL that leads to a host with these addresses, or "".
func localServer(urls []string, own []net.Addr) string {
	ctx, cancel := context.WithTimeout(context.Background(), resolveMax)
	defer cancel()
	local := make([]string, len(urls))
	var resolving sync.WaitGroup
	for i, server := range urls {
		resolving.Go(func() {
			if slices.ContainsFunc(resolve(ctx, server), func(ip net.IP) bool { return isOwn(ip, own) }) {
				local[i] = server
			}
		})
	}
	resolving.Wait()
	local = slices.DeleteFunc(local, func(server string) bool { return server == "" })
	if len(local) != 1 {
		return ""
	}
	return local[0]
}

// resolve returns a server's addresses. It leaves errors to the attempt to connect.
func resolve(ctx context.Context, server string) []net.IP {
	if !strings.Contains(server, "://") {
		server = "nats://" + server
	}
	parsed, err := url.Parse(server)
	if err != nil {
		return nil
	}
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", parsed.Hostname())
	return ips
}

func isOwn(ip net.IP, own []net.Addr) bool {
	return ip.IsLoopback() || slices.ContainsFunc(own, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

// returnToLocal moves a working connection back to the server of [PreferLocal], once that works too.
func (m *Monitor) returnToLocal(ctx context.Context, check Check) {
	local := m.nc.Opts.Url
	if local == "" || time.Since(m.localTried) < returnEvery {
		return
	}
	m.localTried = time.Now()
	own, _ := net.InterfaceAddrs() // as in PreferLocal
	if localServer([]string{m.nc.ConnectedAddr()}, own) != "" {
		m.localPasses = 0
		return
	}
	name, works := try(ctx, m.nc, local, check)
	if !works {
		m.localPasses = 0
		return
	}
	m.localPasses++
	if m.localPasses < returnChecks {
		return
	}
	m.localPasses = 0
	if m.log != nil {
		m.log.Info("returning to this host's NATS server", "from", m.nc.ConnectedServerName(), "to", name)
	}
	reconnect(ctx, m.nc, configuredServers(m.nc))
}
