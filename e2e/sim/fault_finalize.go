package sim

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// winter is 3 January 2027, 00:00 UTC, in Unix milliseconds. The zones of levels 22 and 23 differ then.
const winter int64 = 1_798_934_400_000

// levelPaths lists the ways in which an installation can reach the newest level.
func levelPaths() [][]level.Level {
	return [][]level.Level{
		{level.Base, level.Newest},
		{level.Previous, level.Newest},
		{level.Base, level.Previous, level.Newest},
	}
}

// levelPath returns a seed's path. It does not use seed%3 alone, which also selects other features of a run.
func levelPath(seed uint64) []level.Level {
	paths := levelPaths()
	n := uint64(len(paths))
	return paths[(seed+seed/n)%n]
}

// finalizedFault names the fault that raises the level.
func finalizedFault(from, to level.Level) string {
	return fmt.Sprintf("finalized from %d to %d", from, to)
}

// finalization is the plan of a run with [Config.Finalize].
type finalization struct {
	levels    []level.Level        // the newest revision's level, and then those that remain
	after     []int                // for each remaining level, the number of messages that precede it
	corrected []audience.Versioned // part of every revision
}

// newSource returns a source of definitions or traffic.
func (w *world) newSource(stream uint64) *generate.Source {
	source := generate.New(w.cfg.Seed, stream)
	if w.cfg.Models {
		return source.WithModels()
	}
	if w.cfg.Finalize {
		return source.AcrossLevels(levelPath(w.cfg.Seed)[0])
	}
	return source
}

// planFinalization starts the installation at the first level of its path.
func (w *world) planFinalization() {
	source := w.newSource(83)
	w.now = (winter + source.Int64N(24*60*60*1000)) * millisecond
	f := &finalization{levels: levelPath(w.cfg.Seed)}
	for range f.levels[1:] {
		f.after = append(f.after, source.IntN(messagesMin))
	}
	slices.Sort(f.after)
	f.corrected = source.Corrected(w.milli())
	w.finalization = f
	w.bus.Levels = map[uint64]level.Level{0: f.levels[0]}
}

func (w *world) newestRevision() uint64 { return uint64(len(w.bus.Definitions())) }

// inheritLevels gives the next revisions the levels of those from which they are derived.
func (w *world) inheritLevels(from ...uint64) {
	if w.finalization == nil {
		return
	}
	for i, revision := range from {
		w.bus.Levels[w.newestRevision()+1+uint64(i)] = w.bus.Levels[revision]
	}
}

// finalizeIfDue stores the newest definitions again at the next level, as `usher finalize` does.
func (w *world) finalizeIfDue() {
	f := w.finalization
	if f == nil || len(f.after) == 0 || w.produced < f.after[0] {
		return
	}
	newest := w.newestRevision()
	if w.cfg.SignIns && newest < knownFrom(1) { // the ledger's audiences come with fixed revisions
		return
	}
	if w.changing() {
		w.faults["finalized amid a change of rules"]++
	}
	from, to := f.levels[0], f.levels[1]
	f.levels, f.after = f.levels[1:], f.after[1:]
	w.bus.Levels[newest+1] = to
	w.bus.Define(w.bus.Definitions()[newest])
	w.fault(finalizedFault(from, to))
	w.scheduleStop()
}
