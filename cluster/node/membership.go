package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/cluster/recorded"
)

// tenure is one time that the process is a member of the cluster, from
// joining until it leaves or is fenced. What it asked of the bus is answered
// to nobody else.
type tenure struct {
	began  time.Time
	bus    *bus.Bus
	cancel context.CancelFunc // ends the bus
	member *cluster.Member
	actors *actors.Node
	asked  *nats.Subscription // what other nodes ask of this one
	has    atomic.Bool        // what belongs to it: see settled
}

// join makes the process a member. ctx bounds the joining only.
func (n *Node) join(ctx context.Context) error {
	m := &tenure{began: time.Now()}
	err := n.enter(ctx, m)
	if err != nil {
		m.close()
		return err
	}
	n.current.Store(m)
	if n.services != nil {
		err = n.services.listen(m)
	}
	n.joined = true
	return err
}

func (n *Node) enter(ctx context.Context, m *tenure) error {
	// Not the caller's context: it may end at a signal, and draining needs the
	// bus.
	background, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	var err error
	if m.bus, err = n.conn.Open(background); err != nil {
		return err
	}
	m.member, err = cluster.New(cluster.Config{
		Name: n.config.Name, Partitions: n.installation.Partitions, Version: ThisBuild().Version, Logger: n.log,
		Machine:  MachineName(),
		Recorded: n.observing.recorded,
		Source:   &cluster.NATS{Conn: n.conn.NATS(), Lease: n.config.Lease, Fresh: n.server != nil && !n.joined},
	})
	if err != nil {
		return err
	}
	m.actors, err = actors.Start(ctx, actors.Config{
		Bus: m.bus, Cluster: m.member, Partitions: n.installation.Partitions,
		SessionsMax: n.config.SessionsMax, Keep: cmp.Or(n.config.Retention.Keep, bus.KeepDefault),
		Session:   recorded.SessionConfig(&n.installation),
		Reconcile: n.server != nil, Now: n.conn.Now, Joined: func(ctx context.Context) error { return n.upgrade(ctx, m.bus) }, Lost: n.lose,
		Logger: n.log, Tracer: n.observing.tracer, Observer: n.observing, PublishAttributes: n.publishAttributes, PublishHeldOut: n.publishHeldOut,
		CheckpointEvery: n.config.CheckpointEvery, RescanAfter: n.config.Retention.OwnerPause,
	})
	return err
}

// upgrade takes the installation over and shards its snapshots, before any partition runs.
func (n *Node) upgrade(ctx context.Context, b *bus.Bus) error {
	if err := n.takeOver(ctx); err != nil {
		return err
	}
	shards, err := b.ShardSnapshots(ctx)
	if err == nil && shards != n.installation.SnapshotShards { // only at the start, before anything reads it
		n.installation.SnapshotShards = shards
	}
	return err
}

// close ends what is left of a membership.
func (m *tenure) close() {
	if m.asked != nil {
		_ = m.asked.Unsubscribe() // fails only when the connection is closed
	}
	if m.bus != nil {
		m.cancel()
		m.bus.Close()
	}
}

// A process that lost its membership waits before it comes back, longer each
// time if that does not last.
const (
	restMin    = 100 * time.Millisecond
	restMax    = 10 * time.Second
	stableFrom = time.Minute
)

// rejoin comes back as a new member after the membership was lost, and tries
// until it is or ctx ends. Any other failure than that is returned.
func (n *Node) rejoin(ctx context.Context, cause error) error {
	if !errors.Is(cause, actors.ErrFenced) {
		return cause
	}
	for {
		n.leave(ctx)
		n.log.Warn("rejoining the cluster", "cause", cause, "after", n.restPause.String(), "times", n.rejoins.Load())
		select {
		case <-time.After(n.restPause):
		case <-ctx.Done():
			return ctx.Err()
		}
		switch cause = n.join(ctx); {
		case cause == nil:
			n.log.Info("rejoined the cluster", "member", n.config.Name)
			return nil
		case errors.Is(cause, cluster.ErrEvaluation): // another build has taken over meanwhile
			return cause
		}
	}
}

// leave ends a membership that was lost, if there is one, and decides how
// long to rest.
func (n *Node) leave(ctx context.Context) {
	n.restPause = min(max(2*n.restPause, restMin), restMax)
	m := n.current.Swap(nil)
	if m == nil {
		return
	}
	n.rejoins.Add(1)
	if time.Since(m.began) > stableFrom {
		n.restPause = restMin
	}
	if err := m.actors.Drain(ctx); err != nil {
		n.log.Warn("could not clean up after losing cluster membership", "err", err)
	}
	m.close()
}

// settleMax bounds how long a new member waits for partitions that others are to hand
// over.
const settleMax = 5 * time.Second

// settled tells whether a member has got the partitions that placement gives it. Until
// then it looks like one that rightly has none. What comes or goes later does not count.
func (n *Node) settled(m *tenure) bool {
	if m.has.Load() {
		return true
	}
	var names []string
	for _, p := range m.member.Peers() {
		if !p.Leaving {
			names = append(names, p.Name)
		}
	}
	taken := make([]bool, n.installation.Partitions)
	for _, p := range m.actors.Status().Partitions {
		taken[p.Partition] = true
	}
	self, owners, late := m.member.Name(), m.member.Owners(), time.Since(m.began) > settleMax
	for p, name := range placement.Assign(owners, names) {
		others := owners[p] != self && slices.Contains(names, owners[p])
		if name == self && !taken[p] && (!others || !late) {
			return false
		}
	}
	m.has.Store(len(names) > 0)
	return len(names) > 0
}

// errNoMember is returned between two memberships.
var errNoMember = fmt.Errorf("%w: this node is not a member of the cluster", actors.ErrUnavailable)

// MachineName names the machine, or the container, that the process runs on,
// and is empty where the system does not tell.
func MachineName() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	host, hostErr := os.Hostname()
	if err != nil || hostErr != nil {
		return ""
	}
	return host + " " + strings.TrimSpace(string(boot))
}
