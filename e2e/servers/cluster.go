package servers

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// Cluster is the servers of one test.
type Cluster struct {
	config       Config
	binary       string
	certificates string // folder; empty without TLS
	servers      []*Server
	routes       map[[2]int]*Proxy // from, to
}

// Start runs the servers and waits until they can be used. They end with the
// test.
func Start(t testing.TB, config Config) *Cluster {
	t.Helper()
	return start(t, config, func(*Cluster) {})
}

// startsMax bounds the attempts to start the servers, each on new addresses.
const startsMax = 5

// start retries on new addresses if another process took one first, because nothing reserves a free address.
// prepare is called before each attempt.
func start(t testing.TB, config Config, prepare func(*Cluster)) *Cluster {
	t.Helper()
	for range startsMax {
		c := New(t, config)
		prepare(c)
		c.StartAll()
		if !c.portTaken(t) {
			c.AwaitReady(t)
			return c
		}
		c.KillAll()
	}
	t.Fatalf("the servers were started %d times, and every time another process took an address of theirs", startsMax)
	return nil
}

// New is Start without starting the servers, for tests of clients that find none.
func New(t testing.TB, config Config) *Cluster {
	t.Helper()
	if err := config.validate(); err != nil {
		t.Fatal(err)
	}
	root, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{config: config, routes: make(map[[2]int]*Proxy)}
	if c.binary = config.Binary; c.binary == "" {
		if c.binary, err = Binary(); err != nil {
			t.Fatal(err)
		}
	}
	work := t.TempDir() // before the cleanup below: it is removed after that
	folder := config.folder(t, root)
	for i := range config.Servers {
		c.servers = append(c.servers, c.newServer(t, i, folder, work))
	}
	if config.TLS {
		c.certificates = c.certify(t, root)
	}
	for _, s := range c.servers {
		s.env = append(cleanEnv(), s.environment(c.routesOf(t, s))...)
	}
	t.Cleanup(func() {
		for _, s := range c.servers {
			s.Kill()
		}
		for _, s := range c.servers {
			if words := s.logTail(); t.Failed() && words != "" {
				t.Logf("%s logged, besides information:\n%s", s.Name, words)
			}
		}
	})
	return c
}

// certify makes certificates as an operator would.
func (c *Cluster) certify(t testing.TB, root string) string {
	t.Helper()
	folder := t.TempDir()
	args := []string{filepath.Join(root, "deploy", "nats", "certificates.sh"), folder}
	for _, s := range c.servers {
		args = append(args, s.Name)
	}
	if out, err := exec.Command("bash", args...).CombinedOutput(); err != nil {
		t.Fatalf("certificates.sh: %v\n%s", err, out)
	}
	return folder
}

// routesOf returns a server's routes to all servers, including itself.
func (c *Cluster) routesOf(t testing.TB, from *Server) []string {
	t.Helper()
	var routes []string
	for _, to := range c.servers {
		address := to.route
		if c.config.ProxyRoutes && from != to {
			p := newProxy(t, to.route, opaque)
			c.routes[[2]int{from.index, to.index}] = p
			address = p.Address()
		}
		routes = append(routes, "nats://usher:route@"+address)
	}
	return routes
}

// Len is the number of servers.
func (c *Cluster) Len() int { return len(c.servers) }

// Server returns the server of that index, from 0.
func (c *Cluster) Server(i int) *Server { return c.servers[i] }

// StopAll shuts all servers down gracefully, in parallel.
func (c *Cluster) StopAll() { c.all((*Server).Stop) }

// KillAll kills all servers in parallel, as a power loss would.
func (c *Cluster) KillAll() { c.all((*Server).Kill) }

// FreezeAll suspends every server (SIGSTOP), so that a test can copy their files.
func (c *Cluster) FreezeAll() { c.all((*Server).Freeze) }

// ThawAll ends FreezeAll.
func (c *Cluster) ThawAll() { c.all((*Server).Thaw) }

// StartAll starts every server that does not run.
func (c *Cluster) StartAll() {
	for _, s := range c.servers {
		if !s.Running() {
			s.Start()
		}
	}
}

func (c *Cluster) all(do func(*Server)) {
	var each sync.WaitGroup
	for _, s := range c.servers {
		each.Go(func() { do(s) })
	}
	each.Wait()
}

// URL returns the client URLs of all servers, bypassing every proxy.
func (c *Cluster) URL() string {
	urls := make([]string, len(c.servers))
	for i, s := range c.servers {
		urls[i] = s.URL()
	}
	return strings.Join(urls, ",")
}

func (c *Cluster) scheme() string {
	if c.config.TLS {
		return "tls://"
	}
	return "nats://"
}

// Certificates holds the paths of a TLS client's PEM files. They are empty without TLS.
type Certificates struct{ CA, Cert, Key string }

// Certificates returns the client's certificate files.
func (c *Cluster) Certificates() Certificates {
	if c.certificates == "" {
		return Certificates{}
	}
	in := func(name string) string { return filepath.Join(c.certificates, name) }
	return Certificates{CA: in("ca.pem"), Cert: in("client.pem"), Key: in("client-key.pem")}
}

// TLSConfig returns the client's TLS configuration, or nil without TLS.
func (c *Cluster) TLSConfig(t testing.TB) *tls.Config {
	t.Helper()
	files := c.Certificates()
	if files.CA == "" {
		return nil
	}
	authority, err := os.ReadFile(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(authority) {
		t.Fatalf("%s holds no certificate", files.CA)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: pool, Certificates: []tls.Certificate{pair}}
}

// Options returns a user's connection options.
func (c *Cluster) Options(t testing.TB, user string) []nats.Option {
	t.Helper()
	options := []nats.Option{nats.UserInfo(user, user), nats.MaxReconnects(-1), nats.Name("test as " + user)}
	if user == "usher" {
		options = append(options, nats.CustomInboxPrefix(subject.InboxPrefix))
	}
	if config := c.TLSConfig(t); config != nil {
		options = append(options, nats.Secure(config))
	}
	return options
}

// Connect connects as a user, bypassing every proxy, until the test ends.
func (c *Cluster) Connect(t testing.TB, user string, more ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(c.URL(), append(c.Options(t, user), more...)...)
	if err != nil {
		t.Fatalf("connect as %s: %v", user, err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// Route is the proxy through which one server reaches another. Without
// ProxyRoutes there is none.
func (c *Cluster) Route(from, to int) *Proxy { return c.routes[[2]int{from, to}] }

// Isolate cuts a server off from the other servers; clients still reach it.
func (c *Cluster) Isolate(i int) { c.eachRoute(i, (*Proxy).Cut) }

// Rejoin ends Isolate.
func (c *Cluster) Rejoin(i int) { c.eachRoute(i, (*Proxy).Heal) }

func (c *Cluster) eachRoute(i int, do func(*Proxy)) {
	for way, p := range c.routes {
		if way[0] == i || way[1] == i {
			do(p)
		}
	}
}
