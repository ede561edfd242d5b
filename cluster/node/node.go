package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrStorage is the failure of a node whose embedded server has stopped storing data. Only a restart repairs
// it, even after disk space has been freed.
var ErrStorage = errors.New("the embedded NATS server has stopped storing data and needs a restart")

// Node is a running Usher node. It is safe for concurrent use.
type Node struct {
	config        Config
	log           *slog.Logger
	server        *embedded.Server // nil with an external server
	conn          *bus.Conn
	connConfig    bus.Config // the settings of conn
	installation  bus.Installation
	revision      uint64 // of the definitions that were applied at start
	instruments   instruments
	metrics       *prometheus.Registry
	services      *services
	started       time.Time
	upgradeWait   *upgradeWait
	rates         *rates
	trend         *Trend
	destinations  *destination.Service
	syncs         *syncs.Service
	intake        *intake.Watcher
	secrets       *secret.Store
	addressSecret address.Secret
	strays        atomic.Uint64 // messages that this node rejected because their subject has no valid key
	unreadable    atomic.Uint64 // stored secrets that this node cannot decrypt
	applyBlocked  atomic.Bool   // stored resources kept the start-up definitions from being applied
	intact        bool          // the embedded server's files were as a clean stop had left them
	finalized     atomic.Bool   // the installation is known to have the newest level
	sawLoss       atomic.Bool   // the node has detected data loss

	term           atomic.Pointer[memberTerm] // nil while the node is not in the cluster
	joined         bool                       // the node has joined at least once
	rejoins        atomic.Uint64              // the number of lost memberships
	rejoinAttempts int                        // since the last stable term; sets the backoff

	cancel   context.CancelFunc // cancels run
	running  sync.WaitGroup
	sending  sync.WaitGroup  // the destinations and syncs, whose last requests must not delay the handover
	ready    chan struct{}   // closed when the node first becomes ready
	served   atomic.Bool     // set by then, and earlier in an upgrade: see responsive
	dataLost chan struct{}   // signals that stored data is missing; capacity 1
	failure  context.Context // ends with the first error that the node cannot survive
	fail     context.CancelCauseFunc

	lastStored atomic.Pointer[time.Time] // when storing last returned nil

	stopping atomic.Bool
	stopOnce sync.Once
	stopErr  error
}

// Start starts the embedded server unless c.NATS is set, sets up the installation, applies the definitions
// and joins the cluster. It does not wait for the partitions to catch up with their logs: see
// [Node.AwaitReady]. ctx bounds only the start; the node runs until [Node.Stop].
//
// The error wraps a *net.OpError if the listen address is unavailable, [embedded.ErrInUse] if the data
// directory is in use, [cluster.ErrNameTaken], [cluster.ErrEvaluation] or [bus.ErrEvaluation] if nodes of
// another evaluation version are running, or an error of [bus.Connect] or [bus.Definitions.Apply].
func Start(ctx context.Context, c Config) (*Node, error) {
	c = c.withDefaults()
	wait := &upgradeWait{limit: c.UpgradeWait}
	for {
		n, err := startOnce(ctx, c, wait)
		if err == nil || c.NATS == nil || !wait.outlasts(err) {
			return n, err
		}
		if retry.Sleep(ctx, admissionPollEvery) != nil {
			return nil, err
		}
		c.Logger.Warn("the upgrade could not begin; trying again", "err", err)
	}
}

func startOnce(ctx context.Context, c Config, wait *upgradeWait) (*Node, error) {
	n := &Node{
		config: c, log: c.Logger, started: time.Now(), instruments: newInstruments(c.Tracer), trend: newTrend(),
		cancel: func() {}, ready: make(chan struct{}), dataLost: make(chan struct{}, 1), upgradeWait: wait,
	}
	n.lastStored.Store(&n.started)
	n.failure, n.fail = context.WithCancelCause(context.Background())
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop(ctx))
	}
	var background context.Context
	background, n.cancel = context.WithCancel(context.Background())
	n.running.Go(func() { n.run(background) })
	n.sending.Go(func() { n.destinations.Run(background) })
	n.sending.Go(func() { n.syncs.Run(background) })
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	keys := n.config.secretKeys()
	if err := keys.Check(); err != nil {
		return err
	}
	if keys.Exposed() {
		n.log.Warn("every user of this machine can read the key of the stored secrets; run chmod 600 on it", "file", keys.File)
	}
	if n.config.NATS == nil {
		n.config.Retention.StoppedServer, n.intact = stoppedCleanly(n.config.Server.Data)
	}
	if err := n.connect(ctx); err != nil {
		return err
	}
	upgrade, err := n.install(ctx)
	if err != nil {
		return err
	}
	if !upgrade {
		if err := n.applyDefinitions(ctx); err != nil {
			return err
		}
	}
	n.conn.ReadClock(ctx)
	n.intake = intake.NewWatcher(ctx, n.conn.NATS(), intake.Config{
		Partitions: n.installation.Partitions, Now: n.conn.Now, Serving: n.served.Load, Logger: n.log,
	})
	if err := n.join(ctx); err != nil {
		return err
	}
	if upgrade { // definitions may change only after the other version's nodes have stopped
		if err := n.applyDefinitions(ctx); err != nil {
			return err
		}
	}
	if n.addressSecret, err = n.conn.Definitions().AddressSecret(ctx); err != nil {
		return err
	}
	n.secrets = secret.NewStore(n.conn, keys)
	n.syncs = syncs.NewService(n.conn, syncs.Config{
		Engine: n.config.SyncEngine, Secrets: n.secrets, Node: n.config.Name, Logger: n.log, Revisions: n.revisions,
	})
	n.metrics = newMetrics(n.scrapeStatus, n.instruments)
	n.metrics.MustRegister(newDestinationCollector(n.destinationStatuses), newSyncCollector(n.syncStatuses))
	n.metrics.MustRegister(newConsumerCollector(n.consumerStatuses))
	n.rates = startRates(func() actors.PartitionCounts { return n.Status().Total }, n.instruments.recentLatency, n.instruments.recentLateness)
	n.services, err = startServices(n)
	return err
}

// readyPollEvery is the interval of readiness checks during start-up, and recoveryLogEvery that of progress
// logs.
const (
	readyPollEvery   = 10 * time.Millisecond
	recoveryLogEvery = 2 * time.Second
)

// run keeps the node in the cluster and runs its background jobs until ctx ends.
func (n *Node) run(ctx context.Context) {
	poll := time.NewTicker(readyPollEvery)
	defer poll.Stop()
	logged := time.Now()
	var jobs sync.WaitGroup
	defer jobs.Wait()
	monitor := natslink.StartMonitor(n.conn.NATS(), n.log, natslink.Always(n.reachCluster))
	defer monitor.Stop()
	jobs.Go(func() { n.noteStoring(ctx) })
	jobs.Go(func() { n.conn.KeepTime(ctx) })
	jobs.Go(func() { n.intake.Run(ctx) })
	jobs.Go(func() { n.watchStreams(ctx) })
	jobs.Go(func() { announceElections(ctx, n.conn.NATS()) })
	jobs.Go(func() { n.keepAddressIndex(ctx) })
	jobs.Go(func() { n.watchSecrets(ctx) })
	stored, _ := n.conn.Transitions(ctx) // after an error, the first poll sets it
	jobs.Go(func() { n.keepReconciled(ctx, stored) })
	for {
		select {
		case <-ctx.Done():
			return
		case err := <-n.actorsFailed():
			if err = n.rejoin(ctx, err); err != nil && ctx.Err() == nil {
				n.fail(err)
				return
			}
		case reason := <-n.storageFailed():
			n.fail(fmt.Errorf("%w: %s", ErrStorage, reason))
			return
		case <-poll.C:
			if !n.served.Load() && n.serving() == nil {
				n.served.Store(true)
			}
			if n.caughtUp() == nil { // not Ready: retention must start even if a log is full
				poll.Stop()
				n.served.Store(true)
				close(n.ready)
				jobs.Go(func() { n.retain(ctx) })
				jobs.Go(func() { n.keepIndexes(ctx) })
				jobs.Go(func() { n.sampleSizes(ctx) })
			} else if time.Since(logged) > recoveryLogEvery {
				logged = time.Now()
				n.logRecovery()
			}
		}
	}
}

func (n *Node) logRecovery() {
	s := n.Status()
	serving := 0
	var upgrade actors.UpgradeStatus
	for _, p := range s.Partitions {
		if p.State == "serving" {
			serving++
		}
		if p.Upgrade != nil {
			upgrade.Keys += p.Upgrade.Keys
			upgrade.Left += p.Upgrade.Left
		}
	}
	if upgrade.Keys > 0 {
		n.log.Info("upgrading: re-evaluating users", "left", upgrade.Left, "users", upgrade.Keys)
	}
	n.log.Info("recovering", "serving", serving, "partitions", len(s.Partitions), "lag", s.Total.Lag)
}

// retain deletes expired data periodically. Each node does so for its own partitions.
func (n *Node) retain(ctx context.Context) {
	retention := n.config.Retention
	retention.Owns = n.owns
	// A bus of its own, because a membership's bus closes when that membership is lost.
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
	m := n.term.Load()
	return m != nil && m.member.Owner(p).ID == m.member.ID()
}

// AwaitReady waits until the node has joined and all its partitions have caught up with their logs. If the
// node fails first, it returns [Node.Err].
func (n *Node) AwaitReady(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.Failed():
		return n.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Failed returns a channel that is closed when the node cannot continue: a partition failed too often, the
// embedded server stopped storing data ([ErrStorage]), or the installation lost a stream
// ([bus.ErrIncomplete]). [Node.Err] has the cause. The caller must then stop the node.
func (n *Node) Failed() <-chan struct{} { return n.failure.Done() }

// Err returns nil until the node has failed.
func (n *Node) Err() error { return context.Cause(n.failure) }

// Stop hands over the partitions within ctx and shuts the node down. No data is lost if ctx ends first: the
// error wraps [actors.ErrNotDrained], and the next owner replays the unsaved messages. Further calls wait for
// the first and return its result.
//
// Before that, the node keeps serving while it waits for a group's busy workers: for at most 30 seconds, and at most
// half of the time until ctx's deadline.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() { n.stopErr = n.shutDown(ctx) })
	return n.stopErr
}

func (n *Node) shutDown(ctx context.Context) error {
	if n.destinations != nil && n.Err() == nil { // a failed node serves nobody, so it waits during the drain
		n.finishWork(ctx)
	}
	n.stopping.Store(true)
	if n.services != nil {
		n.services.batches.Drain()
	}
	if n.destinations != nil {
		defer context.AfterFunc(ctx, n.destinations.AbandonWork)()
	}
	n.cancel()
	n.running.Wait()
	alone := n.server != nil && len(n.Peers()) == 1 && n.rejoins.Load() == 0
	handsOver := n.services != nil && len(n.Peers()) > 1
	err := n.drain(ctx)
	n.sending.Wait()
	if handsOver && n.config.AfterHandOver != nil {
		n.config.AfterHandOver()
	}
	if n.services != nil {
		err = errors.Join(err, n.services.stop())
	}
	if n.rates != nil {
		n.rates.stop()
	}
	m := n.term.Swap(nil)
	if m != nil {
		m.close()
	}
	err = errors.Join(err, n.disconnect())
	if err == nil && alone && m.actors.Reconciled() {
		n.recordCleanStop(n.server.ID())
	}
	return err
}

// drain hands over the partitions, unless the membership has been lost. The services keep running until other
// nodes respond in this one's place, and n.current stays set, because health checks read it until the end.
func (n *Node) drain(ctx context.Context) error {
	m := n.term.Load()
	if m == nil {
		return nil
	}
	stopLogging := n.logDraining()
	defer stopLogging()
	others := slices.DeleteFunc(m.member.Peers(), func(p cluster.Peer) bool { return p.ID == m.member.ID() })
	err := m.actors.Drain(ctx)
	m.successors.Store(&others)
	if evicted(err) {
		n.log.Warn("evicted during shutdown; other nodes replay the unsaved messages, and nothing is lost", "cause", err)
		return nil
	}
	return err
}

// evicted reports whether a drain failed only because the membership was lost during it.
func evicted(err error) bool {
	return errors.Is(err, cluster.ErrFenced) && !errors.Is(err, actors.ErrRunning)
}

// logDraining logs the remaining work every second until stop is called.
func (n *Node) logDraining() (stop func()) {
	n.log.Info("draining", "partitions", len(n.Status().Partitions))
	return retry.Every(time.Second, func(time.Time) {
		s := n.Status()
		n.log.Info("still draining", "partitions", len(s.Partitions), "sessions", s.Total.Sessions, "held", s.Total.Held, "unacknowledged", s.Total.Unacknowledged)
	})
}

// actorsFailed delivers the failure of the current membership's actors.
func (n *Node) actorsFailed() <-chan error {
	m := n.term.Load()
	if m == nil {
		return nil
	}
	return m.actors.Failed()
}

// Name returns the node's name in the cluster.
func (n *Node) Name() string { return n.config.Name }

// URL returns the NATS address for clients.
func (n *Node) URL() string {
	if n.server != nil {
		return n.server.ClientURL()
	}
	return n.conn.NATS().ConnectedUrlRedacted()
}

// Conn returns the node's connection, for definitions and queries. It closes when the node stops.
func (n *Node) Conn() *bus.Conn { return n.conn }

// Installation returns the settings of the installation that the node found or created.
func (n *Node) Installation() bus.Installation { return n.installation }

// Peers returns the cluster's nodes, including this one, sorted by name. It returns none while the node is
// rejoining.
func (n *Node) Peers() []cluster.Peer {
	if m := n.term.Load(); m != nil {
		return m.member.Peers()
	}
	return nil
}

// Status returns this node's status. While it is rejoining it has no partitions.
func (n *Node) Status() actors.Status {
	s := actors.Status{Member: n.config.Name}
	if m := n.term.Load(); m != nil {
		settled := n.settled(m) // first, so that the status includes every partition that this counted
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
	raise := func(kind partition.AlarmKind, count uint64) {
		if s.Alarms == nil {
			s.Alarms = make(map[partition.AlarmKind]uint64)
		}
		s.Alarms[kind] = count
	}
	if n.applyBlocked.Load() {
		raise(alarmApplyBlocked, 1)
	}
	if count := n.unreadable.Load(); count > 0 {
		raise(alarmSecretUnreadable, count)
	}
	return s
}
