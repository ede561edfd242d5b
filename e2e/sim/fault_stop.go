package sim

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// In every third run, an audience is paused or deleted shortly after a change of rules, and passes it if no
// log has it yet (rule 27).

// scheduleStop draws the turn of the stop that follows a change.
func (w *world) scheduleStop() {
	if w.cfg.Seed%3 == 2 {
		w.stopAt = w.turn + 1 + w.stops.IntN(1+w.stops.IntN(1500))
	}
}

// stop stores a stop, as package bus does. Sometimes its author has not seen that the change was released.
func (w *world) stop() {
	all := w.bus.Definitions()
	newest, base := uint64(len(all)), w.bus.Released()
	if base == newest && !w.bus.IsInterim(base-1) {
		base--
	}
	if base == newest || base == 0 || w.cfg.SignIns && base < knownFrom(1) {
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(all[newest]), func(v audience.Versioned) bool {
		return !v.IsAudience() || strings.Contains(string(v.Audience), "mark-")
	})
	if len(candidates) == 0 {
		return
	}
	key := candidates[w.stops.IntN(len(candidates))].Audience
	interim, then := withPaused(all[base], key), withoutAudience(all[newest], key)
	if w.stops.IntN(2) == 0 || !compiles(then) {
		then = withPaused(all[newest], key)
	}
	w.inheritLevels(base, newest)
	w.rows.inherit(newest+1, base)
	w.rows.inherit(newest+2, newest)
	revision := w.bus.DefineStop(base, interim, then)
	if w.trace.line(w.turn, "stop %s: revision %d follows %d", key, revision-1, base); w.bus.Released() == revision-1 {
		w.faults["stop ahead of a change"]++
	} else {
		w.faults["stop too late to pass a change"]++
	}
	if w.stops.IntN(3) == 0 {
		w.scheduleStop()
	}
}

func compiles(defs []audience.Versioned) bool {
	_, err := rules.Compile(1, defs)
	return err == nil
}

func withoutAudience(defs []audience.Versioned, key membership.AudienceKey) []audience.Versioned {
	return slices.DeleteFunc(slices.Clone(defs), func(v audience.Versioned) bool { return v.Audience == key })
}

func withPaused(defs []audience.Versioned, key membership.AudienceKey) []audience.Versioned {
	defs = slices.Clone(defs)
	for i, v := range defs {
		if v.Audience == key {
			paused := *v.Definition
			paused.Status = audience.Paused
			defs[i].Definition = &paused
		}
	}
	return defs
}
