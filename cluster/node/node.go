package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrStorage is why a node ends whose own server has stopped storing. Nothing but
// a new start heals that, also when the disk has room again.
var ErrStorage = errors.New("the embedded NATS server has stopped storing data and needs a restart")

// Node is everything that runs in one process, in the order it is started. It
// is safe for concurrent use.
type Node struct {
	config       Config
	log          *slog.Logger
	server       *embedded.Server // nil with an external server
	conn         *bus.Conn
	access       bus.Config // how conn was made
	installation bus.Installation
	revision     uint64 // of the audiences that were applied at the start
	observing    observing
	metrics      *prometheus.Registry
	services     *services
	started      time.Time
	rates        *rates
	trend        *Trend
	destinations *destination.Service
	syncs        *syncs.Service
	strays       atomic.Uint64 // messages on the subject of no key that this node has rejected
	applyBlocked atomic.Bool   // stored resources kept the start-up definitions from being applied

	current   atomic.Pointer[tenure] // nil before the first, and between two
	joined    bool                   // has been a member
	rejoins   atomic.Uint64          // memberships that were lost
	restPause time.Duration          // before the next one

	end     context.CancelFunc // of run
	running sync.WaitGroup
	sending sync.WaitGroup // the destinations and syncs, whose last requests must not delay the handover
	caught  chan struct{}  // closed when the node has been ready
	lost    chan struct{}  // has one if something stored was found to be gone
	failure chan struct{}  // closed when the node cannot go on
	failing sync.Once
	cause   error // why; set before failure is closed

	stopOnce sync.Once
	stopErr  error
}

// Start starts the server, if there is none elsewhere, sets up the
// installation, applies the audiences and joins the cluster. It does not wait
// until the partitions have caught up with their logs: see
// [Node.AwaitReady]. Ctx bounds the start only; the node runs until
// [Node.Stop].
//
// The error wraps a *net.OpError if Listen cannot be had, [embedded.ErrInUse]
// for a data directory in use, [cluster.ErrNameTaken],
// [cluster.ErrEvaluation] and [bus.ErrEvaluation] where nodes run that decide
// by another build's rules, and what [bus.Connect] and [bus.Definitions.Apply]
// say.
func Start(ctx context.Context, c Config) (*Node, error) {
	c = c.withDefaults()
	n := &Node{
		config: c, log: c.Logger, started: time.Now(), observing: newObserving(c.Tracer), trend: newTrend(),
		end: func() {}, caught: make(chan struct{}), lost: make(chan struct{}, 1), failure: make(chan struct{}),
	}
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop(ctx))
	}
	var background context.Context
	background, n.end = context.WithCancel(context.Background())
	n.running.Go(func() { n.run(background) })
	n.sending.Go(func() { n.destinations.Run(background) })
	n.sending.Go(func() { n.syncs.Run(background) })
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	want := n.config.wantedInstallation()
	if err := n.config.Retention.CheckAnonymous(max(want.ForgetAnonymous, 0)); err != nil { // before anything is stored
		return err
	}
	if err := n.connect(ctx); err != nil {
		return err
	}
	err := n.conn.Definitions().CheckAge(ctx)
	if errors.Is(err, bus.ErrTooOld) { // Install reports or retries the others
		return err
	}
	if n.installation, err = n.conn.Install(ctx, want); err != nil {
		return err
	}
	if err := n.config.Retention.Check(n.installation); err != nil {
		return err
	}
	evaluation, err := n.conn.Definitions().Evaluation(ctx)
	if errors.Is(err, bus.ErrEvaluation) {
		return err
	}
	if err := history.NoteRetention(ctx, n.conn, n.config.Retention.Keep); err != nil {
		n.log.Warn("the retention was not recorded, so reports of history may be wrong", "err", err)
	}
	upgrade := evaluation != 0 && evaluation != rules.EvaluationVersion
	if !upgrade {
		if err := n.define(ctx); err != nil {
			return err
		}
	}
	n.conn.ReadClock(ctx)
	if err := n.join(ctx); err != nil {
		return err
	}
	if upgrade { // nobody changes definitions before the nodes of another build have gone
		if err := n.define(ctx); err != nil {
			return err
		}
	}
	n.destinations = destination.NewService(n.conn, destination.ServiceConfig{Open: n.config.OpenDestination, Peers: n.peerIDs, Logger: n.log})
	n.syncs = syncs.NewService(n.conn, syncs.Config{Engine: n.config.SyncEngine, Node: n.config.Name, Logger: n.log})
	n.metrics = newMetrics(n.observed, n.observing)
	n.metrics.MustRegister(newDestinationCollector(n.destinationStatuses), newSyncCollector(n.syncStatuses))
	n.rates = startRates(func() actors.PartitionCounts { return n.Status().Total }, n.observing.waits, n.observing.late)
	n.services, err = startServices(n)
	return err
}

// takeOver makes the installation one of this build's evaluation, now that no node of
// another one runs.
func (n *Node) takeOver(ctx context.Context) error {
	before, err := n.conn.Definitions().TakeOver(ctx)
	if err == nil && before != 0 && before != rules.EvaluationVersion {
		n.log.Info("upgrading from another evaluation version: re-evaluating all users, active ones first",
			"before", before, "evaluation", rules.EvaluationVersion)
	}
	return err
}

// connect connects, to an embedded server if none is named.
func (n *Node) connect(ctx context.Context) error {
	if n.config.NATS != nil {
		return n.dial(ctx, *n.config.NATS)
	}
	server := n.config.Server
	if err := n.embed(ctx, server); err != nil {
		return err
	}
	existing, err := n.conn.Partitions(ctx)
	if err != nil || existing == 0 || existing == orSixteen(server.Partitions) || n.config.Installation.Partitions != 0 {
		return err // Install says what is wrong with another number of partitions
	}
	// The data directory was made with another number of partitions, and
	// nobody asked for this one: begin again with the right one.
	server.Partitions = existing
	return n.embedAgain(ctx, server)
}

func orSixteen(partitions int) int {
	if partitions == 0 {
		return 16
	}
	return partitions
}

func (n *Node) embed(ctx context.Context, server embedded.Config) error {
	if err := checkPort(server.Listen); err != nil {
		return err
	}
	var err error
	if n.server, err = embedded.Start(server); err != nil {
		return err
	}
	// No URL: with TLS its scheme would have this connection, which leaves no
	// process, verify a certificate that may be meant for other names.
	self := n.server.Credentials()
	err = n.dial(ctx, bus.Config{
		InProcess: n.server.InProcess(),
		User:      self.User, Password: self.Password, Token: self.Token, Logger: server.Logger,
	})
	if err != nil {
		return err
	}
	if recovered, err := n.conn.Recover(ctx, n.server.Unread()); recovered == 0 || err != nil {
		return err
	}
	return n.embedAgain(ctx, server) // for the consumers of what it knows now
}

// embedAgain starts the server once more.
func (n *Node) embedAgain(ctx context.Context, server embedded.Config) error {
	if err := n.disconnect(); err != nil {
		return err
	}
	n.conn, n.server = nil, nil
	return n.embed(ctx, server)
}

func (n *Node) dial(ctx context.Context, c bus.Config) error {
	c.Name = bus.NodeName
	c.Acknowledged = func(t *membership.Transition, stored int64) { n.observing.acknowledged(t, stored, n.conn.Now()) }
	if n.config.Tracer != nil {
		c.Tracer = n.config.Tracer
	}
	n.access = c
	var err error
	n.conn, err = bus.Connect(ctx, c)
	return err
}

// checkPort finds a used port before the server waits for it in vain.
func checkPort(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// readyPause is how often readiness is looked at, and recoveringPause how
// often it is said that there is none yet.
const (
	readyPause      = 10 * time.Millisecond
	recoveringPause = 2 * time.Second
)

// run keeps the node a member, and what it owns in order, until ctx ends.
func (n *Node) run(ctx context.Context) {
	look := time.NewTicker(readyPause)
	defer look.Stop()
	said := time.Now()
	var keeping sync.WaitGroup
	defer keeping.Wait()
	keeping.Go(func() { n.conn.KeepTime(ctx) })
	keeping.Go(func() { n.keepWhole(ctx) })
	stored, _ := n.conn.Transitions(ctx) // else it is known later
	keeping.Go(func() { n.keepReconciled(ctx, stored) })
	for {
		select {
		case <-ctx.Done():
			return
		case err := <-n.failed():
			if err = n.rejoin(ctx, err); err != nil && ctx.Err() == nil {
				n.fail(err)
				return
			}
		case why := <-n.broken():
			n.fail(fmt.Errorf("%w: %s", ErrStorage, why))
			return
		case <-look.C:
			if n.caughtUp() == nil { // not Ready: retention must start even if a log is full
				look.Stop()
				close(n.caught)
				keeping.Go(func() { n.retain(ctx) })
				keeping.Go(func() { n.follow(ctx) })
			} else if time.Since(said) > recoveringPause {
				said = time.Now()
				n.sayRecovering()
			}
		}
	}
}

// fail takes note that the node cannot go on, and why first.
func (n *Node) fail(err error) {
	n.failing.Do(func() {
		n.cause = err
		close(n.failure)
	})
}

// broken tells that the server inside the process stores nothing any more.
func (n *Node) broken() <-chan string {
	if n.server == nil {
		return nil
	}
	return n.server.Broken()
}

func (n *Node) sayRecovering() {
	s, serving, anew := n.Status(), 0, actors.UpgradeStatus{}
	for _, p := range s.Partitions {
		if p.State == "serving" {
			serving++
		}
		if p.Upgrade != nil {
			anew.Keys += p.Upgrade.Keys
			anew.Left += p.Upgrade.Left
		}
	}
	if anew.Keys > 0 {
		n.log.Info("upgrading: re-evaluating users", "left", anew.Left, "users", anew.Keys)
	}
	n.log.Info("recovering", "serving", serving, "partitions", len(s.Partitions), "lag", s.Total.Lag)
}

// retain forgets what is old, now and then. Each node does it for what it
// owns.
func (n *Node) retain(ctx context.Context) {
	retention := n.config.Retention
	retention.Owns = n.owns
	// On a membership's bus it would end with it.
	keeper, err := n.conn.Open(ctx)
	if err == nil {
		defer keeper.Close()
		err = keeper.Retain(ctx, retention)
	}
	if err != nil && ctx.Err() == nil {
		n.log.Error("retention is not running", "err", err)
	}
}

func (n *Node) owns(p int) bool {
	m := n.current.Load()
	return m != nil && m.member.Owner(p).ID == m.member.ID()
}

// AwaitReady waits until the node is a member and every partition that belongs
// to it has caught up with its log. It returns the error of [Node.Err] when it
// will never be.
func (n *Node) AwaitReady(ctx context.Context) error {
	select {
	case <-n.caught:
		return nil
	case <-n.failure:
		return n.cause
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Failed is closed when the node cannot go on, because a partition failed too
// often, its server has stopped storing ([ErrStorage]), or the installation has lost a
// stream ([bus.ErrIncomplete]). [Node.Err] says why, and the node is to be stopped.
func (n *Node) Failed() <-chan struct{} { return n.failure }

// Err returns nil until the node has failed.
func (n *Node) Err() error {
	select {
	case <-n.failure:
		return n.cause
	default:
		return nil
	}
}

// Stop hands the partitions over, within ctx, and ends everything. Nothing is
// lost if ctx ends first: the error then wraps [actors.ErrNotDrained], and the
// next owner reads again what was not saved. Further calls wait for the first
// and return its result.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() { n.stopErr = n.shutDown(ctx) })
	return n.stopErr
}

func (n *Node) shutDown(ctx context.Context) error {
	if n.services != nil {
		n.services.batches.Drain()
	}
	n.end()
	n.running.Wait()
	err := n.drain(ctx)
	n.sending.Wait()
	if n.services != nil {
		err = errors.Join(err, n.services.stop())
	}
	if n.rates != nil {
		n.rates.stop()
	}
	if m := n.current.Swap(nil); m != nil {
		m.close()
	}
	return errors.Join(err, n.disconnect())
}

// disconnect ends connection and server.
func (n *Node) disconnect() error {
	if n.conn != nil {
		n.conn.Close()
	}
	if n.server == nil {
		return nil
	}
	return n.server.Shutdown()
}

// drain hands the partitions over. A membership that has been lost meanwhile
// has nothing to hand over. The services go on until the others answer in this
// node's place, and the membership stays where it is: health checks read it
// until the very end.
func (n *Node) drain(ctx context.Context) error {
	m := n.current.Load()
	if m == nil {
		return nil
	}
	quiet := n.sayDraining()
	defer quiet()
	err := m.actors.Drain(ctx)
	if evicted(err) {
		n.log.Warn("evicted during shutdown; other nodes replay the unsaved messages, and nothing is lost", "cause", err)
		return nil
	}
	return err
}

// evicted reports whether a drain failed only because the membership was lost
// in the midst of it.
func evicted(err error) bool {
	return errors.Is(err, cluster.ErrFenced) && !errors.Is(err, actors.ErrRunning)
}

// sayDraining reports each second how much is left, until the function it
// returns is called.
func (n *Node) sayDraining() (stop func()) {
	n.log.Info("draining", "partitions", len(n.Status().Partitions))
	ctx, cancel := context.WithCancel(context.Background())
	var saying sync.WaitGroup
	saying.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				s := n.Status()
				n.log.Info("still draining", "partitions", len(s.Partitions), "sessions", s.Total.Sessions, "held", s.Total.Held, "unacknowledged", s.Total.Unacknowledged)
			}
		}
	})
	return func() {
		cancel()
		saying.Wait()
	}
}

// failed tells why the current membership cannot go on.
func (n *Node) failed() <-chan error {
	m := n.current.Load()
	if m == nil {
		return nil
	}
	return m.actors.Failed()
}

// Name is the node's among the nodes.
func (n *Node) Name() string { return n.config.Name }

// URL is where clients connect.
func (n *Node) URL() string {
	if n.server != nil {
		return n.server.ClientURL()
	}
	return n.conn.NATS().ConnectedUrlRedacted()
}

// Conn is the node's connection, which ends with it: for definitions, and for
// questions.
func (n *Node) Conn() *bus.Conn { return n.conn }

// Examine looks at the servers and at the installation with the node's own rights,
// over connections of its own: see [bus.Examine].
func (n *Node) Examine(ctx context.Context) []bus.Finding {
	c := n.access
	if n.server != nil {
		_, address, _ := strings.Cut(n.server.ClientURL(), "://")
		c.URL = "nats://" + address // to name it: within the process nobody dials
	}
	return append(bus.Examine(ctx, c), doctor.ExamineProduct(ctx, n.conn, n.destinations)...)
}

// Installation is what the node found, or made.
func (n *Node) Installation() bus.Installation { return n.installation }

// Peers are the members of the cluster, by name, this node among them; none
// between two memberships.
func (n *Node) Peers() []cluster.Peer {
	if m := n.current.Load(); m != nil {
		return m.member.Peers()
	}
	return nil
}

// Status tells how the node stands. Between two memberships it owns nothing.
func (n *Node) Status() actors.Status {
	s := actors.Status{Member: n.config.Name}
	if m := n.current.Load(); m != nil {
		settled := n.settled(m) // before it is asked whether all that it has is served
		s = m.actors.Status()
		s.Ready = s.Ready && settled
	}
	if strays := n.strays.Load(); strays > 0 {
		if s.RejectedBy == nil {
			s.RejectedBy = make(map[string]uint64)
		}
		s.RejectedBy[membership.ReasonBadSubject] = strays
		s.Total.Rejected += strays
	}
	if n.applyBlocked.Load() {
		if s.Alarms == nil {
			s.Alarms = make(map[partition.AlarmKind]uint64)
		}
		s.Alarms[alarmApplyBlocked] = 1
	}
	return s
}

// Ready says why not every partition of the node is served now, or nil.
func (n *Node) Ready() error {
	if err := n.caughtUp(); err != nil {
		return err
	}
	for _, p := range n.Status().Partitions {
		if p.Stalled {
			return fmt.Errorf("the log of partition %d rejects writes (full or unavailable): timed entries and exits are delayed", p.Partition)
		}
	}
	return nil
}

// caughtUp returns nil once the node has read the logs of all its partitions.
func (n *Node) caughtUp() error {
	if err := n.Err(); err != nil {
		return err
	}
	if err := n.conn.Connected(); err != nil {
		return err
	}
	m := n.current.Load()
	switch {
	case m == nil:
		return errors.New("not a member of the cluster")
	case !n.settled(m):
		return errors.New("waiting for partitions to be handed over to this node")
	case !m.actors.Ready():
		return errors.New("partitions are catching up with their logs, or draining")
	}
	for _, p := range m.actors.Status().Partitions {
		if p.Revision < n.revision { // an event that comes now would not count for a new audience
			return fmt.Errorf("partition %d has not activated revision %d yet", p.Partition, n.revision)
		}
	}
	return nil
}

// Alive says why the process can no longer do its work, or nil.
func (n *Node) Alive() error {
	if err := n.Err(); err != nil {
		return err
	}
	for _, p := range n.Status().Partitions {
		if p.State == "failed" {
			return fmt.Errorf("partition %d failed too often", p.Partition)
		}
	}
	return nil
}
