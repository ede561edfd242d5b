package audit

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// backfillPlan says how far back a rule change reads the log, in milliseconds: for each condition, by its
// identity, and for each context path.
type backfillPlan struct {
	conditions map[string]int64
	context    map[string]int64
	until      int64 // the spans end here
	margin     int64 // see margin
	longest    int64 // the longest span for which the log is read
	// fresh is the rule set as a new installation would have it, without predecessors.
	fresh *ruleSet
}

// planBackfill gives each new condition a span: its audience's backfill, limited by the log's retention. A
// keep of 0 means unlimited retention.
func (f *ruleSet) planBackfill(previous *ruleSet, keep int64, defs []audience.Versioned) {
	w := backfillPlan{conditions: make(map[string]int64), context: make(map[string]int64)}
	for _, d := range f.defs {
		span := int64(cmp.Or(d.Backfill, audience.DurationMax))
		if keep > 0 {
			span = min(span, keep)
		}
		walk(d.When, func(c audience.Condition) {
			id := f.identity[c]
			if _, kept := previous.origin[id]; !kept {
				w.conditions[id] = max(w.conditions[id], span)
				if _, held := c.(*audience.Held); held || len(matchesOf(c)) > 0 {
					w.longest = max(w.longest, span)
				}
			}
			if c, is := c.(*audience.ContextProperty); is {
				path := f.contextKey(c)
				if _, known := previous.read[path]; !known {
					w.context[path] = max(w.context[path], span)
					w.longest = max(w.longest, span)
				}
			}
		})
	}
	w.until, w.margin = f.at, margin(keep)
	if len(w.conditions)+len(w.context) > 0 {
		w.fresh = newRuleSet(nil, f.revision, 0, 0, defs, f.models)
		w.fresh.level = f.level
		w.fresh.backfills = f
		f.plan = w
	}
}

// backfilledBy returns the identities of the conditions that a revision has backfilled in this log.
func (tl *timeline) backfilledBy(revision uint64) map[string]bool {
	conditions := make(map[string]bool)
	if i := slices.IndexFunc(tl.ruleSets, func(f *ruleSet) bool { return f.revision == revision }); i >= 0 {
		for id := range tl.ruleSets[i].plan.conditions {
			conditions[id] = true
		}
	}
	return conditions
}

// backfillConditions gives the new conditions their backfilled events. It runs before the evaluation under
// the new rules.
func (k *keyAudit) backfillConditions(cfg *Config, f *ruleSet, steps []step) {
	replays := make(map[int64]*keyAudit)
	replay := func(span int64) *keyAudit {
		if replays[span] == nil {
			r := k.replay(cfg, f, steps, span)
			stranger := len(f.createdBy) > 0 && r.claimant != nil && !r.claimTrusted && !slices.Contains(k.owners, r.owners[0])
			replays[span], k.retracted = r, k.retracted || r.retracted || stranger
		}
		return replays[span]
	}
	for id, span := range f.plan.conditions {
		r := replay(span)
		k.backfilled[id] = slices.DeleteFunc(slices.Clone(r.events), func(e *entry) bool { return k.owner(e.o, nil) != nil || k.firsts.replaces(e) })
		if h, known := r.holdings[id]; known {
			k.holdings[id] = h
		}
		k.backfillMerged(f, id, f.plan.until-span)
		k.backfilled[id] = f.withoutCounted(id, k.backfilled[id])
	}
	k.markDependents()
	for path, span := range f.plan.context {
		if r := replay(span); len(r.events) > 0 {
			k.replayed[path] = r.events[len(r.events)-1]
		}
	}
}

// withoutCounted returns the events that a condition takes from a backfill: all but those of the total that it widens.
func (f *ruleSet) withoutCounted(id string, events list) list {
	counted := f.inherited[id].counted
	if counted == nil {
		return events
	}
	return slices.DeleteFunc(slices.Clone(events), func(e *entry) bool { return named(e.name, counted.Names) })
}

// backfillMerged gives a new condition the events that are in other logs: those of ids that were merged into
// this key, and its own that were transferred back. The auditor cannot know how many of them the engine
// retained, as in [keyAudit.inheritedInTransit].
func (k *keyAudit) backfillMerged(f *ruleSet, id string, since int64) {
	looks := f.distinct[id]
	for _, live := range k.events {
		e := f.reread(live)
		own := len(k.backfilled[id])
		if e.at > since && e.o > since && matchesAny(looks, e) {
			k.backfilled[id] = k.backfilled[id].with(e)
		}
		if len(k.backfilled[id]) == own {
			continue
		}
		k.markInexact(map[string]bool{id: true})
	}
	_, held := looks.(*audience.Held) // it may have been true in the other log for longer, whichever events it matches
	elsewhere := func(e *entry) bool { return e.key != k.key && e.at > since && (held || matchesAny(looks, f.reread(e))) }
	// A duplicate counts if its original is older than the backfill reads.
	duplicated := slices.ContainsFunc(k.duplicates, elsewhere) || slices.ContainsFunc(*k.stranded, func(e *entry) bool {
		return elsewhere(e) && slices.ContainsFunc(k.list, func(original *entry) bool {
			return original.retryID == e.retryID && original.at <= since-f.plan.margin
		})
	})
	// An entry that one of the key's links covers has left and returned. The auditor's replay only sees it leave.
	returned := func(e *entry) bool { return e.at > since && k.owner(e.o, nil) != nil }
	startUnknown := held && (slices.ContainsFunc(k.list, elsewhere) || slices.ContainsFunc(k.list, returned))
	if _, found := f.remoteLinks[k.key]; found || duplicated || k.replaysRefusedLink(f, since) || startUnknown {
		k.markInexact(map[string]bool{id: true})
	}
}

// reread returns an entry as the rule set's backfill reads it.
func (f *ruleSet) reread(e *entry) *entry {
	if f.models == nil || len(f.models.owners) == 0 {
		return e
	}
	again := *e
	again.models = f.models
	return &again
}

// refusedLink is a public key's attempt to merge a known user into another id. It has the attempt's log time,
// and that of the last message with the key as its userId.
type refusedLink struct{ logged, named int64 }

// replaysRefusedLink reports whether a backfill reads a refused link of the key's identity group, but not the
// message that made the id a known user. The backfill then accepts the link.
func (k *keyAudit) replaysRefusedLink(f *ruleSet, since int64) bool {
	return slices.ContainsFunc(*k.refused, func(r refusedLink) bool { return r.logged > since && r.named <= f.plan.readAfter() })
}

// readAfter returns the last instant that the backfill does not read.
func (w *backfillPlan) readAfter() int64 { return w.until - w.longest - w.margin }

// matchesAny reports whether a condition, or one nested in it, matches an event.
func matchesAny(c audience.Condition, e *entry) (found bool) {
	walk(c, func(c audience.Condition) {
		found = found || slices.ContainsFunc(matchesOf(c), func(m *audience.Match) bool { return matches(e, m) })
	})
	return found
}

// margin returns an hour, or a fifth of the log's retention if that is less, in milliseconds. A rule change
// that is logged within the margin after its definitions were stored counts its spans from their storage. A
// backfill also deduplicates against the messages within the margin before a span.
func margin(keep int64) int64 {
	if keep <= 0 || keep/5 > 3600*1000 {
		return 3600 * 1000
	}
	return keep / 5
}

// loggedLink is a link with its position in the key's log.
type loggedLink struct {
	link
	logged   int64
	seq      uint64
	sentAt   int64 // log time of the message that caused it, if it is repeated
	repeated bool  // the renamed key sent it to itself
}

// replay returns the key as it would be in an installation that started a span before the rule change, under
// the new rules. Histories transferred from other keys are not included.
func (k *keyAudit) replay(cfg *Config, f *ruleSet, steps []step, span int64) *keyAudit {
	r := newKeyAudit(k.key, cfg, f.plan.fresh)
	r.backfill = true
	news := k.loggedLinks
	hear := func(below uint64) {
		for ; len(news) > 0 && news[0].seq < below; news = news[1:] {
			if n := news[0]; n.logged > f.plan.until-span && (!n.repeated || n.sentAt > f.plan.readAfter()) {
				r.advanceTo(n.logged)
				r.place(n.logged, n.seq)
				r.replayLink(n)
			}
		}
	}
	for _, s := range steps {
		if s.body.tooLarge {
			continue
		}
		if o := s.body.origin; o != nil && (o.at <= f.plan.readAfter() || s.at <= f.plan.until-span) {
			continue // a copy leaves no messageId, and one that was sent before the reading began may be a duplicate
		}
		if s.at <= f.plan.until-span && s.at > f.plan.until-span-f.plan.margin {
			r.seen(s.body.retryID)
		}
		if s.at <= f.plan.until-span && s.at > f.plan.readAfter() {
			r.userID = cmp.Or(s.body.userID, r.userID)
		}
		if s.at > f.plan.until-span && s.message.Seq < f.seq {
			hear(s.message.Seq)
			r.apply(s)
		}
		if cfg.Unread != nil && s.at <= f.plan.until-f.plan.margin && cfg.Unread(f.revision, k.key, s.at) {
			r.messageIDs = nil
		}
	}
	hear(f.seq)
	r.advanceTo(f.at)
	return r
}
