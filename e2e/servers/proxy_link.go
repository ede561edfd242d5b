package servers

import (
	"strings"
	"testing"
)

// Link is one client's connections to all servers, each through its own proxy. A client that is given only
// URL cannot bypass them, because the servers advertise no other addresses.
type Link struct {
	cluster *Cluster
	proxies []*Proxy
}

// NewLink makes the proxies. They end with the test.
func (c *Cluster) NewLink(t testing.TB) *Link {
	t.Helper()
	kind := messages
	if c.config.TLS {
		kind = opaque
	}
	l := &Link{cluster: c}
	for _, s := range c.servers {
		l.proxies = append(l.proxies, newProxy(t, s.address, kind))
	}
	return l
}

// URL returns the proxies' addresses, for the client.
func (l *Link) URL() string {
	urls := make([]string, len(l.proxies))
	for i, p := range l.proxies {
		urls[i] = l.cluster.scheme() + p.Address()
	}
	return strings.Join(urls, ",")
}

// Server returns the proxy in front of the server with that index.
func (l *Link) Server(i int) *Proxy { return l.proxies[i] }

// Set replaces the fault of one direction, in every proxy.
func (l *Link) Set(d Direction, f Fault) {
	for _, p := range l.proxies {
		p.Set(d, f)
	}
}

// Cut silently cuts the client off from every server.
func (l *Link) Cut() { l.each((*Proxy).Cut) }

// Reset closes the client's connections; it may connect again at once.
func (l *Link) Reset() { l.each((*Proxy).Reset) }

// Refuse closes the client's connections, and new ones.
func (l *Link) Refuse() { l.each((*Proxy).Refuse) }

// Heal ends every fault.
func (l *Link) Heal() { l.each((*Proxy).Heal) }

func (l *Link) each(do func(*Proxy)) {
	for _, p := range l.proxies {
		do(p)
	}
}
