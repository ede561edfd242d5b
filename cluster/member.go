package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
)

// Config configures a [Member]. Partitions is required; other zero values select the defaults.
type Config struct {
	Cluster    string // the cluster's name. Default "usher"
	Name       string // the node's name, unique in the cluster. Default: generated at each start
	Partitions int    // the installation's partition count
	Source     Source // default Alone
	Version    string // the program's version, shown to other nodes
	Machine    string // identifies the host to other nodes; empty if unknown

	// Starting leaves the partitions with the other nodes, if there are any, until [Member.Serve].
	Starting bool

	// Recorded, if set, is called for each ownership change that this node stores. It must not block.
	Recorded func(HandOver)

	Logger *slog.Logger // receives ownership changes, and protoactor's warnings and errors. Default: none
}

func (c Config) validate() (Config, error) {
	if c.Partitions < 1 || c.Partitions > subject.PartitionsMax {
		return c, fmt.Errorf("cluster: Config.Partitions is %d, expected 1 to %d", c.Partitions, subject.PartitionsMax)
	}
	if len(c.Name) > subject.KeyMax {
		return c, errors.New("cluster: Config.Name is too long")
	}
	c.Cluster = cmp.Or(c.Cluster, "usher")
	if c.Source == nil {
		c.Source = Alone{}
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c, nil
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
	logger := slog.New(warnHandler{c.Logger.Handler()})
	m := &Member{config: c, name: c.Name}
	m.system = actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return logger }),
		actor.WithDeadLetterRequestLogging(false),
	)
	compactRegistry(m.system.ProcessRegistry)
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
	p := &provider{member: m, ctx: ctx, joined: make(chan error, 2), listening: sync.OnceFunc(grpcLogger.Unlock)}
	config := cluster.Configure(m.config.Cluster, p, &identityLookup{member: m, kind: kind, supervisor: door},
		remote.Configure(loopback, 0, remote.WithServerOptions(grpc.Creds(rejectingCredentials{insecure.NewCredentials(), p.listening}))))
	config.GossipInterval = gossipInterval
	// cluster.NewKind would wrap every message of every user in an allocating middleware, to track identities
	// that Usher does not use.
	config.Kinds[kind] = &cluster.Kind{Kind: kind, Props: props}
	m.cluster = cluster.New(m.system, config)
	m.running.Go(func() { p.start(m.cluster) })
	select {
	case err := <-p.joined:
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
func (m *Member) publishView(d *coordinator) {
	if m.config.Recorded != nil {
		for _, h := range d.recorded {
			m.config.Recorded(h)
		}
	}
	d.recorded = d.recorded[:0]
	v := newView(len(d.partitions))
	v.addresses, v.last = make(map[string]string, len(d.membership.peers)), d.last
	for p := range d.partitions {
		v.records[p] = d.partitions[p].record
		v.owners[p] = d.partitions[p].record.Owner
	}
	for _, name := range slices.Sorted(maps.Keys(d.membership.peers)) {
		peer := d.membership.peers[name].peer
		v.peers = append(v.peers, peer)
		v.addresses[name] = peer.Address
	}
	m.view.Store(v)
}

// Hold starts assigning partitions to h. Call it once, after Join.
func (m *Member) Hold(h placement.Holder) {
	l := m.loop.Load()
	if l == nil {
		panic(errors.New("cluster: Hold before Join"))
	}
	l.hold(h)
}

// Retire hands over all of this node's partitions, and returns once it has none and will get none. The error
// wraps ctx's cause if ctx ends first, or [ErrFenced] if the membership is lost first.
func (m *Member) Retire(ctx context.Context) error {
	l := m.loop.Load()
	if l == nil {
		return nil
	}
	if err := l.retire(ctx); err != nil {
		return fmt.Errorf("hand over the partitions: %w", err)
	}
	return nil
}

// LeaseLeft returns how long the lease remains valid without another acknowledged heartbeat, or 0 if it has
// expired. A membership that needs no heartbeats has centuries left.
func (m *Member) LeaseLeft() time.Duration {
	l := m.loop.Load()
	if l == nil {
		return 0
	}
	return max(0, time.Duration(l.leaseEnd.Load())-l.now())
}

// Leased reports whether this node's lease is valid now. If it is valid after an owner has read a partition's
// state, the read was current: no other node can have owned the partition meanwhile, unless it took over by
// force.
func (m *Member) Leased() bool {
	l := m.loop.Load()
	return l != nil && l.leased()
}

// ErrNotLocated is returned when an identity has no address: its partition has no owner, this node has not
// joined, or the actor kind is not registered.
var ErrNotLocated = errors.New("virtual actor not located")

// ErrJoined is returned by a second Join. To rejoin, create a new [Member].
var ErrJoined = errors.New("this node has already joined")

// ErrFenced is returned when the membership has been lost, because the other nodes consider this one dead.
// The process may rejoin as a new [Member].
var ErrFenced = errors.New("this node is fenced")

// ErrNameTaken is returned when a live node already has the name.
var ErrNameTaken = errors.New("another node has this name")

// ErrEvaluation is returned when the running nodes have a different evaluation version. Neither version may
// continue the other's work.
var ErrEvaluation = errors.New("the nodes run different evaluation versions")

// ErrNoBuckets is returned when the installation has no buckets for a cluster.
var ErrNoBuckets = errors.New("the buckets of members and partitions are missing")

// ErrLeft is returned after this node has left the cluster.
var ErrLeft = errors.New("this node has left the cluster")

// Serve ends [Config.Starting]. Call it after Join.
func (m *Member) Serve() {
	m.loop.Load().post(func(d *coordinator, _ time.Duration) { d.serve() })
}

// join registers this node with the source and starts the loop.
func (m *Member) join(ctx context.Context) error {
	self := Peer{
		Name: m.name, ID: m.system.ID, Address: m.system.Address(), Started: time.Now().UTC(),
		Evaluation: rules.EvaluationVersion, MaxLevel: int(level.Newest),
		Version: m.config.Version, Machine: m.config.Machine, Starting: m.config.Starting,
	}
	l, err := join(ctx, m.config.Source, self, m.config.Partitions, m.config.Logger, m.publishView)
	if l != nil {
		m.loop.Store(l)
	}
	return err
}
