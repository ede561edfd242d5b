package sim

import (
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// winter is 3 January 2027, 00:00 UTC, in Unix milliseconds. The zones of the two levels differ then.
const winter int64 = 1_798_934_400_000

// finalization is the plan of a run with [Config.Finalize].
type finalization struct {
	after     int                  // messages
	corrected []audience.Versioned // part of every revision
	done      bool
}

// newSource returns a source of definitions or traffic.
func (w *world) newSource(stream uint64) *generate.Source {
	source := generate.New(w.cfg.Seed, stream)
	if w.cfg.Finalize {
		return source.AcrossLevels()
	}
	return source
}

// planFinalization starts the installation at the previous release's level.
func (w *world) planFinalization() {
	source := w.newSource(83)
	w.now = (winter + source.Int64N(24*60*60*1000)) * millisecond
	w.finalization = &finalization{after: source.IntN(messagesMin), corrected: source.Corrected(w.milli())}
	w.bus.Levels = map[uint64]level.Level{0: level.Base}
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

// finalizeIfDue stores the newest definitions again at the newest level, as `usher finalize` does.
func (w *world) finalizeIfDue() {
	f := w.finalization
	if f == nil || f.done || w.produced < f.after {
		return
	}
	newest := w.newestRevision()
	if w.cfg.SignIns && newest < knownFrom(1) { // the ledger's audiences come with fixed revisions
		return
	}
	if w.changing() {
		w.faults["finalized amid a change of rules"]++
	}
	f.done = true
	w.bus.Levels[newest+1] = level.Newest
	w.bus.Define(w.bus.Definitions()[newest])
	w.fault("finalized")
	w.scheduleStop()
}
