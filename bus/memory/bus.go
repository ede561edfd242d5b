package memory

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Bus is an installation's storage. It is not safe for concurrent use.
type Bus struct {
	// Decide, if set, rewrites a revision's definitions so that they behave as under the given evaluation
	// version.
	Decide func(evaluation int, defs []audience.Versioned) []audience.Versioned
	// Configure, if it is set, gives a rule set the settings of its revision.
	Configure func(*rules.RuleSet) *rules.RuleSet
	// Levels holds the level of each revision. A missing one has the newest.
	Levels map[uint64]level.Level

	now     func() int64 // the server's clock, Unix nanoseconds
	stored  store
	sets    map[partition.ReadRuleSet]*rules.RuleSet
	readers []*reader
	watches []*watch
	waiting []waitingRevision

	tombstones [][]partition.Tombstone // by partition
}

// store is the persistent state. A simulated power loss restores a copy of it.
type store struct {
	logs        []logStream
	transitions []Transition
	sequence    uint64 // of the transitions stream
	registers   map[partition.RegisterKey]int
	rejected    []map[uint64]partition.Reject
	snapshots   []map[membership.UserKey]record
	backfills   map[backfillName][]byte
	checkpoints []*partition.Checkpoint
	prepared    []uint64               // by partition: the revision that its owner is ready to append
	definitions [][]audience.Versioned // revision 1 first
	defined     []int64                // when, Unix milliseconds
	successors  map[uint64]uint64      // the revision that follows each in the logs, once that is final
	interim     map[uint64]uint64      // for each interim revision, the oldest one whose edits it lacks
	revisions   uint64                 // of the snapshots
}

// record is one snapshot record.
type record struct {
	data     []byte
	revision uint64
}

// watch is a subscription to new revisions.
type watch struct {
	each func(partition.RevisionAvailable)
}

// New returns an empty bus. Now is the server's clock, in Unix nanoseconds; it
// may go backwards.
func New(partitions int, now func() int64) *Bus {
	b := &Bus{now: now, sets: make(map[partition.ReadRuleSet]*rules.RuleSet)}
	b.stored.registers = make(map[partition.RegisterKey]int)
	b.stored.successors, b.stored.interim = make(map[uint64]uint64), make(map[uint64]uint64)
	b.stored.backfills = make(map[backfillName][]byte)
	b.stored.logs = make([]logStream, partitions)
	b.stored.checkpoints = make([]*partition.Checkpoint, partitions)
	b.tombstones = make([][]partition.Tombstone, partitions)
	b.stored.prepared = make([]uint64, partitions)
	for range partitions {
		b.stored.rejected = append(b.stored.rejected, make(map[uint64]partition.Reject))
		b.stored.snapshots = append(b.stored.snapshots, make(map[membership.UserKey]record))
	}
	return b
}

// ReadCheckpoint returns the partition's checkpoint.
func (b *Bus) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	var in partition.CheckpointRead
	if c := b.stored.checkpoints[p]; c != nil {
		in.Checkpoint = new(*c)
	}
	done(in)
}

// SaveCheckpoint replaces the checkpoint unless the stored one is later.
func (b *Bus) SaveCheckpoint(p int, s partition.SaveCheckpoint, done func(partition.CheckpointSaved)) {
	if c := b.stored.checkpoints[p]; c != nil && c.Later(s.Checkpoint) {
		done(partition.CheckpointSaved{Outcome: partition.Refused})
		return
	}
	b.stored.checkpoints[p] = new(s.Checkpoint)
	b.purgeBackfills(p, s.Checkpoint.Revision)
	done(partition.CheckpointSaved{Outcome: partition.Stored})
}

// ReadRuleSet returns a compiled revision. It never responds for an undefined one.
func (b *Bus) ReadRuleSet(r partition.ReadRuleSet, done func(partition.RuleSetRead)) {
	if r.Revision > uint64(len(b.stored.definitions)) {
		return
	}
	if r.Successor {
		done(partition.RuleSetRead{Successor: b.successor(r.Revision - 1)})
		return
	}
	r.Evaluation = cmp.Or(r.Evaluation, rules.EvaluationVersion)
	set := b.sets[r]
	if set == nil {
		var defs []audience.Versioned
		if r.Revision > 0 {
			defs = b.stored.definitions[r.Revision-1]
		}
		if b.Decide != nil {
			defs = b.Decide(r.Evaluation, defs)
		}
		var err error
		at := cmp.Or(b.Levels[r.Revision], level.Newest)
		if set, err = rules.CompileAt(r.Evaluation, at, r.Revision, defs); err != nil {
			panic(fmt.Sprintf("memory: revision %d: %v", r.Revision, err))
		}
		if b.Configure != nil {
			set = b.Configure(set)
		}
		b.sets[r] = set
	}
	done(partition.RuleSetRead{Rules: set, Defined: b.definedAt(r.Revision), Fixed: true, Pending: b.stored.interim[r.Revision]})
}

// definedAt is when a revision was defined, Unix milliseconds; 0 if it was not.
func (b *Bus) definedAt(revision uint64) int64 {
	if revision == 0 || revision > uint64(len(b.stored.defined)) {
		return 0
	}
	return b.stored.defined[revision-1]
}

// Define stores the next revision and notifies the watchers.
func (b *Bus) Define(defs []audience.Versioned) (revision uint64) {
	b.stored.definitions, b.stored.defined = append(b.stored.definitions, defs), append(b.stored.defined, b.now()/1_000_000)
	revision = uint64(len(b.stored.definitions))
	for _, w := range append([]*watch(nil), b.watches...) {
		w.each(partition.RevisionAvailable{Revision: revision})
	}
	return revision
}

// DefineStop stores a pause or deletion as two revisions (rule 27), and returns the second. The first, interim,
// follows base in the logs unless that already has a successor.
func (b *Bus) DefineStop(base uint64, interim, then []audience.Versioned) (revision uint64) {
	b.stored.definitions, b.stored.defined = append(b.stored.definitions, interim), append(b.stored.defined, b.now()/1_000_000)
	revision = uint64(len(b.stored.definitions))
	b.stored.interim[revision] = cmp.Or(b.stored.interim[base], base+1)
	b.stored.successors[base] = cmp.Or(b.stored.successors[base], revision)
	return b.Define(then)
}

// IsInterim reports whether a revision is the first of a [Bus.DefineStop].
func (b *Bus) IsInterim(revision uint64) bool { return b.stored.interim[revision] > 0 }

// Released returns the newest revision that every log is certain to get.
func (b *Bus) Released() (revision uint64) {
	for _, next := range b.stored.successors { // a maximum; the order does not matter
		revision = max(revision, next)
	}
	return revision
}

// successor returns the revision that follows another in the logs.
func (b *Bus) successor(after uint64) uint64 {
	if next := b.stored.successors[after]; next > 0 {
		return next
	}
	if b.IsInterim(after + 1) {
		return after + 2
	}
	return after + 1
}

// Definitions returns every revision.
func (b *Bus) Definitions() map[uint64][]audience.Versioned {
	out := make(map[uint64][]audience.Versioned)
	for i, defs := range b.stored.definitions {
		out[uint64(i+1)] = defs
	}
	return out
}

// Watch reports the newest revision, now and after every change.
func (b *Bus) Watch(each func(partition.RevisionAvailable)) (stop func()) {
	w := &watch{each: each}
	b.watches = append(b.watches, w)
	each(partition.RevisionAvailable{Revision: uint64(len(b.stored.definitions))})
	return func() { b.watches = slices.DeleteFunc(b.watches, func(other *watch) bool { return other == w }) }
}
