package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// memberTerm is one cluster membership of the process, from joining until it leaves or is fenced. It has its
// own bus, so that late responses never reach the next term.
type memberTerm struct {
	began    time.Time
	bus      *bus.Bus
	cancel   context.CancelFunc // stops the bus
	member   *cluster.Member
	actors   *actors.Node
	requests *nats.Subscription        // for requests from other nodes
	serving  atomic.Pointer[time.Time] // when it asked for its partitions; nil while it fills its local copy
	settled  atomic.Bool               // it has received its initial partitions: see settled

	successors atomic.Pointer[[]cluster.Peer] // the other nodes, once this one has drained; nil until then

	indexing sync.Mutex // orders the changes of indexed
	indexed  []string   // the traits of its address index
}

// join starts a new term. ctx bounds only the joining.
func (n *Node) join(ctx context.Context) error {
	m := &memberTerm{began: time.Now()}
	err := n.startTerm(ctx, m)
	if err != nil {
		m.close()
		return err
	}
	n.term.Store(m)
	if n.services != nil {
		err = n.services.listen(m)
	}
	n.joined = true
	return err
}

func (n *Node) startTerm(ctx context.Context, m *memberTerm) error {
	// The caller's context may end at a signal, and the drain still needs the bus.
	background, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	var err error
	if m.bus, err = n.conn.Open(background); err != nil {
		return err
	}
	m.member, err = cluster.New(cluster.Config{
		Name: n.config.Name, Partitions: n.installation.Partitions, Version: ThisBuild().Version, Logger: n.log,
		Machine: MachineName(), Starting: n.fillsFirst(),
		Recorded: n.instruments.recorded,
		Source:   &cluster.NATS{Conn: n.conn.NATS(), Lease: n.config.Lease, Fresh: n.server != nil && !n.joined},
	})
	if err != nil {
		return err
	}
	m.actors, err = actors.Start(ctx, actors.Config{
		Bus: m.bus, Cluster: m.member, Partitions: n.installation.Partitions,
		SessionsMax: n.config.SessionsMax, Keep: n.config.Retention.Keep,
		Session:   recorded.SessionConfig(&n.installation),
		Reconcile: n.server != nil && (!n.intact || n.joined), Now: n.conn.Now, Joined: func(ctx context.Context) error { return n.prepare(ctx, m) }, Lost: n.noteDataLoss,
		Logger: n.log, Tracer: n.instruments.tracer, Observer: n.instruments, PublishAttributes: n.publishAttributes, PublishHeldOut: n.publishHeldOut,
		CheckpointEvery: n.config.CheckpointEvery, RescanAfter: n.config.Retention.OwnerPause,
	})
	if err == nil && n.fillsFirst() {
		go n.fillAndServe(background, m)
	} else {
		m.serving.Store(&m.began)
	}
	return err
}

// prepare runs after the node has joined, and before it takes any partition.
func (n *Node) prepare(ctx context.Context, m *memberTerm) error {
	if err := n.checkNoActivity(ctx); err != nil {
		return err
	}
	if err := n.upgrade(ctx, m.bus); err != nil {
		return err
	}
	n.keepLocalCopy(ctx, m)
	return nil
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

// close releases a term's subscription and bus.
func (m *memberTerm) close() {
	if m.requests != nil {
		_ = m.requests.Unsubscribe() // fails only when the connection is closed
	}
	if m.bus != nil {
		m.cancel()
		m.bus.Close()
	}
}

// A node that has lost its membership rejoins with exponential backoff. A term that lasted stableAfter resets
// the delay.
const (
	rejoinDelayMin = 100 * time.Millisecond
	rejoinDelayMax = 10 * time.Second
	stableAfter    = time.Minute
)

// rejoin starts a new term after the node was fenced, and retries until it succeeds or ctx ends. Any other
// cause is returned.
func (n *Node) rejoin(ctx context.Context, cause error) error {
	if !errors.Is(cause, actors.ErrFenced) {
		return cause
	}
	for {
		n.leave(ctx)
		delay := retry.Backoff(n.rejoinAttempts, rejoinDelayMin, rejoinDelayMax)
		n.rejoinAttempts++
		n.log.Warn("rejoining the cluster", "cause", cause, "after", delay.String(), "times", n.rejoins.Load())
		if retry.Sleep(ctx, delay) != nil {
			return ctx.Err()
		}
		cause = n.join(ctx)
		switch {
		case cause == nil:
			n.log.Info("rejoined the cluster", "member", n.config.Name)
			return nil
		case errors.Is(cause, cluster.ErrEvaluation), errors.Is(cause, bus.ErrEvaluation): // another release has taken over meanwhile
			return cause
		case errors.Is(cause, errNoActivityChanged):
			return cause
		}
	}
}

// leave cleans up the lost term, if there is one. A stable term resets the backoff.
func (n *Node) leave(ctx context.Context) {
	m := n.term.Swap(nil)
	if m == nil {
		return
	}
	n.rejoins.Add(1)
	if time.Since(m.began) > stableAfter {
		n.rejoinAttempts = 0
	}
	if err := m.actors.Drain(ctx); err != nil {
		n.log.Warn("could not clean up after losing cluster membership", "err", err)
	}
	m.close()
}

// settleMax bounds how long a new node waits for other nodes to hand over partitions.
const settleMax = 5 * time.Second

// settled reports whether a term has received the partitions that placement assigns to it. Without this
// check, a node that is still waiting would look like a ready node with no partitions. Once true, it stays
// true.
func (n *Node) settled(m *memberTerm) bool {
	if m.settled.Load() {
		return true
	}
	serving := m.serving.Load()
	if serving == nil {
		return false
	}
	var names []string
	for _, p := range m.member.Peers() {
		if !p.Leaving && (!p.Starting || p.Name == m.member.Name()) {
			names = append(names, p.Name)
		}
	}
	taken := make([]bool, n.installation.Partitions)
	for _, p := range m.actors.Status().Partitions {
		taken[p.Partition] = true
	}
	self := m.member.Name()
	owners := m.member.Owners()
	late := time.Since(*serving) > settleMax
	for p, name := range placement.Assign(owners, names) {
		others := owners[p] != self && slices.Contains(names, owners[p])
		if name == self && !taken[p] && (!others || !late) {
			return false
		}
	}
	m.settled.Store(len(names) > 0)
	return len(names) > 0
}

// errNoMember is returned while the node is rejoining.
var errNoMember = fmt.Errorf("%w: this node is not a member of the cluster", actors.ErrUnavailable)

// MachineName identifies the machine or container that runs the process. It is empty if the system does not
// provide a boot ID and host name.
func MachineName() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	host, hostErr := os.Hostname()
	if err != nil || hostErr != nil {
		return ""
	}
	return host + " " + strings.TrimSpace(string(boot))
}

// publishHeldOut publishes a transition of a held-out user. It is not stored, and a lost one
// is not retried: reports read the user's state.
func (n *Node) publishHeldOut(t *membership.Transition) {
	token, err := subject.Encode(string(t.Key))
	if err == nil {
		published := membership.Published{Transition: *t}
		err = n.conn.NATS().Publish(subject.HeldOut(string(t.Audience), token), published.AppendJSON(nil))
	}
	if err != nil {
		n.log.Debug("could not publish a held-out transition", "err", err)
	}
}

// takeOver records this build's evaluation version in the installation. No node of another version may be
// running.
func (n *Node) takeOver(ctx context.Context) error {
	before, err := n.conn.Definitions().TakeOver(ctx)
	if err == nil && before != 0 && before != rules.EvaluationVersion {
		n.log.Info("upgrading from another evaluation version: re-evaluating all users, active ones first",
			"before", before, "evaluation", rules.EvaluationVersion)
	}
	return err
}

// publishAttributes publishes a user's public attributes. A lost update is not retried:
// subscribers also poll.
func (n *Node) publishAttributes(key membership.UserKey, update []byte) {
	token, err := subject.Encode(string(key))
	if err == nil {
		err = n.conn.NATS().Publish(subject.Attributes(token), update)
	}
	if err != nil {
		n.log.Debug("could not publish an attribute update", "err", err)
	}
}
