package node

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// newMetrics returns a private registry with the instruments, and with a collector that reads the node's
// status at each scrape.
func newMetrics(status func() nodeStatus, o instruments) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(runtimeMetrics())),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		newStatusCollector(status),
	)
	r.MustRegister(o.collectors()...)
	return r
}

// runtimeMetrics adds garbage collector pauses and scheduler latencies to the default Go metrics.
func runtimeMetrics() collectors.GoRuntimeMetricsRule {
	return collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/sched/(pauses/total/gc|latencies):seconds$`)}
}

// nodeStatus is the input of one scrape.
type nodeStatus struct {
	actors.Status
	partitions int  // of the installation
	connected  bool // to NATS
	reconnects uint64
	ahead      time.Duration // the servers' clock minus this machine's
	members    int           // visible nodes that are not leaving
	leaving    int
	unowned    int           // partitions without a recorded owner
	leaseLeft  time.Duration // 0 outside the cluster
	fences     uint64        // the number of lost memberships
	audiences  map[membership.AudienceKey]actors.AudienceCounts
}

// inexact returns the definitions that any of the node's partitions reports as inexact.
func (s *nodeStatus) inexact() (keys []membership.AudienceKey) {
	for i := range s.Partitions {
		keys = append(keys, s.Partitions[i].Inexact...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// scrapeStatus collects the node's status for the metrics.
func (n *Node) scrapeStatus() nodeStatus {
	nc := n.conn.NATS()
	s := nodeStatus{
		Status: n.Status(), partitions: n.installation.Partitions,
		connected: nc.IsConnected(), reconnects: nc.Stats().Reconnects, ahead: n.conn.Ahead(), fences: n.rejoins.Load(),
	}
	s.Ready = n.Ready() == nil
	m := n.term.Load()
	if m == nil {
		return s
	}
	s.leaseLeft = m.member.LeaseLeft()
	s.audiences = m.actors.Attendance()
	for _, p := range m.member.Peers() {
		if p.Leaving {
			s.leaving++
		} else {
			s.members++
		}
	}
	for _, owner := range m.member.Owners() {
		if owner == "" {
			s.unowned++
		}
	}
	return s
}

// collector is a prometheus.Collector whose metrics are computed at each scrape.
type collector struct {
	descs   []*prometheus.Desc
	collect func(out scrape)
}

type scrape = chan<- prometheus.Metric

// metric adds one series to a scrape.
type metric func(out scrape, value float64, labels ...string)

func (c *collector) declare(kind prometheus.ValueType, name, help string, labels ...string) metric {
	desc := prometheus.NewDesc("usher_"+name, help, labels, nil)
	c.descs = append(c.descs, desc)
	return func(out scrape, value float64, labels ...string) {
		if m, err := prometheus.NewConstMetric(desc, kind, value, labels...); err == nil { // a consumer's name may be invalid UTF-8
			out <- m
		}
	}
}

const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue

func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range c.descs {
		out <- desc
	}
}

func (c *collector) Collect(out scrape) { c.collect(out) }

// metricOf is a metric whose value is read from a T.
type metricOf[T any] struct {
	send  metric
	value func(*T) float64
}

// newStatusCollector turns a node's status, which it reads once per scrape, into metrics.
func newStatusCollector(status func() nodeStatus) *collector {
	c, v := new(collector), ThisBuild()
	build := c.declare(gauge, "build_info", "Always 1; the labels give the build and its evaluation version.",
		"version", "commit", "goversion", "evaluation")
	members := c.declare(gauge, "members", "Nodes that are members of the cluster, as this node sees them.", "state")
	inAudience := c.declare(gauge, "audience_members", "Members of the audience in this node's partitions.", "audience")
	moves := c.declare(counter, "audience_transitions_total", "Entries and exits stored by this node, by audience.", "audience", "type")
	inexact := c.declare(gauge, "definition_inexact", "1 for an audience or attribute that had an inexact result on this node within the last day.", "definition")
	alarms := c.declare(counter, "alarms_total", "Faults that a partition survived, by kind.", "kind")
	rejected := c.declare(counter, "rejected_total", "Messages stored in REJECTED, by reason.", "reason")
	state := c.declare(gauge, "partition_state", "1 for the state that a partition of this node is in.", "partition", "state")
	owned := c.declare(gauge, "partition_owned", "1 if this node runs the partition, else 0.", "partition")
	checkpoint := c.declare(gauge, "partition_checkpoint_age_seconds", "Time since this node saved the partition's checkpoint.", "partition")
	nodes, parts := nodeMetrics(c), partitionMetrics(c)
	c.collect = func(out scrape) {
		s := status()
		build(out, 1, v.Version, v.Commit, v.Go, strconv.Itoa(v.Evaluation))
		for _, m := range nodes {
			m.send(out, m.value(&s))
		}
		sendCounts(out, alarms, alarmKinds(), s.Alarms)
		sendCounts(out, rejected, rejectReasons(), s.RejectedBy)
		members(out, float64(s.members), "active")
		members(out, float64(s.leaving), "leaving")
		for a, counts := range s.audiences {
			inAudience(out, float64(counts.Members), string(a))
			moves(out, float64(counts.Entered), string(a), "entered")
			moves(out, float64(counts.Exited), string(a), "exited")
		}
		for _, key := range s.inexact() {
			inexact(out, 1, string(key))
		}
		mine := make([]bool, s.partitions)
		for i := range s.Partitions {
			p := &s.Partitions[i]
			mine[p.Partition] = true
			label := strconv.Itoa(p.Partition)
			state(out, 1, label, p.State)
			if p.CheckpointAge >= 0 {
				checkpoint(out, float64(p.CheckpointAge)/1000, label)
			}
			for _, m := range parts {
				m.send(out, m.value(p), label)
			}
		}
		for p := range mine {
			owned(out, oneIf(mine[p]), strconv.Itoa(p))
		}
	}
	return c
}

func nodeMetrics(c *collector) []metricOf[nodeStatus] {
	type s = *nodeStatus
	return []metricOf[nodeStatus]{
		{c.declare(gauge, "ready", "1 while the node has a valid lease and serves all of its partitions."), func(s s) float64 { return oneIf(s.Ready) }},
		{c.declare(gauge, "nats_connected", "1 while the node is connected to NATS."), func(s s) float64 { return oneIf(s.connected) }},
		{c.declare(counter, "nats_reconnects_total", "Reconnections to NATS."), func(s s) float64 { return float64(s.reconnects) }},
		{c.declare(gauge, "nats_clock_ahead_seconds", "Offset of the NATS servers' clock from this machine's; positive if NATS is ahead."), func(s s) float64 { return s.ahead.Seconds() }},
		{c.declare(gauge, "partitions_unowned", "Partitions without an owner, as seen by this node."), func(s s) float64 { return float64(s.unowned) }},
		{c.declare(gauge, "lease_remaining_seconds", "Remaining time of the node's lease; 0 if it is not in the cluster."), func(s s) float64 { return s.leaseLeft.Seconds() }},
		{c.declare(counter, "fences_total", "Times that this node was fenced and rejoined the cluster."), func(s s) float64 { return float64(s.fences) }},
		{c.declare(counter, "publish_refusals_total", "Transitions refused by compare-and-set."), func(s s) float64 { return float64(s.Total.Refused) }},
		{c.declare(counter, "publish_doubts_total", "Transitions whose acknowledgement timed out."), func(s s) float64 { return float64(s.Total.Doubts) }},
		{c.declare(counter, "register_reads_total", "Membership records read from the stream's leader after a refusal or timeout."), func(s s) float64 { return float64(s.Total.RegisterReads) }},
		{c.declare(counter, "snapshots_read_total", "Snapshots read from NATS on a cache miss."), func(s s) float64 { return float64(s.Total.Loads) }},
		{c.declare(counter, "session_activations_total", "User activations."), func(s s) float64 { return float64(s.Total.Activations) }},
		{c.declare(counter, "session_passivations_total", "User passivations and evictions."), func(s s) float64 { return float64(s.Total.Passivations) }},
		{c.declare(counter, "partition_restarts_total", "Restarts of partitions after a failure."), func(s s) float64 { return float64(s.Total.Restarts) }},
	}
}

func partitionMetrics(c *collector) []metricOf[actors.PartitionStatus] {
	type p = *actors.PartitionStatus
	return []metricOf[actors.PartitionStatus]{
		{c.declare(gauge, "partition_lag_messages", "Unread messages in the partition's log.", "partition"), func(s p) float64 { return float64(s.Lag) }},
		{c.declare(gauge, "partition_replay_messages", "Messages after the last checkpoint, which a failover would replay.", "partition"), func(s p) float64 { return float64(s.Seq - min(s.Seq, s.CheckpointSeq)) }},
		{c.declare(gauge, "partition_revision", "Active revision of the definitions in the partition.", "partition"), func(s p) float64 { return float64(s.Revision) }},
		{c.declare(gauge, "sessions_active", "Users and entities cached in memory, including compressed ones.", "partition"), func(s p) float64 { return float64(s.Sessions) }},
		{c.declare(gauge, "held_inputs", "Messages and deadlines waiting for their user to be loaded or saved.", "partition"), func(s p) float64 { return float64(s.Held) }},
		{c.declare(gauge, "unacknowledged_transitions", "Transitions published and not yet acknowledged.", "partition"), func(s p) float64 { return float64(s.Unacknowledged) }},
		{c.declare(counter, "messages_total", "Events and trait updates read from the log.", "partition"), func(s p) float64 { return float64(s.Messages) }},
		{c.declare(counter, "erased_events_total", "Events that were dropped because their user had been erased.", "partition"), func(s p) float64 { return float64(s.ErasedEvents) }},
		{c.declare(counter, "erased_traits_total", "Trait updates that were dropped because their user had been erased.", "partition"), func(s p) float64 { return float64(s.ErasedTraits) }},
		{c.declare(counter, "duplicates_total", "Events dropped as duplicates of an earlier messageId.", "partition"), func(s p) float64 { return float64(s.Duplicates) }},
		{c.declare(counter, "entity_copies_total", "Copies of events that entities have received.", "partition"), func(s p) float64 { return float64(s.Copies) }},
		{c.declare(counter, "entity_events_without_id_total", "Events that were not copied to an entity because they lack its id.", "partition"), func(s p) float64 { return float64(s.Uncopied) }},
		{c.declare(counter, "transitions_total", "Transitions stored.", "partition"), func(s p) float64 { return float64(s.Transitions) }},
	}
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// alarmKinds and rejectReasons are exported from the start, at 0, so that the first occurrence shows as an
// increase.
func alarmKinds() []partition.AlarmKind {
	return []partition.AlarmKind{partition.LogGap, partition.LogTailLost, partition.TransitionsLost, partition.SnapshotUnusable, partition.StepPanicked, partition.TransfersStuck, partition.BackfillShort, partition.RegisterDiffered, partition.LogAhead, alarmApplyBlocked, alarmSecretUnreadable}
}

func rejectReasons() []string {
	return []string{
		membership.ReasonNotJSON, membership.ReasonNoKey, membership.ReasonMisrouted, membership.ReasonTooLarge, membership.ReasonTooDeep,
		membership.ReasonBadTimestamp, membership.ReasonBadNumber, membership.ReasonUnknownType, membership.ReasonPanic, membership.ReasonBadSubject, membership.ReasonSignIn,
		membership.ReasonPlaceholder, membership.ReasonImportOverlap, membership.ReasonEntityID, membership.ReasonReservedKey, membership.ReasonOwnedLimit,
		membership.ReasonTraitIgnored, string(partition.SnapshotUnusable),
	}
}

// sendCounts sends a counter for each known kind and no others, because each kind becomes a permanent series.
func sendCounts[K ~string](out scrape, send metric, known []K, counted map[K]uint64) {
	for _, k := range known {
		send(out, float64(counted[k]), string(k))
	}
}

// RegisterMetrics adds a collector to the metrics that the node serves at /metrics.
func (n *Node) RegisterMetrics(c prometheus.Collector) error { return n.metrics.Register(c) }
