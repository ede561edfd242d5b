package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// saleCheck checks the promises of a schedule on the sale of [generate.Timings]. It needs no auditor, so it also covers
// the transitions of which that is not certain, and would show a mistake in the specification.
type saleCheck struct {
	revisions map[uint64][]audience.Versioned
	// restarted reports whether a key may have begun a new history from one instant through another.
	restarted func(key membership.UserKey, from, until int64) bool
	seen      map[string]int
}

// saleKinds are the results that a saleCheck counts.
func saleKinds() []string {
	return []string{"sale: silently entered", "sale: silently exited", "sale: silent echo", "sale: announced"}
}

// check takes each membership record's transitions in order.
func (c *saleCheck) check(transitions []membership.Published) []audit.Difference {
	return append(c.checkSilence(transitions), c.checkAnnouncedOnce(transitions)...)
}

// checkSilence checks that the sale's start and end cause no live transition, in it or in its echoes.
func (c *saleCheck) checkSilence(transitions []membership.Published) (out []audit.Difference) {
	wantSilent := func(t *membership.Published, kind string) {
		c.seen[kind]++
		if t.Live() {
			out = append(out, brokenPromise(t, "the sale's start or end is live"))
		}
	}
	moved := make(map[membership.UserKey][]int64)
	for i := range transitions {
		if t := &transitions[i]; t.Audience == generate.Sale && byDeadline(t) && t.Position.At == c.boundOf(t) {
			wantSilent(t, fmt.Sprint("sale: silently ", t.Kind))
			moved[t.Key] = append(moved[t.Key], t.Position.At, t.Position.At+int64(generate.SaleDelay))
		}
	}
	for i := range transitions {
		t := &transitions[i]
		if !strings.HasPrefix(string(t.Audience), generate.SaleEcho) || !byDeadline(t) {
			continue
		}
		if slices.Contains(moved[t.Key], t.Position.At) && !followsOwnTransition(t, transitions) {
			wantSilent(t, "sale: silent echo")
		}
	}
	return out
}

func byDeadline(t *membership.Published) bool {
	return t.Position.Seq == 0 && t.Cause != membership.CauseExpired && t.MergedWith == ""
}

// followsOwnTransition reports whether an echo may repeat a live transition of the sale.
func followsOwnTransition(echo *membership.Published, transitions []membership.Published) bool {
	return slices.ContainsFunc(transitions, func(t membership.Published) bool {
		age := echo.Position.At - t.Position.At
		return t.Audience == generate.Sale && t.Key == echo.Key && t.Live() && (age == 0 || age == int64(generate.SaleDelay))
	})
}

// boundOf returns the sale's start for an entry, and its end for an exit. Its versions are revisions.
func (c *saleCheck) boundOf(t *membership.Published) int64 {
	defs := c.revisions[t.Version]
	sale := defs[slices.IndexFunc(defs, func(v audience.Versioned) bool { return v.Audience == generate.Sale })]
	start, end := sale.Schedule.Bounds()
	if t.Kind == membership.Entered {
		return start
	}
	return end
}

// checkAnnouncedOnce checks that no live entry into the announcement follows one that has used up its limit. An entry
// by a merge need not have: it can continue a silent membership.
func (c *saleCheck) checkAnnouncedOnce(transitions []membership.Published) (out []audit.Difference) {
	announcedAt := make(map[membership.UserKey]int64)
	for i := range transitions {
		t := &transitions[i]
		if t.Audience != generate.SaleMail || t.Kind != membership.Entered || !t.Live() {
			continue
		}
		c.seen["sale: announced"]++
		if at, again := announcedAt[t.Key]; again && !c.restarted(t.Key, at, t.Position.At) {
			out = append(out, brokenPromise(t, "already announced at "+membership.FormatTime(at)))
		}
		if t.Cause != membership.CauseMerge {
			announcedAt[t.Key] = t.Position.At
		}
	}
	return out
}

func brokenPromise(t *membership.Published, problem string) audit.Difference {
	return audit.Difference{
		Kind: audit.Wrong, Register: fmt.Sprintf("%s %s", t.Audience, t.Key),
		Detail: fmt.Sprintf("%s at %s by %s: %s", t.Kind, t.Position, t.Cause, problem),
	}
}

// checkSale checks a run with schedules, unless it has lost data.
func (w *world) checkSale(stored []membership.Published) []audit.Difference {
	if w.timings == nil || w.cfg.Loss != LoseNothing {
		return nil
	}
	c := saleCheck{revisions: w.bus.Definitions(), restarted: w.restarted, seen: w.faults}
	return c.check(stored)
}

// restarted reports whether a key has expired, was erased or damaged, or was merged into another, between two instants.
func (w *world) restarted(key membership.UserKey, from, until int64) bool {
	between := func(at int64) bool { return from <= at && at <= until }
	merged := slices.ContainsFunc(w.linked[key], func(l steppedLink) bool { return between(l.stepped) })
	return merged || w.unverifiable[key] || slices.ContainsFunc(slices.Concat(w.resets[key], w.expired[key]), between)
}
