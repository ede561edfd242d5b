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

// gossipInterval is how often the library gossips, which cannot be switched
// off and which nothing here depends on.
const gossipInterval = 2 * time.Second

// loopback is where the library listens: it does not start without a listener.
const loopback = "127.0.0.1"

// refusal ends every connection at once: the library asks nobody who they are and
// panics on some calls. One that is not gRPC's, as of a client whose server had the port
// before, would be logged while another member of this process sets the logger.
type refusal struct {
	credentials.TransportCredentials
	accepted func() // called for each connection
}

// ServerHandshake implements [credentials.TransportCredentials].
func (r refusal) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	r.accepted()
	return nil, nil, io.EOF
}

// Member is this process as a member of the cluster. It joins once and leaves
// once: the library blocks for ever a member that has been away.
type Member struct {
	config Config
	name   string
	system *actor.ActorSystem

	mu      sync.Mutex
	cluster *cluster.Cluster // nil until Join
	running sync.WaitGroup   // the library's start, which goes on after Join
	started bool             // whether it did not fail; valid when running is done

	loop atomic.Pointer[loop] // nil until Join
	view atomic.Pointer[view]
}

// view is what a member knows of the cluster at one time.
type view struct {
	owners    []string          // by partition
	addresses map[string]string // by member's name
	records   []Ownership       // by partition
	peers     []Peer            // by name
	last      HandOver
}

func newView(partitions int) *view {
	return &view{owners: make([]string, partitions), records: make([]Ownership, partitions)}
}

// New returns a member that has not joined.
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

// Name returns the member's name.
func (m *Member) Name() string { return m.name }

// ID returns the identity of this membership. A process that comes back has
// another.
func (m *Member) ID() string { return m.system.ID }

// Owners tells each partition's owner by name, as recorded: element p owns
// partition p. "" is nobody.
func (m *Member) Owners() []string { return slices.Clone(m.view.Load().owners) }

// Records tells who owns each partition, and since when.
func (m *Member) Records() []Ownership { return slices.Clone(m.view.Load().records) }

// Owner tells who owns one partition.
func (m *Member) Owner(partition int) Ownership { return m.view.Load().records[partition] }

// Peers returns the members as seen now, by name, this one included.
func (m *Member) Peers() []Peer { return slices.Clone(m.view.Load().peers) }

// LastHandOver returns the last change of owner that this member has
// recorded. At is zero if there was none.
func (m *Member) LastHandOver() HandOver { return m.view.Load().last }

// Join makes this process a member that offers virtual actors of a kind. The
// address of any of them is the actor called door at the member that owns the
// identity's partition. It returns when the source has told who the members
// are.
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
	// Not by cluster.NewKind: it would put a middleware around every message
	// of every session, which allocates, to note identities that are not used.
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

// Leave ends the membership and the actor system. Nothing of it runs any more
// when it returns.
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
	// Asked to be graceful the library would sleep for 2 s.
	m.cluster.Gossip.Shutdown()
	grpcLogger.Lock()
	defer grpcLogger.Unlock()
	m.cluster.Shutdown(false)
}

// Locate returns where to send what is meant for an identity's virtual actor.
// The library's own requests are not used: their cache of addresses never
// forgets, and their retries do not wait.
func (m *Member) Locate(kind, identity string) (*actor.PID, error) {
	if m.view.Load().addresses == nil {
		return nil, fmt.Errorf("%w: %s %q: not a member of the cluster", ErrNotLocated, kind, identity)
	}
	if pid := m.cluster.Get(identity, kind); pid != nil {
		return pid, nil
	}
	return nil, fmt.Errorf("%w: %s %q", ErrNotLocated, kind, identity)
}

// show makes what the decision knows known to everyone. It runs on the
// decision's goroutine.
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

// start starts the library. It panics when it cannot listen, and it sleeps
// for a second when all is done, which nobody needs to wait for.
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

// greetMax bounds the wait for the library's listener.
const greetMax = 10 * time.Second

// greeted waits until the library's listener has accepted a connection, which
// [refusal] closes at once. The listener starts in a goroutine that cannot be
// awaited otherwise and reads a variable that this process's next member sets.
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
