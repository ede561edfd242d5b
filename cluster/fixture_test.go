package cluster

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/cluster/testnet"
)

// These tests bypass protoactor, because two of its members in one process race on a global variable of gRPC.

const testPartitions = 16

// testLease is short enough for fast tests, and long enough for a busy machine.
const testLease = 600 * time.Millisecond

// testServers is one server or several, with an installation's buckets.
type testServers struct {
	t       *testing.T
	servers []*server.Server
	options []*server.Options
	board   *holdings
}

// newTestServer lets the kernel choose the port, so nothing can take it first. A server that restarts needs a freePort.
func newTestServer(t *testing.T) *testServers {
	t.Helper()
	return newTestServerAt(t, server.RANDOM_PORT)
}

func newTestServerAt(t *testing.T, port int) *testServers {
	t.Helper()
	s := &testServers{t: t, board: newHoldings()}
	s.options = []*server.Options{{Host: "127.0.0.1", Port: port, JetStream: true, StoreDir: t.TempDir(), NoSigs: true, NoLog: true}}
	s.accounts(s.options[0])
	s.servers = []*server.Server{nil}
	s.start(0)
	s.options[0].Port = s.servers[0].Addr().(*net.TCPAddr).Port
	s.install(1)
	return s
}

// newTestCluster starts three servers that replicate both buckets.
func newTestCluster(t *testing.T) *testServers {
	t.Helper()
	s := &testServers{t: t, board: newHoldings(), servers: make([]*server.Server, 3)}
	var routes []*url.URL
	for i := range s.servers {
		port := freePort(t)
		routes = append(routes, &url.URL{Scheme: "nats", Host: fmt.Sprintf("127.0.0.1:%d", port)})
		s.options = append(s.options, &server.Options{
			ServerName: fmt.Sprintf("s%d", i), Host: "127.0.0.1", Port: freePort(t), JetStream: true, StoreDir: t.TempDir(), NoSigs: true, NoLog: true,
			Cluster: server.ClusterOpts{Name: "test", Host: "127.0.0.1", Port: port},
		})
		s.accounts(s.options[i])
	}
	for i, o := range s.options {
		o.Routes = routes
		s.start(i)
	}
	await(t, "the servers have a leader", func() bool {
		return slices.ContainsFunc(s.servers, (*server.Server).JetStreamIsLeader)
	})
	s.install(3)
	return s
}

func freePort(t *testing.T) int {
	t.Helper()
	address, err := net.ResolveTCPAddr("tcp", testnet.FreeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	return address.Port
}

// leader is the server that leads a bucket, -1 for none.
func (s *testServers) leader(bucket string) int {
	return slices.IndexFunc(s.servers, func(srv *server.Server) bool {
		return srv.Running() && srv.JetStreamIsStreamLeader("APP", bucketStream(bucket))
	})
}

// accounts adds the nodes' account and the system account. The former imports the disconnect event, as in
// deploy/nats/nodes.conf.
func (s *testServers) accounts(o *server.Options) {
	s.t.Helper()
	app, sys := server.NewAccount("APP"), server.NewAccount("SYS")
	const event = "$SYS.ACCOUNT.APP.DISCONNECT"
	if err := sys.AddStreamExport(event, []*server.Account{app}); err != nil {
		s.t.Fatal(err)
	}
	if err := app.AddMappedStreamImport(sys, event, subject.Disconnected); err != nil {
		s.t.Fatal(err)
	}
	o.Accounts, o.SystemAccount = []*server.Account{app, sys}, "SYS"
	o.Users = []*server.User{{Username: "app", Password: "app", Account: app}}
}

// start starts a server, on the port that it had before.
func (s *testServers) start(i int) {
	s.t.Helper()
	o := *s.options[i]
	srv, err := server.NewServer(&o)
	if err != nil {
		s.t.Fatal(err)
	}
	if s.servers[i] == nil { // the first time
		s.t.Cleanup(func() { s.stop(i) })
	}
	s.servers[i] = srv
	srv.SetLogger(fatalLog{s.t}, false, false)
	srv.Start()
	if !srv.ReadyForConnections(time.Minute) {
		s.t.Fatal("the server is not ready")
	}
	if account, err := srv.LookupAccount("APP"); err != nil {
		s.t.Fatal(err)
	} else if !account.JetStreamEnabled() {
		if err := account.EnableJetStream(nil, nil); err != nil {
			s.t.Fatal(err)
		}
	}
}

// fatalLog logs only why a server cannot run.
type fatalLog struct{ t *testing.T }

func (l fatalLog) Fatalf(format string, v ...any) { l.t.Logf(format, v...) }
func (fatalLog) Errorf(string, ...any)            {}
func (fatalLog) Warnf(string, ...any)             {}
func (fatalLog) Noticef(string, ...any)           {}
func (fatalLog) Debugf(string, ...any)            {}
func (fatalLog) Tracef(string, ...any)            {}

func (s *testServers) stop(i int) {
	s.servers[i].Shutdown()
	s.servers[i].WaitForShutdown()
}

func (s *testServers) url(user string) string {
	var urls []string
	for _, o := range s.options {
		urls = append(urls, fmt.Sprintf("nats://%s:%s@127.0.0.1:%d", user, user, o.Port))
	}
	return strings.Join(urls, ",")
}

// install makes the buckets as an installation has them.
func (s *testServers) install(replicas int) {
	s.t.Helper()
	js, err := jetstream.New(s.connect(s.url("app")))
	if err != nil {
		s.t.Fatal(err)
	}
	for _, name := range []string{subject.BucketMembers, subject.BucketPartitions} {
		cfg := jetstream.StreamConfig{
			Name: bucketStream(name), Subjects: []string{bucketSubject(name, ">")}, Discard: jetstream.DiscardNew,
			Replicas: replicas, MaxMsgsPerSubject: 1, AllowDirect: true, AllowRollup: true, DenyDelete: true,
		}
		if name == subject.BucketMembers {
			cfg.AllowMsgTTL, cfg.SubjectDeleteMarkerTTL = true, tombstoneTTL
		} else {
			cfg.MaxMsgsPerSubject = 5
		}
		await(s.t, "the bucket is made", func() bool {
			_, err := js.CreateOrUpdateStream(s.t.Context(), cfg)
			return err == nil
		})
	}
}

func (s *testServers) connect(url string) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(url, nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond), nats.ReconnectBufSize(-1))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(nc.Close)
	return nc
}

// testNode is a node without protoactor.
type testNode struct {
	*loop
	t    *testing.T
	name string
	id   string
	nc   *nats.Conn
	hand *testHolder

	mu      sync.Mutex
	parts   []partitionState
	peers   map[string]Peer
	gone    bool
	fencing chan error // buffers one
}

// joinNode joins a node and attaches a Holder.
func (s *testServers) joinNode(name string, source *NATS) *testNode {
	s.t.Helper()
	m, err := s.trySit(s.t.Context(), name, source)
	if err != nil {
		s.t.Fatalf("%s joins: %v", name, err)
	}
	return m
}

func (s *testServers) trySit(ctx context.Context, name string, source *NATS) (*testNode, error) {
	s.t.Helper()
	return s.trySitAs(ctx, Peer{Name: name}, source)
}

func (s *testServers) trySitAs(ctx context.Context, self Peer, source *NATS) (*testNode, error) {
	s.t.Helper()
	name := self.Name
	if source == nil {
		source = &NATS{}
	}
	if source.Conn == nil {
		source.Conn = s.connect(s.url("app"))
	}
	if source.Lease == 0 {
		source.Lease = testLease
	}
	s.board.mu.Lock()
	s.board.seats++
	id := fmt.Sprintf("%s-%d", name, s.board.seats)
	s.board.mu.Unlock()
	m := &testNode{t: s.t, name: name, id: id, nc: source.Conn, fencing: make(chan error, 1)}
	m.hand = &testHolder{board: s.board, id: id, fenced: m.fencing}
	log := slog.New(slog.NewTextHandler(s.t.Output(), nil)).With("at", id)
	var err error
	self.ID, self.Address = id, "127.0.0.1:1"
	m.loop, err = join(ctx, source, self, testPartitions, log, m.show)
	if m.loop != nil {
		s.t.Cleanup(m.end)
	}
	if err != nil {
		return nil, err
	}
	m.hand.leased = m.leased
	m.hold(m.hand)
	return m, nil
}

func (m *testNode) show(d *coordinator) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.parts = slices.Clone(d.partitions)
	m.peers = make(map[string]Peer)
	for name, s := range d.membership.peers {
		m.peers[name] = s.peer
	}
}

// sees returns the nodes that this one sees.
func (m *testNode) sees() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var ids []string
	for _, p := range m.peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}

// owners returns this node's view of the owners, by membership ID.
func (m *testNode) owners() []Ownership {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []Ownership
	for i := range m.parts {
		out = append(out, m.parts[i].record)
	}
	return out
}

// knows reports whether this node sees the expected placement.
func (m *testNode) knows(seats ...*testNode) bool {
	var names, owners []string
	for _, s := range seats {
		names = append(names, s.name)
	}
	for _, o := range m.owners() {
		owners = append(owners, o.Owner)
	}
	return atRest(owners, names)
}

// atRest reports whether every partition has an owner, and placement would move none.
func atRest(owners, members []string) bool {
	return !slices.Contains(owners, "") && slices.Equal(placement.Assign(owners, members), owners)
}

func (m *testNode) end() {
	m.mu.Lock()
	gone := m.gone
	m.gone = true
	m.mu.Unlock()
	if !gone {
		if err := m.leave(); err != nil {
			m.t.Logf("%s leaves: %v", m.id, err)
		}
	}
}

// die stops a node as in a crash, without notice.
func (m *testNode) die() {
	m.mu.Lock()
	m.gone = true
	m.mu.Unlock()
	m.stop()
	if err := m.store.leave(0); err != nil {
		m.t.Error(err)
	}
	m.hand.board.vanish(m.id)
}

// holdings records which Holders run each partition.
type holdings struct {
	mu      sync.Mutex
	seats   int
	holders []map[string]*testHolder // by partition, and ID
	taken   []string                 // partitions taken from a node with a valid lease
	takes   int
}

func newHoldings() *holdings {
	b := &holdings{holders: make([]map[string]*testHolder, testPartitions)}
	for p := range b.holders {
		b.holders[p] = make(map[string]*testHolder)
	}
	return b
}

func (b *holdings) take(p int, h *testHolder) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.takes++
	if b.holders[p][h.id] != nil {
		panic(fmt.Sprintf("%s takes partition %d, which it holds", h.id, p))
	}
	for id, other := range b.holders[p] {
		if other.leased() {
			b.taken = append(b.taken, fmt.Sprintf("%d from %s by %s", p, id, h.id))
		}
	}
	b.holders[p][h.id] = h
}

func (b *holdings) drop(p int, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.holders[p][id] == nil {
		panic(fmt.Sprintf("%s lets go of partition %d, which it does not hold", id, p))
	}
	delete(b.holders[p], id)
}

func (b *holdings) vanish(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for p := range b.holders {
		delete(b.holders[p], id)
	}
}

// placed reports whether each partition is run by its assigned node and no other.
func (b *holdings) placed(seats ...*testNode) bool {
	owners := make([]string, testPartitions)
	names := []string{}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range seats {
		names = append(names, m.name)
		for p := range owners {
			if len(b.holders[p]) == 1 && b.holders[p][m.id] != nil {
				owners[p] = m.name
			}
		}
	}
	return atRest(owners, names)
}

// checkLeases checks that no partition was taken from a node with a valid lease. An evicted node may run its
// partitions until it notices.
func (b *holdings) checkLeases(t *testing.T) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.taken) > 0 {
		t.Errorf("taken from members with a valid lease: %v", b.taken)
	}
}

// testHolder is a Holder that reports to holdings.
type testHolder struct {
	board  *holdings
	id     string
	leased func() bool
	fenced chan error
}

func (h *testHolder) Take(p int) { h.board.take(p, h) }
func (h *testHolder) Drop(p int) { h.board.drop(p, h.id) }

func (h *testHolder) HandOver(p int, released func()) {
	go func() {
		h.board.drop(p, h.id)
		released()
	}()
}

func (h *testHolder) Fenced(cause error) {
	h.board.vanish(h.id)
	h.fenced <- cause
}

// await polls until a condition is true.
func await(t *testing.T, what string, so func() bool) {
	t.Helper()
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	limit := time.After(time.Minute)
	for !so() {
		select {
		case <-poll.C:
		case <-limit:
			t.Fatalf("never came true: %s", what)
		}
	}
}

// proxy forwards connections to a server until it is severed.
type proxy struct {
	listener net.Listener
	target   string
	mu       sync.Mutex
	cut      bool
	conns    []net.Conn
}

func newProxy(t *testing.T, target string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{listener: l, target: target}
	t.Cleanup(func() {
		l.Close()
		p.sever()
	})
	go p.accept()
	return p
}

func (p *proxy) accept() {
	for {
		in, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		out, err := net.Dial("tcp", p.target)
		if err != nil || p.cut {
			in.Close()
			if err == nil {
				out.Close()
			}
		} else {
			p.conns = append(p.conns, in, out)
			go pass(in, out)
			go pass(out, in)
		}
		p.mu.Unlock()
	}
}

func pass(to, from net.Conn) {
	_, _ = io.Copy(to, from) // ends when either is closed
	to.Close()
	from.Close()
}

// sever ends all connections, and allows no new ones until heal.
func (p *proxy) sever() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = true
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

func (p *proxy) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = false
}
