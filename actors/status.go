package actors

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// State is the lifecycle state of a partition on this node.
type State int32

// The states of a partition.
const (
	elsewhere State = iota // another node owns it
	starting               // being taken over, or catching up
	serving                // caught up with its log
	draining               // being drained
	drained                // everything is saved
	broken                 // failed, about to be restarted
	failed                 // failed too often
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"elsewhere", "starting", "serving", "draining", "drained", "broken", "failed"}[s]
}

// Status is a snapshot of a node's status. Its counters start at 0 when the node starts.
type Status struct {
	Member     string                         `json:"member"`
	Ready      bool                           `json:"ready"`
	Partitions []PartitionStatus              `json:"partitions"` // those this node owns
	Total      PartitionCounts                `json:"total"`      // includes the counters of partitions owned earlier
	Alarms     map[partition.AlarmKind]uint64 `json:"alarms"`
	RejectedBy map[string]uint64              `json:"rejectedBy"` // messages, by reason

	LastHandOver *HandOver `json:"lastHandOver,omitempty"`
}

// HandOver describes a completed handover of a partition to another node.
type HandOver struct {
	Partition int   `json:"partition"`
	At        int64 `json:"at"`    // when it was released, Unix milliseconds
	Took      int64 `json:"took"`  // milliseconds since the handover was requested
	Stood     int64 `json:"stood"` // the part of Took during which reading was paused
}

// PartitionStatus is the status of a partition that the node owns.
type PartitionStatus struct {
	Partition     int    `json:"partition"`
	Owner         string `json:"owner"`
	State         string `json:"state"`
	Seq           uint64 `json:"seq"`                // last message read
	End           uint64 `json:"end"`                // last message of the log, as far as known
	LogTime       int64  `json:"logTime"`            // Unix milliseconds
	Revision      uint64 `json:"revision"`           // of the active rule set
	Applying      uint64 `json:"applying,omitempty"` // the oldest active revision whose transitions are not all stored
	Stopped       uint64 `json:"stopped,omitempty"`  // a later revision whose pauses and deletions are active, ahead of a backfill
	Stopping      bool   `json:"stopping,omitempty"` // their transitions are not all stored
	CheckpointSeq uint64 `json:"checkpoint"`         // everything up to here is done and saved
	CheckpointAge int64  `json:"checkpointAge"`      // ms since this node saved it; -1 if it has not
	TakeoverTook  int64  `json:"takeoverTook"`       // ms until it had caught up; -1 if it has not
	PartitionCounts

	// Timers and SavedKeys are the sizes of the timer index and the key index.
	Timers    int `json:"-"`
	SavedKeys int `json:"-"`

	// Inexact lists the definitions that have had an inexact result within the last day, under the active revision.
	Inexact []membership.AudienceKey `json:"inexact,omitempty"`
	// Emptied says, while a revision is being applied, that its paused and deleted audiences have no members left.
	Emptied bool `json:"emptied,omitempty"`
	// Stuck lists the partitions whose logs reject writes, and so block this partition's identity merges.
	Stuck []int `json:"stuck,omitempty"`
	// Stalled is true while the partition's own log rejects writes, for example
	// because it is full. Timed entries and exits wait until it accepts them again.
	Stalled bool           `json:"stalled,omitempty"`
	Upgrade *UpgradeStatus `json:"upgrade,omitempty"` // nil unless one is under way
	Replay  *ReplayStatus  `json:"replay,omitempty"`  // nil unless a backfill is under way
	Change  *ChangeStatus  `json:"change,omitempty"`  // nil unless a definition change is under way
}

// The stages of a definition change, in order.
const (
	StageBackfill = "backfill" // the log is read for new conditions
	StageSweep    = "sweep"    // the change is active, and is brought to users without messages
)

// ChangeStatus is the progress of the oldest unfinished definition change.
type ChangeStatus struct {
	Revision uint64  `json:"revision"`
	Stage    string  `json:"stage"`
	Done     float64 `json:"done"`    // fraction of the stage, 0 to 1
	Elapsed  int64   `json:"elapsed"` // milliseconds since the stage began
}

// changeOf returns a machine's change without Elapsed, or the zero value.
func changeOf(m *partition.Status) ChangeStatus {
	switch {
	case m.Sweeps > 0:
		return ChangeStatus{Revision: m.Revision + 1 - uint64(m.Sweeps), Stage: StageSweep, Done: m.Swept}
	case m.Replay.Revision > 0:
		return ChangeStatus{Revision: m.Replay.Revision, Stage: StageBackfill, Done: m.Replay.Done}
	default:
		return ChangeStatus{}
	}
}

// UpgradeStatus is the progress of re-evaluating all users after a change of the evaluation version. A user
// who has an event is re-evaluated at once.
type UpgradeStatus struct {
	Keys int `json:"keys"` // found so far
	Left int `json:"left"`
}

// ReplayStatus is the progress of a backfill, which rereads the log for a definition change.
type ReplayStatus struct {
	Revision uint64  `json:"revision"` // the revision being backfilled
	Seq      uint64  `json:"seq"`      // last message reread
	Below    uint64  `json:"below"`    // the sequence before which it ends
	Ahead    bool    `json:"ahead"`    // it runs ahead of the change; otherwise live messages wait for it
	Keys     float64 `json:"keys"`     // always 0; see ChangeStatus
}

// PartitionCounts holds the gauges and counters that can be summed over partitions.
type PartitionCounts struct {
	Lag            uint64 `json:"lag"`            // messages of the log not read yet
	Sessions       int    `json:"sessions"`       // users and entities in memory: active, or passivated and compressed
	Present        int    `json:"present"`        // users who had an event in the last 5 minutes
	Held           int    `json:"held"`           // inputs waiting for their user's activation
	Unacknowledged int    `json:"unacknowledged"` // transitions in flight
	Giving         int    `json:"giving"`         // transfers of identity merges and copies in flight
	Messages       uint64 `json:"messages"`       // events and trait updates read
	Transitions    uint64 `json:"transitions"`    // stored
	Rejected       uint64 `json:"rejected"`       // messages stored as unusable
	Duplicates     uint64 `json:"duplicates"`     // events dropped because their messageId was counted before
	Copies         uint64 `json:"copies"`         // copies of events that entities have received
	Uncopied       uint64 `json:"uncopied"`       // copies not made, because the event lacked the entity's id
	ErasedEvents   uint64 `json:"erasedEvents"`   // events dropped because their user was erased
	ErasedTraits   uint64 `json:"erasedTraits"`   // trait updates dropped for the same reason
	Refused        uint64 `json:"refused"`        // publishes that failed their compare-and-set
	Doubts         uint64 `json:"doubts"`         // publishes with an unknown outcome
	RegisterReads  uint64 `json:"registerReads"`  // membership records reread
	Loads          uint64 `json:"loads"`          // snapshots read for users that were not in memory
	Activations    uint64 `json:"activations"`
	Passivations   uint64 `json:"passivations"`
	Restarts       uint64 `json:"restarts"`
	Takeovers      uint64 `json:"takeovers"` // caught up with the log, also after a restart
	HandOvers      uint64 `json:"handOvers"` // saved and released
}

// partitionStats holds the status that a partition actor publishes for other goroutines: its counters, and the
// machine's status after its last step. It outlives the actor.
type partitionStats struct {
	state         atomic.Int32
	messages      atomic.Uint64
	transitions   atomic.Uint64
	rejected      atomic.Uint64
	duplicates    atomic.Uint64
	copies        atomic.Uint64
	uncopied      atomic.Uint64
	erasedEvents  atomic.Uint64
	erasedTraits  atomic.Uint64
	refused       atomic.Uint64
	doubts        atomic.Uint64
	recordReads   atomic.Uint64
	loads         atomic.Uint64
	activations   atomic.Uint64
	passivations  atomic.Uint64
	restarts      atomic.Uint64
	takeovers     atomic.Uint64
	handOvers     atomic.Uint64
	reconciled    atomic.Bool // see [partition.Status], at the last handover
	onlyUpgrading atomic.Bool // it has caught up, apart from an upgrade's re-evaluation

	members memberIndex
	present presence
	inexact inexactDefinitions

	mu       sync.Mutex
	machine  partition.Status
	sessions int
	saved    time.Time     // when a checkpoint was last saved; zero if none was
	began    time.Time     // when the current actor started
	took     time.Duration // of the takeover; -1 until it is over
	reader   partition.Reader

	change     ChangeStatus
	stageBegan time.Time
	stall      stallDetector
}

func (g *partitionStats) is(s State) bool { return State(g.state.Load()) == s }

func (g *partitionStats) set(s State) { g.state.Store(int32(s)) }

// assign marks the partition as starting, before its actor exists.
func (g *partitionStats) assign() { g.state.CompareAndSwap(int32(elsewhere), int32(starting)) }

// leave resets the status of a partition that has left this node. The counters remain, and so does the state
// failed.
func (g *partitionStats) leave() {
	g.reset()
	if !g.is(failed) {
		g.set(elsewhere)
	}
}

func (g *partitionStats) reset() {
	g.members.reset()
	g.present.clear()
	g.onlyUpgrading.Store(false)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.machine = partition.Status{}
	g.sessions = 0
	g.saved = time.Time{}
	g.reader = nil
	g.began, g.took = time.Now(), -1
	g.change, g.stall = ChangeStatus{}, stallDetector{}
}

// caughtUp records the end of a takeover, and returns its duration.
func (g *partitionStats) caughtUp() time.Duration {
	g.state.CompareAndSwap(int32(starting), int32(serving))
	g.takeovers.Add(1)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.took = time.Since(g.began)
	return g.took
}

// count updates the counters for one input of the machine.
func (g *partitionStats) count(in partition.Input) {
	switch in := in.(type) {
	case *partition.Message:
		if in.Kind == partition.EventMessage || in.Kind == partition.TraitsMessage {
			g.messages.Add(1)
		}
	case partition.TickAppended:
		g.mu.Lock()
		g.stall.observe(in, time.Now())
		g.mu.Unlock()
	case partition.Published:
		g.published(in.Outcome)
	case partition.RegisterRead:
		g.recordReads.Add(1)
	case partition.RejectStored:
		g.rejected.Add(1)
	case partition.CheckpointSaved:
		if in.Outcome == partition.Stored {
			g.mu.Lock()
			g.saved = time.Now()
			g.mu.Unlock()
		}
	}
}

func (g *partitionStats) published(o partition.Outcome) {
	switch o {
	case partition.Stored:
		g.transitions.Add(1)
	case partition.Refused:
		g.refused.Add(1)
	case partition.Doubt:
		g.doubts.Add(1)
	}
}

func (g *partitionStats) setMachineStatus(s partition.Status, sessions int) {
	change := changeOf(&s)
	g.mu.Lock()
	if change.Revision != g.change.Revision || change.Stage != g.change.Stage {
		g.stageBegan = time.Now()
	}
	g.change = change
	g.machine, g.sessions = s, sessions
	g.mu.Unlock()
}

func (g *partitionStats) setReader(r partition.Reader) {
	g.mu.Lock()
	g.reader = r
	g.mu.Unlock()
}

func (g *partitionStats) status(number int, owner string) PartitionStatus {
	g.mu.Lock()
	m := g.machine
	sessions := g.sessions
	saved := g.saved
	reader := g.reader
	took := g.took
	change := g.change
	stageBegan := g.stageBegan
	stall := g.stall
	g.mu.Unlock()
	s := PartitionStatus{
		Partition: number, Owner: owner, State: State(g.state.Load()).String(),
		Seq: m.Seq, End: max(m.Goal, m.Seq), LogTime: m.LogTime, Revision: m.Revision, Timers: m.Deadlines, SavedKeys: m.Saved,
		CheckpointSeq: m.Checkpoint.Seq, CheckpointAge: -1, TakeoverTook: -1, Stuck: m.Stuck, Stalled: stall.active(time.Now()),
		PartitionCounts: PartitionCounts{
			Sessions: sessions + m.Packed, Present: g.present.count(time.Now().UnixMilli()), Held: m.Held, Unacknowledged: m.Unacknowledged, Giving: m.Giving,
			Messages: g.messages.Load(), Transitions: g.transitions.Load(), Rejected: g.rejected.Load(), Duplicates: g.duplicates.Load(),
			Copies: g.copies.Load(), Uncopied: g.uncopied.Load(), ErasedEvents: g.erasedEvents.Load(), ErasedTraits: g.erasedTraits.Load(),
			Refused: g.refused.Load(), Doubts: g.doubts.Load(), RegisterReads: g.recordReads.Load(),
			Loads: g.loads.Load(), Activations: g.activations.Load(), Passivations: g.passivations.Load(), Restarts: g.restarts.Load(),
			Takeovers: g.takeovers.Load(), HandOvers: g.handOvers.Load(),
		},
	}
	s.Inexact = g.inexact.list(m.LastEdit, m.LogTime)
	if m.Pending > 0 { // an interim revision must not end the wait for the edits that it lacks
		s.Revision = m.Pending - 1
		s.Stopped = m.Revision + 1
		s.Stopping = m.Applying > 0
	}
	if m.Applying > 0 && m.Applied < s.Revision {
		s.Applying = m.Applied + 1
		s.Emptied = g.members.emptied(m.Revision)
	}
	if u := m.Upgrade; u.UnderWay {
		s.Upgrade = &UpgradeStatus{Keys: u.Keys, Left: u.Left}
	}
	if r := m.Replay; r.Revision > 0 {
		s.Replay = &ReplayStatus{Revision: r.Revision, Seq: r.Seq, Below: r.Below, Ahead: r.Ahead, Keys: r.Keys}
	}
	if change.Revision > 0 {
		change.Elapsed = time.Since(stageBegan).Milliseconds()
		s.Change = &change
	}
	if reader != nil {
		s.End = max(s.End, reader.End())
	}
	s.Lag = s.End - s.Seq
	if took >= 0 {
		s.TakeoverTook = took.Milliseconds()
	}
	if !saved.IsZero() {
		s.CheckpointAge = time.Since(saved).Milliseconds()
	}
	return s
}

// Add adds the counts of another partition or node.
func (c *PartitionCounts) Add(d PartitionCounts) {
	c.Lag += d.Lag
	c.Sessions += d.Sessions
	c.Present += d.Present
	c.Held += d.Held
	c.Unacknowledged += d.Unacknowledged
	c.Giving += d.Giving
	c.Messages += d.Messages
	c.Transitions += d.Transitions
	c.Rejected += d.Rejected
	c.Duplicates += d.Duplicates
	c.Copies += d.Copies
	c.Uncopied += d.Uncopied
	c.ErasedEvents += d.ErasedEvents
	c.ErasedTraits += d.ErasedTraits
	c.Refused += d.Refused
	c.Doubts += d.Doubts
	c.RegisterReads += d.RegisterReads
	c.Loads += d.Loads
	c.Activations += d.Activations
	c.Passivations += d.Passivations
	c.Restarts += d.Restarts
	c.Takeovers += d.Takeovers
	c.HandOvers += d.HandOvers
}

// Ready reports whether the node is in the cluster and all its partitions have caught up with their logs,
// except those being handed over. A node without partitions is ready.
func (n *Node) Ready() bool {
	return !n.stopping.Load() && n.partitionsIn(starting, broken, failed) == nil
}

// Serving is [Node.Ready] that does not wait for an upgrade to re-evaluate the stored users: all partitions
// evaluate events, and answer queries about one user.
func (n *Node) Serving() bool {
	for _, p := range n.partitionsIn(starting) {
		if !n.stats[p].onlyUpgrading.Load() {
			return false
		}
	}
	return !n.stopping.Load() && n.partitionsIn(broken, failed) == nil
}

// Status returns the node's current status.
func (n *Node) Status() Status {
	s := Status{Member: n.config.Cluster.Name(), Ready: n.Ready(), Alarms: n.alarms.all(), RejectedBy: n.rejects.all()}
	s.LastHandOver = n.lastHandOver.Load()
	for p := range n.stats {
		ps := n.stats[p].status(p, s.Member)
		s.Total.Add(ps.PartitionCounts)
		s.Ready = s.Ready && !ps.Stalled
		if !n.stats[p].is(elsewhere) {
			s.Partitions = append(s.Partitions, ps)
		}
	}
	return s
}

// Backlog estimates the work that a new event would wait for: the unfinished messages and transitions of the
// partitions that this node serves. It is much cheaper than [Node.Status].
func (n *Node) Backlog() (backlog int) {
	for p := range n.stats {
		if n.stats[p].is(serving) {
			backlog += n.stats[p].backlog()
		}
	}
	return backlog
}

// Deferred estimates the transitions of old members that nobody waits for. It is as cheap as [Node.Backlog].
func (n *Node) Deferred() (deferred int) {
	for p := range n.stats {
		if g := &n.stats[p]; g.is(serving) {
			g.mu.Lock()
			deferred += g.machine.Deferrable
			g.mu.Unlock()
		}
	}
	return deferred
}

func (g *partitionStats) backlog() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.machine.Held + g.machine.Unacknowledged
	if g.reader != nil {
		n += int(max(g.reader.End(), g.machine.Seq) - g.machine.Seq)
	}
	if r, ok := g.reader.(interface{ Queued() int }); ok {
		n += r.Queued()
	}
	return n
}

// partitionsIn lists the partitions that are in one of the states.
func (n *Node) partitionsIn(states ...State) []int {
	var found []int
	for p := range n.stats {
		if slices.ContainsFunc(states, n.stats[p].is) {
			found = append(found, p)
		}
	}
	return found
}

// counterMap is a set of counters by key. It is safe for concurrent use.
type counterMap[K comparable] struct {
	mu     sync.Mutex
	counts map[K]uint64
}

func newCounterMap[K comparable]() *counterMap[K] { return &counterMap[K]{counts: make(map[K]uint64)} }

// add increments a counter and returns its new value.
func (c *counterMap[K]) add(k K) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[k]++
	return c.counts[k]
}

func (c *counterMap[K]) all() map[K]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

// presence counts recently active users, by the minute of ingestion time of their last event. The partition
// actor writes it, and any goroutine may read it.
type presence struct {
	minutes [presenceMinutes + 1]struct{ minute, keys atomic.Int64 }
}

const (
	// presenceMinute is a minute in milliseconds. A user counts as present for presenceMinutes after an
	// event.
	presenceMinute  = 60_000
	presenceMinutes = 5
)

// move moves a user from one minute's count to another's. from is 0 for a new user.
func (p *presence) move(from, to int64) {
	if before := &p.minutes[from%int64(len(p.minutes))]; from > 0 && before.minute.Load() == from {
		before.keys.Add(-1)
	}
	now := &p.minutes[to%int64(len(p.minutes))]
	if now.minute.Load() != to {
		now.keys.Store(0)
		now.minute.Store(to)
	}
	now.keys.Add(1)
}

// clear resets the counts when a partition leaves the node.
func (p *presence) clear() {
	for i := range p.minutes {
		p.minutes[i].minute.Store(0)
	}
}

// count returns the number of users present at an instant, in Unix milliseconds.
func (p *presence) count(at int64) int {
	last, all := at/presenceMinute, int64(0)
	for i := range p.minutes {
		if m := &p.minutes[i]; m.minute.Load() > last-presenceMinutes && m.minute.Load() <= last {
			all += m.keys.Load()
		}
	}
	return int(max(0, all))
}

const (
	// stallAfter is how long ticks must fail before a partition counts as stalled.
	stallAfter = 2 * time.Second
	// stallExpiry ends a stall when no tick has failed for this long: a due tick is
	// retried every second at least, so none is due any more.
	stallExpiry = 5 * time.Second
)

// stallDetector detects a log that rejects ticks. Time advances only through the log, so
// such a partition fires no timers.
type stallDetector struct {
	first, last time.Time // of the current run of failures; zero if there is none
}

func (s *stallDetector) observe(in partition.TickAppended, now time.Time) {
	if in.Outcome == partition.Stored {
		*s = stallDetector{}
		return
	}
	if now.Sub(s.last) > stallExpiry {
		s.first = now
	}
	s.last = now
}

func (s *stallDetector) active(now time.Time) bool {
	return s.last.Sub(s.first) >= stallAfter && now.Sub(s.last) <= stallExpiry
}
