package history

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Review is what a change of definitions means for their history.
type Review struct {
	// Gaps are the incomplete conditions that the change adds to a definition, or makes less complete.
	Gaps     []Condition
	Losses   []Loss
	Discards []Discard
}

// Discard is a condition whose history from before the retained log a change discards.
type Discard struct {
	ID      string                 `json:"id" doc:"Its key in the discards of an impact preview, which counts the users."`
	Key     membership.AudienceKey `json:"key" doc:"An audience, or attribute:NAME, that has the condition before the change."`
	Problem string                 `json:"problem"`
	Remedy  string                 `json:"remedy"`
}

// Review reviews the change to a rule set, which adds or edits the definitions with some keys.
func (h *History) Review(ctx context.Context, conn *bus.Conn, set *rules.RuleSet, keys ...membership.AudienceKey) (Review, error) {
	now := conn.Now()
	next := h.After(set, now.UnixMilli())
	r := Review{Gaps: h.newGaps(next, now, keys), Losses: h.Losses(next, now)}
	r.Gaps = append(r.Gaps, h.sessionGaps(next, now, keys)...)
	if len(keys) == 0 { // a deletion alone is meant to discard
		return r, nil
	}
	removed := rules.Discards(h.set, set)
	if len(removed) == 0 {
		return r, nil
	}
	purged, err := purgedUntil(ctx, conn)
	r.Discards = h.discards(removed, now.UnixMilli(), purged)
	return r, err
}

// purgedUntil returns the instant before which every log has been purged, or 0.
func purgedUntil(ctx context.Context, conn *bus.Conn) (int64, error) {
	installation, err := conn.Installation(ctx)
	if err != nil {
		return 0, err
	}
	streams, err := jetstream.New(conn.NATS())
	if err != nil {
		return 0, err
	}
	until := conn.Now().UnixMilli()
	for p := range installation.Partitions {
		stream, err := streams.Stream(ctx, subject.LogStream(p))
		if err != nil {
			return 0, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
		}
		state := stream.CachedInfo().State
		if state.FirstSeq <= 1 {
			return 0, nil
		}
		if state.Msgs > 0 {
			until = min(until, state.FirstTime.UnixMilli())
		}
	}
	return until, nil
}

// newGaps leaves out the gaps that a definition has already, also if the condition is rewritten, as by another wait.
// A rewritten condition's gap is new if repeating an import would fill it.
func (h *History) newGaps(next *History, now time.Time, keys []membership.AudienceKey) (gaps []Condition) {
	for _, key := range next.withScopes(keys) {
		before := h.set.LookbacksOf(key)
		for _, l := range next.set.LookbacksOf(key) {
			c := next.describe(key, &l, now)
			known := func(old rules.Lookback) bool {
				if old.ID != l.ID && len(next.unused(&l)) > 0 {
					return false
				}
				had := h.describe(key, &old, now)
				return old.Scope == l.Scope && old.Span >= l.Span && had.includes(&c)
			}
			if l.Span > spanMin && !c.Complete && !slices.ContainsFunc(before, known) {
				gaps = append(gaps, c)
			}
		}
	}
	return gaps
}

// includes reports whether a condition lacks all events that an incomplete one lacks, with the same consequence or a worse one.
func (c *Condition) includes(gap *Condition) bool {
	if c.Complete || c.Since.Before(*gap.Since) || (gap.Admits && !c.Admits) {
		return false
	}
	return !slices.ContainsFunc(gap.Events, func(name string) bool { return !slices.Contains(c.Events, name) })
}

// discards describes the removed conditions that remember more than a backfill finds, unless one that stays does too.
func (h *History) discards(removed []rules.Discard, now, purged int64) (all []Discard) {
	for _, d := range removed {
		_, restored, lost := h.lostPeriod(&d, now, purged)
		if !lost {
			continue
		}
		verb, remedy := "discards", "to keep that history, leave the condition as it is, or only add event names"
		if d.Partly {
			verb, remedy = "may discard", "to keep every wait, leave the held condition as it is"
		}
		consequence := "and undoing it does not restore that"
		if d.Shared {
			consequence = "for this definition only: another one keeps it"
		}
		all = append(all, Discard{
			ID: strconv.FormatUint(d.ID, 16), Key: d.Key,
			Problem: fmt.Sprintf("this change %s the history of %q from before %s, %s", verb, d.Label, minute(time.UnixMilli(restored).UTC()), consequence),
			Remedy:  remedy,
		})
	}
	return all
}

// lostPeriod returns from when a removed condition remembers events, and from when a backfill restores them. It
// reports whether the time between is lost.
func (h *History) lostPeriod(d *rules.Discard, now, purged int64) (remembered, restored int64, lost bool) {
	restored = max(h.log.begins(now), purged, now-int64(d.Backfill))
	restored = min(restored, now-int64(d.Inherited))
	remembered = max(h.earliest(d.ID), now-int64(d.Span))
	covers := func(kept rules.Inherited) bool { return h.earliest(kept.ID) <= max(remembered, now-int64(kept.Span)) }
	return remembered, restored, remembered < restored && !slices.ContainsFunc(d.Kept, covers)
}

// earliest returns the start of the live traffic that a condition has counted under any of its names. For one that
// is no lookback, it assumes the start of the installation.
func (h *History) earliest(id uint64) int64 {
	c, recorded := h.record.Conditions[id]
	if !recorded {
		return h.log.Started
	}
	since := c.Live
	for _, live := range c.Earlier {
		since = min(since, live)
	}
	return since
}
