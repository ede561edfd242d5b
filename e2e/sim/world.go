package sim

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/memory"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// world is the whole state of one run.
type world struct {
	cfg          Config
	source       *generate.Source // draws the schedule and the faults
	stops        *generate.Source // draws the stops
	stopAt       int              // the turn of the next one
	traffic      *generate.Traffic
	audiences    *generate.Audiences
	values       *generate.Values       // nil in most runs
	measurements *generate.Measurements // likewise
	caps         *generate.Caps         // likewise
	entities     *generate.Entities     // likewise
	timings      *generate.Timings      // likewise
	models       *generate.Models       // likewise
	rows         rowHistory
	bus          *memory.Bus

	now     int64 // true time, Unix nanoseconds
	server  int64 // offset of the server's clock, in nanoseconds
	nodes   []*node
	owners  []*owner // in the order of their start
	delayed []request
	turn    int

	evaluation int                // version of new owners; 0 is this build's
	upgraded   [partitions]uint64 // the checkpoints at which the later version started
	failed     error              // the upgrade's error

	finalization *finalization // nil without Config.Finalize

	produced     int
	purged       [partitions][]partition.Message // from the beginning of each log
	keyAt        map[logPlace]membership.UserKey // the key of each produced message
	loss         loss
	noticed      [partitions]bool // the lost tail was reported
	alarms       []audit.Difference
	unverifiable map[membership.UserKey]bool // keys whose exact transitions cannot be checked
	queryID      uint64                      // id of the latest query, erasure or reconciliation

	backfillsBegun map[preparation]partition.ReplayBegin
	hadState       map[stepID]bool                            // the step found an existing state
	expired        map[membership.UserKey][]int64             // when the engine expired anonymous visitors
	firstSeen      map[membership.UserKey]uint64              // sequence of each key's first message since its last erasure
	damaged        map[membership.UserKey]bool                // keys whose stored snapshot is unreadable
	beforeDamage   map[membership.UserKey]*partition.Snapshot // the damaged snapshot, until one as recent replaces it
	ended          [partitions][]*owner
	erased         [partitions][]partition.Message
	erasedFrom     [partitions]bool   // a key was erased while the partition had two owners
	retries        []generate.Message // published and not acknowledged
	healing        bool

	merges          int
	lastMergeAt     any // timestamp of the last merge call, or nil
	transfers       int // transfers appended
	changes         int // attempts to append a rule change
	markers         []marker
	links           linkModel
	replayedAt      map[replayedMessage]int64                // the ingestion time that the last backfill gave it
	unread          map[preparation][]partition.Message      // removed before a backfill began
	removed         map[logPlace]partition.Message           // erased and dropped messages
	erasures        map[membership.UserKey][]partition.Erase // executed erasures
	purgedSnapshots map[membership.UserKey][]byte            // the snapshots that they deleted
	requested       []membership.UserKey                     // keys whose erasure was requested
	erasedAtRest    []membership.UserKey                     // those of them that were erased when nothing was in flight
	listed          []membership.UserKey                     // those of them whose erasure is recorded in a log; set by the checks
	deleted         map[logPlace]bool                        // deleted because the erasure list dropped them
	dropped         map[logPlace]bool                        // the model of that list drops them; set by the checks
	resets          map[membership.UserKey][]int64           // when a key was found without a state
	linked          map[membership.UserKey][]steppedLink     // the links that each key received
	wrote           map[[2]membership.UserKey][]int64        // when one key sent a transfer to another
	notified        map[ownerNotice]int64                    // when each arrived
	unscanned       map[membership.UserKey][]uint64          // the log's end at each scan that missed a key to erase
	ready           map[preparation]uint64                   // the last sequence read when an owner first asked to append the change
	prepared        map[preparation]uint64                   // the last sequence that each preparation read
	skippedKeys     map[preparation][]membership.UserKey     // the keys that it skipped, because they were to be erased
	faults          map[string]int
	kinds           map[string]int
	trace           trace
}

// node is one process. Its clock may be off.
type node struct {
	id     int
	offset int64 // nanoseconds
	frozen int   // until this turn
}

func newWorld(cfg Config) *world {
	w := &world{
		cfg: cfg, source: generate.New(cfg.Seed, 1), stops: generate.New(cfg.Seed, 53),
		now:    start * millisecond,
		faults: make(map[string]int), kinds: make(map[string]int),
		keyAt:          make(map[logPlace]membership.UserKey),
		hadState:       make(map[stepID]bool),
		backfillsBegun: make(map[preparation]partition.ReplayBegin),
		firstSeen:      make(map[membership.UserKey]uint64),
		links:          linkModel{counted: make(map[string]uint64), recreatedBy: make(map[membership.UserKey][]uint64), last: make(map[membership.UserKey]int64), reordered: make(map[membership.UserKey]bool), expiredAt: make(map[membership.UserKey]int64)},
		replayedAt:     make(map[replayedMessage]int64),
		unread:         make(map[preparation][]partition.Message),
		removed:        make(map[logPlace]partition.Message), erasures: make(map[membership.UserKey][]partition.Erase),
		unverifiable: make(map[membership.UserKey]bool), damaged: make(map[membership.UserKey]bool),
		ready: make(map[preparation]uint64), prepared: make(map[preparation]uint64), skippedKeys: make(map[preparation][]membership.UserKey),
		deleted: make(map[logPlace]bool), purgedSnapshots: make(map[membership.UserKey][]byte),
		dropped: make(map[logPlace]bool), resets: make(map[membership.UserKey][]int64), unscanned: make(map[membership.UserKey][]uint64),
		notified: make(map[ownerNotice]int64),
		linked:   make(map[membership.UserKey][]steppedLink), wrote: make(map[[2]membership.UserKey][]int64),
		beforeDamage: make(map[membership.UserKey]*partition.Snapshot),
		trace:        trace{on: cfg.Trace},
	}
	w.bus = memory.New(partitions, func() int64 { return w.now + w.server })
	w.bus.Decide, w.bus.Configure = decide, w.configure
	if cfg.Finalize {
		w.planFinalization()
	}
	begin := w.milli()
	w.traffic = w.newSource(2).Traffic(users)
	w.traffic.Malformed, w.traffic.Panics, w.traffic.Merged = 15, 8, w.audited()
	w.traffic.ManyTraits = cfg.Language == generate.Changing
	if w.hasVisitors() {
		w.traffic.Visitors, w.expired = visitors, make(map[membership.UserKey][]int64)
	}
	w.audiences = w.newSource(3).Audiences(cfg.Language, begin)
	if cfg.Blank {
		w.audiences.Gated().Sessionless()
		w.traffic.FewTraits = true
	}
	if cfg.Language == generate.Whole && cfg.Seed%5 == 3 {
		w.values = w.newSource(29).Values(begin)
	}
	if cfg.Seed%3 == 1 {
		w.measurements = w.newSource(31).Measurements(begin)
	}
	if cfg.Seed%4 == 2 {
		w.caps = w.newSource(43).Caps(begin)
	}
	if cfg.Entities {
		w.entities = w.newSource(59).Entities(begin, w.values == nil && cfg.Seed%3 == 0)
		w.traffic.Entities = w.entities
	}
	if cfg.hasTiming() {
		w.timings = w.newSource(timingStream).Timings(timingSpan)
	}
	if cfg.Models {
		w.models, w.rows = generate.New(cfg.Seed, loadStream).Models(begin), make(rowHistory)
	}
	_, defs := w.audiences.Grow(w.initialAudiences())
	w.define(defs)
	for id := range nodes {
		w.nodes = append(w.nodes, &node{id: id, offset: int64(w.source.IntN(200)-100) * millisecond})
	}
	return w
}

// define stores the next revision.
func (w *world) define(defs []audience.Versioned) {
	for _, v := range defs {
		for _, kind := range generate.Kinds(v.Definition) {
			w.kinds[kind]++
		}
	}
	if w.values != nil {
		defs = w.values.Extend(uint64(len(w.bus.Definitions())+1), defs)
	}
	if w.measurements != nil {
		defs = w.measurements.Extend(defs)
	}
	if w.models != nil {
		defs = w.models.Extend(defs)
	}
	if w.caps != nil {
		defs = w.caps.Extend(uint64(len(w.bus.Definitions())+1), defs)
	}
	if w.entities != nil {
		defs = w.entities.Extend(uint64(len(w.bus.Definitions())+1), defs)
	}
	if w.timings != nil {
		defs = w.timings.Extend(w.newestRevision()+1, defs, w.milli(), nil)
	}
	if w.cfg.Addresses {
		defs = withConsent(defs)
	}
	if w.cfg.SignIns {
		defs = slices.Concat(defs, ledgerAudiences(uint64(len(w.bus.Definitions())+1), !w.cfg.SmallEdits))
	}
	if w.finalization != nil {
		defs = slices.Concat(defs, w.finalization.corrected)
	}
	w.inheritLevels(w.newestRevision())
	w.rows.inherit(w.newestRevision()+1, w.newestRevision())
	revision := w.bus.Define(defs)
	w.trace.line(w.turn, "define revision %d of %d audiences", revision, len(defs))
}

// partitionOf returns the partition of a key.
func partitionOf(key string) int {
	token, err := subject.Encode(key)
	if err != nil {
		panic("sim: the key " + key + " has no token")
	}
	return subject.Partition(token, partitions)
}

// chance is true in percent of 100 draws.
func (w *world) chance(percent int) bool { return w.source.IntN(100) < percent }

// milli is true time in Unix milliseconds.
func (w *world) milli() int64 { return w.now / millisecond }

// clock returns a node's time in Unix milliseconds.
func (w *world) clock(n *node) int64 { return (w.now + n.offset) / millisecond }

// fault counts a fault that happened.
func (w *world) fault(kind string) {
	w.faults[kind]++
	w.trace.line(w.turn, "fault: %s", kind)
}

// without removes one member and keeps the order.
func without[T comparable](list []T, gone T) []T {
	for i := range list {
		if list[i] == gone {
			return append(list[:i:i], list[i+1:]...)
		}
	}
	return list
}

// take removes the member at i; the order of the others changes.
func take[T any](list *[]T, i int) T {
	l := *list
	out := l[i]
	last := len(l) - 1
	l[i] = l[last]
	var zero T
	l[last] = zero
	*list = l[:last]
	return out
}
