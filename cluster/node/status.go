package node

import (
	"context"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// nodeReport is one node's status, as it sends it to another node.
type nodeReport struct {
	Build
	ID       string        `json:"id"`            // of the membership
	Uptime   int64         `json:"uptimeSeconds"` // of the process
	Leased   bool          `json:"leased"`
	Rejoins  uint64        `json:"rejoins"` // the number of lost memberships
	Rates    Rates         `json:"rates"`
	Waits    latencyReport `json:"waits"`
	Late     latencyReport `json:"late"`
	DiskUsed uint64        `json:"diskUsedBytes,omitempty"`
	DiskFree uint64        `json:"diskFreeBytes,omitempty"`
	actors.Status
	IndexMemory int64 `json:"indexMemoryBytes,omitempty"`
}

// ClusterStatus is the response on usher.status: the status of the whole cluster.
type ClusterStatus struct {
	Build                                       // of the responding node
	Node         string                         `json:"node"`  // its name
	Ready        bool                           `json:"ready"` // all nodes are ready, and all partitions are served
	Members      []MemberStatus                 `json:"members"`
	Partitions   []OwnedPartition               `json:"partitions"` // every partition of the installation
	Total        actors.PartitionCounts         `json:"total"`
	Alarms       map[partition.AlarmKind]uint64 `json:"alarms"`
	RejectedBy   map[string]uint64              `json:"rejectedBy"`         // messages, by reason
	Latency      *Latency                       `json:"latency,omitempty"`  // of all nodes; absent without recent transitions
	Lateness     *Latency                       `json:"lateness,omitempty"` // likewise, from a deadline to its transition
	LastHandOver *ChangeOfHands                 `json:"lastHandOver,omitempty"`
	Change       *ChangeProgress                `json:"change,omitempty"` // absent unless a definition change is under way
	// LiveRevision is the newest revision that every log has, and CompleteRevision the newest that has also reached
	// every stored user. Both are absent while a partition's owner is unknown or silent.
	LiveRevision     uint64 `json:"liveRevision,omitempty"`
	CompleteRevision uint64 `json:"completeRevision,omitempty"`
	// Level is the installation's. It is below MaxLevel until `usher finalize`, and absent if it could not be read.
	Level int `json:"level,omitempty"`
	// Destinations has the stored ones, and then all webhooks as one without a name.
	Destinations []destination.Status `json:"destinations,omitempty"`
	Syncs        []syncs.Status       `json:"syncs,omitempty"` // the stored ones
	// DurableConsumers counts those of clients. Their names would let any subscriber read from them.
	DurableConsumers int `json:"durableConsumers,omitempty"`
}

// MemberStatus is the status of one node.
type MemberStatus struct {
	Name       string           `json:"name"`
	ID         string           `json:"id"`
	Answers    bool             `json:"answers"` // it responded; otherwise only its record and partition count are known
	Ready      bool             `json:"ready"`
	Leaving    bool             `json:"leaving"`
	Leased     bool             `json:"leased"` // its lease is valid
	Version    string           `json:"version"`
	Evaluation int              `json:"evaluation"`
	MaxLevel   int              `json:"maxLevel,omitempty"` // the highest level that it supports; absent up to 0.8.0
	Since      time.Time        `json:"since"`              // when it joined
	Uptime     int64            `json:"uptimeSeconds"`
	Rejoins    uint64           `json:"rejoins"`
	Partitions int              `json:"partitions"`
	Sessions   int              `json:"sessions"`
	Rates      Rates            `json:"rates"`
	HandOver   *actors.HandOver `json:"lastHandOver,omitempty"`
	DiskUsed   uint64           `json:"diskUsedBytes,omitempty"` // on the disk of its embedded server, if it has one
	DiskFree   uint64           `json:"diskFreeBytes,omitempty"`
	// IndexMemory is its [Config.IndexMemory], or the default of that.
	IndexMemory int64 `json:"indexMemoryBytes,omitempty"`
}

// State summarizes the node's status in a word or two.
func (m *MemberStatus) State() string {
	switch {
	case !m.Answers:
		return "silent"
	case m.Leaving:
		return "leaving"
	case !m.Leased:
		return "unleased"
	case !m.Ready:
		return "not ready"
	default:
		return "ready"
	}
}

// OwnedPartition is a partition's status with its owner record. State comes from the owner, or is "unowned",
// "silent" if the owner does not respond, or "starting" if the owner has not started the partition yet.
type OwnedPartition struct {
	Epoch uint64        `json:"epoch"`
	Since time.Time     `json:"since"`
	From  string        `json:"from,omitempty"`
	Cause cluster.Cause `json:"cause"`
	actors.PartitionStatus
}

// ChangeOfHands is the latest rebalance or failover of a partition.
type ChangeOfHands struct {
	Partition int           `json:"partition"`
	From      string        `json:"from,omitempty"`
	To        string        `json:"to"`
	At        int64         `json:"at"` // Unix milliseconds
	Cause     cluster.Cause `json:"cause"`
}

// InForce reports whether every partition has activated the revision or a later one.
func (s *ClusterStatus) InForce(revision uint64) bool {
	for i := range s.Partitions {
		if s.Partitions[i].Revision < revision {
			return false
		}
	}
	return len(s.Partitions) > 0
}

// Applied returns the newest revision whose transitions every partition has stored.
func (s *ClusterStatus) Applied() (revision uint64) {
	for i := range s.Partitions {
		done := s.Partitions[i].Revision
		if applying := s.Partitions[i].Applying; applying > 0 {
			done = applying - 1
		}
		if i == 0 || done < revision {
			revision = done
		}
	}
	return revision
}

// Reached reports whether every partition has activated a stored change, and whether all have also stored its
// transitions. A pause or deletion can get there before its revision does: see [bus.Change.Ahead].
func (s *ClusterStatus) Reached(change *bus.Change) (active, applied bool) {
	active, applied = len(s.Partitions) > 0, len(s.Partitions) > 0
	for i := range s.Partitions {
		p := &s.Partitions[i]
		whole, ahead := p.Revision >= change.Revision, change.Ahead && p.Stopped >= change.Revision
		active = active && (whole || ahead)
		wholeApplied := whole && (p.Applying == 0 || p.Applying > change.Revision)
		aheadApplied := ahead && !p.Stopping
		applied = applied && (wholeApplied || aheadApplied)
	}
	return active, applied
}

// gatherTimeout bounds the wait for other nodes' reports.
const gatherTimeout = time.Second

// ownReport returns this node's report.
func (s *services) ownReport(context.Context, []byte) (any, error) {
	n, now := s.node, time.Now()
	own := nodeReport{
		Build: ThisBuild(), Uptime: int64(time.Since(n.started).Seconds()),
		Rejoins: n.rejoins.Load(), Rates: n.rates.perSecond(), Status: n.Status(),
		Waits: n.instruments.recentLatency.report(now), Late: n.instruments.recentLateness.report(now),
		IndexMemory: n.config.indexBudget(memoryLimit()),
	}
	if m := n.term.Load(); m != nil {
		own.ID, own.Leased = m.member.ID(), m.member.Leased()
	}
	if n.server != nil {
		own.DiskUsed, own.DiskFree = diskUsage(n.config.Server.Data)
	}
	return own, nil
}

// status serves usher.status.
func (s *services) status(ctx context.Context, _ []byte) (any, error) {
	if s.node.term.Load() == nil { // a stopped node has no connection either
		return nil, errNoMember
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var destinations []destination.Status
	var consumers int
	wg.Go(func() { destinations, consumers = s.node.deliveryOverview(ctx) })
	var synced []syncs.Status
	wg.Go(func() { synced = s.node.syncStatuses(ctx) })
	var at level.Level
	wg.Go(func() { at = s.node.level(ctx) })
	status, err := s.nodesStatus(ctx)
	wg.Wait()
	if err != nil {
		return nil, err
	}
	status.Destinations, status.Syncs = destination.WithoutWebhookNames(destinations), synced
	status.DurableConsumers, status.Level = consumers, int(at)
	return status, nil
}

// level returns the installation's level, or 0 if it cannot be read.
func (n *Node) level(ctx context.Context) level.Level {
	if n.finalized.Load() {
		return level.Newest
	}
	at, _ := n.conn.Definitions().Level(ctx) // the rest of a status is useful without it
	if at == level.Newest {
		n.finalized.Store(true)
	}
	return at
}

// nodesStatus is the status without destinations and syncs, which are costly to list.
func (s *services) nodesStatus(ctx context.Context) (*ClusterStatus, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	peers, records := m.member.Peers(), m.member.Records()
	report := make([]*nodeReport, len(peers))
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() {
			if r, err := askNode[nodeReport](ctx, s, m, p.ID, "status", nil, s.ownReport); err == nil && r.ID == p.ID {
				report[i] = r
			}
		})
	}
	wg.Wait()
	for i, p := range peers {
		if p.ID == m.member.ID() && report[i] != nil { // check again: this node may have been frozen since its report
			report[i].Leased = m.member.Leased()
		}
	}
	return clusterStatus(s.node.config.Name, peers, report, records), nil
}

// Cluster is [Status] for the program that runs the node.
func (n *Node) Cluster(ctx context.Context) (*ClusterStatus, error) {
	return typed[ClusterStatus](withRetries(ctx, nil, n.services.status))
}

// clusterStatus merges the nodes' reports. A report is nil if its node did not respond.
func clusterStatus(name string, peers []cluster.Peer, report []*nodeReport, records []cluster.Ownership) *ClusterStatus {
	s := &ClusterStatus{
		Build: ThisBuild(), Node: name, Ready: len(peers) > 0,
		Alarms: make(map[partition.AlarmKind]uint64), RejectedBy: make(map[string]uint64),
	}
	byID := make(map[string]*nodeReport, len(report))
	var waits, late []latencyReport
	for i := range peers {
		member := memberOf(&peers[i], report[i], records)
		s.Members = append(s.Members, member)
		available := member.Ready && member.Leased
		s.Ready = s.Ready && (available || member.Leaving)
		if report[i] == nil {
			continue
		}
		byID[peers[i].ID] = report[i]
		s.Total.Add(report[i].Total)
		waits, late = append(waits, report[i].Waits), append(late, report[i].Late)
		for kind, n := range report[i].Alarms {
			s.Alarms[kind] += n
		}
		for reason, n := range report[i].RejectedBy {
			s.RejectedBy[reason] += n
		}
	}
	s.Latency, s.Lateness = latencyOf(waits), latencyOf(late)
	for p, r := range records {
		owned := ownedOf(p, r, byID[r.ID])
		s.Ready = s.Ready && owned.State == "serving"
		s.Partitions = append(s.Partitions, owned)
		if at := r.Since.UnixMilli(); r.Owner != "" && (s.LastHandOver == nil || at > s.LastHandOver.At) {
			s.LastHandOver = &ChangeOfHands{Partition: p, From: r.From, To: r.Owner, At: at, Cause: r.Cause}
		}
	}
	s.Change = changeProgress(s.Partitions)
	s.LiveRevision, s.CompleteRevision = liveRevision(s.Partitions), s.Applied()
	return s
}

func memberOf(p *cluster.Peer, report *nodeReport, records []cluster.Ownership) MemberStatus {
	m := MemberStatus{
		Name: p.Name, ID: p.ID, Leaving: p.Leaving, Since: p.Started,
		Version: p.Version, Evaluation: p.Evaluation, MaxLevel: p.MaxLevel,
	}
	if report == nil {
		for _, r := range records {
			if r.ID == p.ID {
				m.Partitions++
			}
		}
		return m
	}
	m.Answers = true
	m.Ready = report.Ready
	m.Leased = report.Leased
	m.Rejoins = report.Rejoins
	m.Version = report.Version
	m.Evaluation = report.Evaluation
	m.Uptime = report.Uptime
	m.Partitions = len(report.Partitions)
	m.Sessions = report.Total.Sessions
	m.Rates = report.Rates
	m.HandOver = report.LastHandOver
	m.DiskUsed, m.DiskFree = report.DiskUsed, report.DiskFree
	m.IndexMemory = report.IndexMemory
	return m
}

func ownedOf(p int, r cluster.Ownership, report *nodeReport) OwnedPartition {
	owned := OwnedPartition{Epoch: r.Epoch, Since: r.Since, From: r.From, Cause: r.Cause}
	owned.State = "starting"
	switch {
	case r.Owner == "":
		owned.State = "unowned"
	case report == nil:
		owned.State = "silent"
	default:
		for _, ps := range report.Partitions {
			if ps.Partition == p {
				owned.PartitionStatus = ps
			}
		}
	}
	owned.Partition, owned.Owner = p, r.Owner
	return owned
}
