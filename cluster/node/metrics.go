package node

import (
	"regexp"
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

// statusCollector turns a node's status into metrics.
type statusCollector struct {
	status     func() nodeStatus
	build      prometheus.Metric
	state      *prometheus.Desc
	owned      *prometheus.Desc
	members    *prometheus.Desc
	checkpoint *prometheus.Desc
	alarms     *prometheus.Desc
	rejected   *prometheus.Desc
	inAudience *prometheus.Desc
	moves      *prometheus.Desc
	nodes      []metricOf[nodeStatus]
	parts      []metricOf[actors.PartitionStatus]
}

// metricOf is a metric whose value is read from a T.
type metricOf[T any] struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*T) float64
}

func newStatusCollector(status func() nodeStatus) *statusCollector {
	return &statusCollector{
		status: status, build: buildMetric(),
		state:      describe("partition_state", "1 for the state that a partition of this node is in.", "partition", "state"),
		owned:      describe("partition_owned", "1 if this node runs the partition, else 0.", "partition"),
		members:    describe("members", "Nodes that are members of the cluster, as this node sees them.", "state"),
		checkpoint: describe("partition_checkpoint_age_seconds", "Time since this node saved the partition's checkpoint.", "partition"),
		alarms:     describe("alarms_total", "Faults that a partition survived, by kind.", "kind"),
		rejected:   describe("rejected_total", "Messages stored in REJECTED, by reason.", "reason"),
		inAudience: describe("audience_members", "Members of the audience in this node's partitions.", "audience"),
		moves:      describe("audience_transitions_total", "Entries and exits stored by this node, by audience.", "audience", "type"),
		nodes:      nodeMetrics(), parts: partitionMetrics(),
	}
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("usher_"+name, help, labels, nil)
}

// buildMetric returns the conventional build_info metric.
func buildMetric() prometheus.Metric {
	v := ThisBuild()
	desc := describe("build_info", "Always 1; the labels give the build and its evaluation version.",
		"version", "commit", "goversion", "evaluation")
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 1, v.Version, v.Commit, v.Go, strconv.Itoa(v.Evaluation))
}

func nodeMetrics() []metricOf[nodeStatus] {
	type s = *nodeStatus
	gauge := func(name, help string, value func(s) float64) metricOf[nodeStatus] {
		return metricOf[nodeStatus]{describe(name, help), prometheus.GaugeValue, value}
	}
	counter := func(name, help string, value func(s) float64) metricOf[nodeStatus] {
		return metricOf[nodeStatus]{describe(name, help), prometheus.CounterValue, value}
	}
	return []metricOf[nodeStatus]{
		gauge("ready", "1 while the node has a valid lease and serves all of its partitions, as /readyz reports.", func(s s) float64 { return oneIf(s.Ready) }),
		gauge("nats_connected", "1 while the node is connected to NATS.", func(s s) float64 { return oneIf(s.connected) }),
		counter("nats_reconnects_total", "Reconnections to NATS.", func(s s) float64 { return float64(s.reconnects) }),
		gauge("nats_clock_ahead_seconds", "Offset of the NATS servers' clock from this machine's; positive if NATS is ahead.", func(s s) float64 { return s.ahead.Seconds() }),
		gauge("partitions_unowned", "Partitions without an owner, as seen by this node.", func(s s) float64 { return float64(s.unowned) }),
		gauge("lease_remaining_seconds", "Remaining time of the node's lease; 0 if it is not in the cluster.", func(s s) float64 { return s.leaseLeft.Seconds() }),
		counter("fences_total", "Times that this node was fenced and rejoined the cluster.", func(s s) float64 { return float64(s.fences) }),
		counter("publish_refusals_total", "Transitions refused by compare-and-set.", func(s s) float64 { return float64(s.Total.Refused) }),
		counter("publish_doubts_total", "Transitions whose acknowledgement timed out.", func(s s) float64 { return float64(s.Total.Doubts) }),
		counter("register_reads_total", "Membership records read from the stream's leader after a refusal or timeout.", func(s s) float64 { return float64(s.Total.RegisterReads) }),
		counter("snapshots_read_total", "Snapshots read from NATS on a cache miss.", func(s s) float64 { return float64(s.Total.Loads) }),
		counter("session_activations_total", "User activations.", func(s s) float64 { return float64(s.Total.Activations) }),
		counter("session_passivations_total", "User passivations and evictions.", func(s s) float64 { return float64(s.Total.Passivations) }),
		counter("partition_restarts_total", "Restarts of partitions after a failure.", func(s s) float64 { return float64(s.Total.Restarts) }),
	}
}

func partitionMetrics() []metricOf[actors.PartitionStatus] {
	type p = *actors.PartitionStatus
	metric := func(kind prometheus.ValueType) func(name, help string, value func(p) float64) metricOf[actors.PartitionStatus] {
		return func(name, help string, value func(p) float64) metricOf[actors.PartitionStatus] {
			return metricOf[actors.PartitionStatus]{describe(name, help, "partition"), kind, value}
		}
	}
	gauge, counter := metric(prometheus.GaugeValue), metric(prometheus.CounterValue)
	return []metricOf[actors.PartitionStatus]{
		gauge("partition_lag_messages", "Unread messages in the partition's log.", func(s p) float64 { return float64(s.Lag) }),
		gauge("partition_replay_messages", "Messages after the last checkpoint, which a failover would replay.", func(s p) float64 { return float64(s.Seq - min(s.Seq, s.CheckpointSeq)) }),
		gauge("partition_revision", "Active revision of the definitions in the partition.", func(s p) float64 { return float64(s.Revision) }),
		gauge("sessions_active", "Users and entities cached in memory, including compressed ones.", func(s p) float64 { return float64(s.Sessions) }),
		gauge("held_inputs", "Messages and deadlines waiting for their user to be loaded or saved.", func(s p) float64 { return float64(s.Held) }),
		gauge("unacknowledged_transitions", "Transitions published and not yet acknowledged.", func(s p) float64 { return float64(s.Unacknowledged) }),
		counter("messages_total", "Events and trait updates read from the log.", func(s p) float64 { return float64(s.Messages) }),
		counter("erased_events_total", "Events that were dropped because their user had been erased.", func(s p) float64 { return float64(s.ErasedEvents) }),
		counter("erased_traits_total", "Trait updates that were dropped because their user had been erased.", func(s p) float64 { return float64(s.ErasedTraits) }),
		counter("duplicates_total", "Events dropped as duplicates of an earlier messageId.", func(s p) float64 { return float64(s.Duplicates) }),
		counter("entity_copies_total", "Copies of events that entities have received.", func(s p) float64 { return float64(s.Copies) }),
		counter("entity_events_without_id_total", "Events that were not copied to an entity because they lack its id.", func(s p) float64 { return float64(s.Uncopied) }),
		counter("transitions_total", "Transitions stored.", func(s p) float64 { return float64(s.Transitions) }),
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

// Describe implements prometheus.Collector.
func (c *statusCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.build.Desc(), c.state, c.owned, c.members, c.checkpoint, c.alarms, c.rejected, c.inAudience, c.moves} {
		out <- d
	}
	for _, m := range c.nodes {
		out <- m.desc
	}
	for _, m := range c.parts {
		out <- m.desc
	}
}

// Collect implements prometheus.Collector. It reads the status once.
func (c *statusCollector) Collect(out chan<- prometheus.Metric) {
	s := c.status()
	out <- c.build
	for _, m := range c.nodes {
		out <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(&s))
	}
	sendCounts(out, c.alarms, alarmKinds(), s.Alarms)
	sendCounts(out, c.rejected, rejectReasons(), s.RejectedBy)
	out <- prometheus.MustNewConstMetric(c.members, prometheus.GaugeValue, float64(s.members), "active")
	out <- prometheus.MustNewConstMetric(c.members, prometheus.GaugeValue, float64(s.leaving), "leaving")
	for a, counts := range s.audiences {
		out <- prometheus.MustNewConstMetric(c.inAudience, prometheus.GaugeValue, float64(counts.Members), string(a))
		out <- prometheus.MustNewConstMetric(c.moves, prometheus.CounterValue, float64(counts.Entered), string(a), "entered")
		out <- prometheus.MustNewConstMetric(c.moves, prometheus.CounterValue, float64(counts.Exited), string(a), "exited")
	}
	owned := make([]bool, s.partitions)
	for i := range s.Partitions {
		p := &s.Partitions[i]
		owned[p.Partition] = true
		c.partition(out, p)
	}
	for p, mine := range owned {
		out <- prometheus.MustNewConstMetric(c.owned, prometheus.GaugeValue, oneIf(mine), strconv.Itoa(p))
	}
}

// sendCounts sends a counter for each known kind and no others, because each kind becomes a permanent series.
func sendCounts[K ~string](out chan<- prometheus.Metric, desc *prometheus.Desc, known []K, counted map[K]uint64) {
	for _, k := range known {
		out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(counted[k]), string(k))
	}
}

func (c *statusCollector) partition(out chan<- prometheus.Metric, p *actors.PartitionStatus) {
	label := strconv.Itoa(p.Partition)
	out <- prometheus.MustNewConstMetric(c.state, prometheus.GaugeValue, 1, label, p.State)
	if p.CheckpointAge >= 0 {
		out <- prometheus.MustNewConstMetric(c.checkpoint, prometheus.GaugeValue, float64(p.CheckpointAge)/1000, label)
	}
	for _, m := range c.parts {
		out <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(p), label)
	}
}

// RegisterMetrics adds a collector to the metrics that the node serves at /metrics.
func (n *Node) RegisterMetrics(c prometheus.Collector) error { return n.metrics.Register(c) }
