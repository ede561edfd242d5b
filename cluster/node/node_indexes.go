package node

import (
	"context"
	"math"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/indexbudget"
)

// indexJob keeps the indexes of TRANSITIONS loaded while that is this node's task.
type indexJob struct {
	node   *Node
	conn   *bus.Conn // the keeper's own; nil until it is needed
	keeper *backlog.Keeper
	heap   heapRefresher
}

// keepIndexes runs an [indexJob] until ctx ends.
func (n *Node) keepIndexes(ctx context.Context) {
	job := indexJob{node: n}
	defer job.close()
	for failures := 0; ctx.Err() == nil; {
		next := time.Now().Add(backlog.KeepEvery)
		if err := job.step(ctx); err == nil {
			failures = 0
		} else if ctx.Err() == nil {
			job.close() // its server may be cut off
			failures++
			if failures == 3 { // fewer are usual in an election, and the indexes outlast them
				n.log.Warn("cannot keep the indexes of transitions loaded; returning members may be slow", "err", err)
			}
		}
		_ = retry.Sleep(ctx, time.Until(next)) // the loop checks ctx
	}
}

func (j *indexJob) step(ctx context.Context) error {
	n := j.node
	if n.config.indexBudget(memoryLimit()) <= 0 {
		return nil
	}
	js, _ := jetstream.New(n.conn.NATS()) // fails only for an option
	stream, err := js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if !backlog.WorthKeeping(&info.State) || !n.config.keepsIndexes(info.Cluster, n.owns(0)) {
		j.close()
		return nil
	}
	status, err := n.services.nodesStatus(ctx)
	if err != nil {
		return err
	}
	if n.config.IndexMemory == 0 && !knowsEachReplicasLimit(status.Members, info.Config.Replicas) {
		j.close()
		return nil
	}
	if j.conn == nil {
		if j.conn, err = bus.Connect(ctx, n.connConfig); err != nil {
			return err
		}
		j.keeper = backlog.NewKeeper(j.conn.NATS(), func() int64 { return n.config.indexRoom(memoryLimit(), liveHeap()) })
	}
	if j.heap.isDue(collections(), n.config.indexRoom(memoryLimit(), liveHeap())) {
		runtime.GC()
	}
	return j.keeper.Keep(ctx, info, sharedIndexBudget(status.Members))
}

// refreshesMax collections free what a sync.Pool holds, which survives one.
const refreshesMax = 2

// heapRefresher decides when to collect garbage, so that an outdated live heap does not cost the indexes. After many
// customers have returned, it includes gigabytes of NATS's pooled file buffers, which a calm node keeps for minutes.
// The keeper still yields until they are freed, but that takes about three rounds, and an index lasts six.
type heapRefresher struct {
	expected  int64 // the number of collections at the next call, unless the runtime begins one itself
	refreshes int   // since the runtime did so
}

// isDue is called before each round, with the process's collections so far and the room for indexes.
func (h *heapRefresher) isDue(collections, room int64) bool {
	if collections != h.expected { // the live heap is recent
		h.expected, h.refreshes = collections, 0
		return false
	}
	if room >= 0 || h.refreshes == refreshesMax {
		return false
	}
	h.expected++
	h.refreshes++
	return true
}

func (j *indexJob) close() {
	if j.conn != nil {
		j.conn.Close()
		j.conn, j.keeper = nil, nil
	}
}

func (c *Config) hasServerInProcess() bool { return c.NATS == nil || c.HostedServer != "" }

// keepsIndexes reports whether this node is the one that keeps the indexes. Where possible, that is a node whose own
// heap holds them, because it can tell when to yield.
func (c *Config) keepsIndexes(replicas *jetstream.ClusterInfo, ownsFirstPartition bool) bool {
	switch {
	case !c.hasServerInProcess():
		return ownsFirstPartition
	case c.NATS == nil || replicas == nil:
		return true
	default:
		return replicas.Leader == c.HostedServer
	}
}

// indexBudget returns [Config.IndexMemory] or its default. It is 0 if the node knows no limit of a server.
func (c *Config) indexBudget(limit int64) int64 {
	if c.IndexMemory == 0 && c.hasServerInProcess() && limit != math.MaxInt64 {
		return limit / 4
	}
	return c.IndexMemory
}

// indexRoom returns by how much indexes may enlarge the server's live heap.
func (c *Config) indexRoom(limit, live int64) int64 {
	if !c.hasServerInProcess() {
		return math.MaxInt64
	}
	return limit/2 - live
}

// knowsEachReplicasLimit reports whether as many nodes have a budget as there are replicas. Otherwise a replica is on a
// separate server, for which this host's default may be too large.
func knowsEachReplicasLimit(members []MemberStatus, replicas int) bool {
	budgets := 0
	for i := range members {
		if members[i].IndexMemory != 0 {
			budgets++
		}
	}
	return budgets >= replicas
}

// sharedIndexBudget returns the least of the nodes' budgets, because every replica loads the same indexes. It is 0
// while a node cannot tell its own: that node's host may be the smallest.
func sharedIndexBudget(members []MemberStatus) (least int64) {
	for i := range members {
		m := &members[i]
		if !m.Answers || m.MaxLevel < indexbudget.ReportedFrom {
			return 0
		}
		least = indexbudget.Lesser(least, m.IndexMemory)
	}
	return least
}

// memoryLimit returns the process's limit, or math.MaxInt64. It changes as nodes on the same machine come and go.
func memoryLimit() int64 { return runtimeMetric("/gc/gomemlimit:bytes") }

func liveHeap() int64 { return runtimeMetric("/gc/heap/live:bytes") }

func collections() int64 { return runtimeMetric("/gc/cycles/total:gc-cycles") }

func runtimeMetric(name string) int64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
