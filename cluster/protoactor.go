package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/grpc/credentials"

	"github.com/usher-audiences/usher/bus/subject"
)

// compactRegistry leaves a new actor system's registry one of its 1,024 buckets, each of which has 32 locked
// maps. Spread over 32,768 maps, nearly every start and stop of an actor misses the CPU's caches several times.
func compactRegistry(r *actor.ProcessRegistryValue) {
	buckets := r.LocalPIDs.LocalPIDs
	for _, bucket := range buckets[1:] {
		bucket.IterCb(buckets[0].Set) // the system's own processes
	}
	r.LocalPIDs.LocalPIDs = slices.Clone(buckets[:1])
}

// provider implements protoactor's ClusterProvider.
type provider struct {
	listening func() // releases grpcLogger once the listener has accepted a connection
	member    *Member
	ctx       context.Context // of Join
	joined    chan error      // receives the result of joining, and has room for a later panic
}

// StartMember registers this node and waits until it has seen the others.
func (p *provider) StartMember(c *cluster.Cluster) error {
	if err := awaitListener(p.member.system.Address()); err != nil {
		p.member.config.Logger.Warn("the actor library's listener did not start; Usher does not use it", "err", err)
	}
	p.listening()
	err := p.member.join(p.ctx)
	if err == nil {
		host, port, _ := p.member.system.GetHostPort() // of the listener, so it is valid
		self := &cluster.Member{Id: p.member.ID(), Host: host, Port: int32(port), Kinds: c.GetClusterKinds()}
		c.MemberList.UpdateClusterTopology(cluster.Members{self})
	}
	p.joined <- err
	return nil // the library panics on an error
}

// StartClient is not used: every process of a cluster is a member.
func (p *provider) StartClient(*cluster.Cluster) error { return nil }

// Shutdown has nothing to do: Leave withdraws the member.
func (p *provider) Shutdown(bool) error { return nil }

// identityLookup implements protoactor's IdentityLookup: it maps an identity to its partition, and then to
// the owner's supervisor. It reads the Member's own view, because reading protoactor's member list during a
// topology change would deadlock.
type identityLookup struct {
	member           *Member
	kind, supervisor string
}

// Get returns the identity's address, or nil if it has none.
func (l *identityLookup) Get(ci *cluster.ClusterIdentity) *actor.PID {
	token, err := subject.Encode(ci.Identity)
	if err != nil || ci.Kind != l.kind {
		return nil
	}
	v := l.member.view.Load()
	owner := v.owners[subject.Partition(token, len(v.owners))]
	address, ok := v.addresses[owner]
	if !ok {
		return nil
	}
	return actor.NewPID(address, l.supervisor)
}

// RemovePid does nothing, because addresses are computed and not cached.
func (l *identityLookup) RemovePid(*cluster.ClusterIdentity, *actor.PID) {}

// Setup does nothing.
func (l *identityLookup) Setup(*cluster.Cluster, []string, bool) {}

// Shutdown does nothing.
func (l *identityLookup) Shutdown() {}

// warnHandler drops records below warning level, which only describe protoactor's internals.
type warnHandler struct{ slog.Handler }

func (w warnHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && w.Handler.Enabled(ctx, l)
}

func (w warnHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnHandler{w.Handler.WithAttrs(attrs)}
}

func (w warnHandler) WithGroup(name string) slog.Handler {
	return warnHandler{w.Handler.WithGroup(name)}
}

// gossipInterval is protoactor's gossip period. Gossip cannot be disabled, and nothing here depends on it.
const gossipInterval = 2 * time.Second

// loopback is protoactor's listen address. It does not start without a listener.
const loopback = "127.0.0.1"

// rejectingCredentials closes every connection at once, because protoactor does not authenticate callers and
// panics on some calls. It also keeps gRPC from logging a stray connection, such as one meant for the port's
// previous server, while another Member in this process replaces the logger.
type rejectingCredentials struct {
	credentials.TransportCredentials
	accepted func() // called for each connection
}

// ServerHandshake implements [credentials.TransportCredentials].
func (r rejectingCredentials) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	r.accepted()
	return nil, nil, io.EOF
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
			p.joined <- fmt.Errorf("start the cluster member: %v\n%s", r, debug.Stack())
		}
	}()
	c.StartMember()
	p.member.started = true
}

// listenerTimeout bounds the wait for protoactor's listener.
const listenerTimeout = 10 * time.Second

// awaitListener waits until protoactor's listener has accepted a connection, which [rejectingCredentials]
// closes at once. The listener starts in a goroutine that cannot be awaited otherwise, and reads a variable
// that this process's next Member sets.
func awaitListener(address string) error {
	conn, err := net.DialTimeout("tcp", address, listenerTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	if err := conn.SetReadDeadline(time.Now().Add(listenerTimeout)); err != nil {
		return err
	}
	if _, err = conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
