package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// gossipInterval is protoactor's gossip period. Gossip cannot be disabled, and nothing here depends on it.
const gossipInterval = 2 * time.Second

// loopback is protoactor's listen address. It does not start without a listener.
const loopback = "127.0.0.1"

// rejectingCredentials closes every connection at once, because protoactor does not authenticate callers and
// panics on some calls. It also keeps gRPC from logging a stray connection, such as one meant for the port's
// previous server, while another Member in this process replaces the logger.
type refusal struct {
	credentials.TransportCredentials
	accepted func() // called for each connection
}

// ServerHandshake implements [credentials.TransportCredentials].
func (r refusal) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	r.accepted()
	return nil, nil, io.EOF
}

// Member is one membership of this process in the cluster. It joins once and leaves once, because protoactor
// permanently blocks a member that has dropped out.
type Member struct {
	config Config
	name   string
	system *actor.ActorSystem

	mu      sync.Mutex
	cluster *cluster.Cluster // nil until Join
	running sync.WaitGroup   // protoactor's start, which continues after Join returns
	started bool             // that start succeeded; valid once running is done

	loop atomic.Pointer[loop] // nil until Join
	view atomic.Pointer[view]
}

// view is an immutable snapshot of the cluster, as this node sees it.
type view struct {
	owners    []string          // by partition
	addresses map[string]string // by node name
	records   []Ownership       // by partition
	peers     []Peer            // sorted by name
	last      HandOver
}

func newView(partitions int) *view {
	return &view{owners: make([]string, partitions), records: make([]Ownership, partitions)}
}

// New returns a Member that has not joined yet.
func New(c Config) (*Member, error) {
	c, err := c.validate()
	if err != nil {
		return nil, err
	}
	logger := slog.New(warnings{c.Logger.Handler()})
	m := &Member{config: c, name: c.Name}
	m.system = actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return logger }),
		actor.WithDeadLetterRequestLogging(false),
	)
	if m.name == "" {
		m.name = m.system.ID
	}
	m.view.Store(newView(c.Partitions))
	return m, nil
}

// System returns the actor system. Its address is final once Join has
// returned.
func (m *Member) System() *actor.ActorSystem { return m.system }

// Name returns the node's name.
func (m *Member) Name() string { return m.name }

// ID identifies this membership. A process that rejoins gets a new ID.
func (m *Member) ID() string { return m.system.ID }

// Owners returns the name of each partition's recorded owner, indexed by partition. The name is empty for an
// unowned partition.
func (m *Member) Owners() []string { return slices.Clone(m.view.Load().owners) }

// Records returns the owner records, indexed by partition.
func (m *Member) Records() []Ownership { return slices.Clone(m.view.Load().records) }

// Owner returns one partition's owner record.
func (m *Member) Owner(partition int) Ownership { return m.view.Load().records[partition] }

// Peers returns the currently visible nodes, including this one, sorted by name.
func (m *Member) Peers() []Peer { return slices.Clone(m.view.Load().peers) }

// LastHandOver returns the last ownership change that this node stored. At is zero if there was none.
func (m *Member) LastHandOver() HandOver { return m.view.Load().last }

// Join joins the cluster and registers a kind of virtual actor. Each such actor is addressed through the
// supervisor, the actor named by door, on the node that owns the identity's partition. Join returns once the
// source has listed the nodes.
func (m *Member) Join(ctx context.Context, kind string, props *actor.Props, door string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster != nil {
		return ErrJoined
	}
	p := &provider{member: m, ctx: ctx, told: make(chan error, 1), listening: sync.OnceFunc(grpcLogger.Unlock)}
	config := cluster.Configure(m.config.Cluster, p, &lookup{member: m, kind: kind, door: door},
		remote.Configure(loopback, 0, remote.WithServerOptions(grpc.Creds(refusal{insecure.NewCredentials(), p.listening}))))
	config.GossipInterval = gossipInterval
	// cluster.NewKind would wrap every message of every user in an allocating middleware, to track identities
	// that Usher does not use.
	config.Kinds[kind] = &cluster.Kind{Kind: kind, Props: props}
	m.cluster = cluster.New(m.system, config)
	m.running.Go(func() { p.start(m.cluster) })
	select {
	case err := <-p.told:
		return err
	case <-ctx.Done():
		return fmt.Errorf("join the cluster: %w", context.Cause(ctx))
	}
}

// Leave ends the membership and the actor system. Both have stopped when it returns.
func (m *Member) Leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster == nil || m.system.IsStopped() {
		return
	}
	m.running.Wait()
	if l := m.loop.Load(); l != nil {
		if err := l.leave(); err != nil {
			m.config.Logger.Warn("could not deregister; other nodes will evict this one after its lease", "err", err)
		}
	}
	m.view.Store(newView(m.config.Partitions))
	if !m.started {
		m.system.Shutdown()
		return
	}
	// A graceful shutdown would make protoactor sleep for 2 s.
	m.cluster.Gossip.Shutdown()
	grpcLogger.Lock()
	defer grpcLogger.Unlock()
	m.cluster.Shutdown(false)
}

// Locate returns the address for messages to an identity's virtual actor. It replaces protoactor's own
// cluster requests, whose address cache never evicts and whose retries have no delay.
func (m *Member) Locate(kind, identity string) (*actor.PID, error) {
	if m.view.Load().addresses == nil {
		return nil, fmt.Errorf("%w: %s %q: not a member of the cluster", ErrNotLocated, kind, identity)
	}
	if pid := m.cluster.Get(identity, kind); pid != nil {
		return pid, nil
	}
	return nil, fmt.Errorf("%w: %s %q", ErrNotLocated, kind, identity)
}

// publishView makes the coordinator's state visible to other goroutines. It runs on the loop's goroutine.
func (m *Member) show(d *decision) {
	if m.config.Recorded != nil {
		for _, h := range d.recorded {
			m.config.Recorded(h)
		}
	}
	d.recorded = d.recorded[:0]
	v := newView(len(d.parts))
	v.addresses, v.last = make(map[string]string, len(d.roster.peers)), d.last
	for p := range d.parts {
		v.records[p] = d.parts[p].record
		v.owners[p] = d.parts[p].record.Owner
	}
	for _, name := range slices.Sorted(maps.Keys(d.roster.peers)) {
		peer := d.roster.peers[name].peer
		v.peers = append(v.peers, peer)
		v.addresses[name] = peer.Address
	}
	m.view.Store(v)
}

// grpcLogger guards gRPC's process-wide logger, which the library replaces whenever a
// member starts, and reads while its listener starts and stops.
var grpcLogger sync.Mutex

// start starts protoactor's cluster member. That panics if it cannot listen, and ends with a sleep of one
// second, for which Join does not wait.
func (p *provider) start(c *cluster.Cluster) {
	grpcLogger.Lock()
	defer p.listening()
	defer func() {
		if r := recover(); r != nil {
			p.tell(fmt.Errorf("start the cluster member: %v\n%s", r, debug.Stack()))
		}
	}()
	c.StartMember()
	p.member.started = true
}

// listenerTimeout bounds the wait for protoactor's listener.
const greetMax = 10 * time.Second

// awaitListener waits until protoactor's listener has accepted a connection, which [rejectingCredentials]
// closes at once. The listener starts in a goroutine that cannot be awaited otherwise, and reads a variable
// that this process's next Member sets.
func greeted(address string) error {
	conn, err := net.DialTimeout("tcp", address, greetMax)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	if err := conn.SetReadDeadline(time.Now().Add(greetMax)); err != nil {
		return err
	}
	if _, err = conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
