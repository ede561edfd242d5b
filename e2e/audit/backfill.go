package audit

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// backfillPlan is what a change of rules wants from the recorded log: how far back,
// in milliseconds, for each condition by its identity, and for each path of
// the context.
type backfillPlan struct {
	conditions map[string]int64
	context    map[string]int64
	until      int64 // from when the spans are reckoned
	margin     int64 // see margin
	longest    int64 // span of what the log is read for
	// fresh is the rule set as an installation has it that begins with it.
	fresh *ruleSet
}

// planBackfill collects what new conditions want: all that the log promised to keep, which
// is 0 if it promised to keep it for ever, or what their audience's backfill says.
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
				if _, known := previous.read[c.Path]; !known {
					w.context[c.Path] = max(w.context[c.Path], span)
					w.longest = max(w.longest, span)
				}
			}
		})
	}
	w.until, w.margin = f.at, margin(keep)
	if len(w.conditions)+len(w.context) > 0 {
		w.fresh = newRuleSet(nil, f.revision, 0, 0, defs)
		f.plan = w
	}
}

// backfillConditions gives the new conditions what the change of rules wants for them. It
// comes before the evaluation under the new rules.
func (k *keyAudit) backfillConditions(cfg *Config, f *ruleSet, steps []step) {
	replays := make(map[int64]*keyAudit)
	replay := func(span int64) *keyAudit {
		if replays[span] == nil {
			replays[span] = k.replay(cfg, f, steps, span)
		}
		return replays[span]
	}
	for id, span := range f.plan.conditions {
		r := replay(span)
		k.backfilled[id] = slices.DeleteFunc(slices.Clone(r.events), func(e *entry) bool { return k.owner(e.o, nil) != nil || k.firsts.replaces(e) })
		if since, known := r.heldSince[id]; known {
			k.heldSince[id] = since
		}
		k.backfillMerged(f, id, f.plan.until-span)
	}
	k.markDependents()
	for path, span := range f.plan.context {
		if r := replay(span); len(r.events) > 0 {
			k.replayed[path] = r.events[len(r.events)-1]
		}
	}
}

// backfillMerged gives a new condition what is in the logs of others: what they did before they
// signed in as this key, and what it did itself and has been given back. How much of it
// sessions remembered there is not known here, as in [keyAudit.overtook].
func (k *keyAudit) backfillMerged(f *ruleSet, id string, since int64) {
	looks := f.distinct[id]
	for _, e := range k.events {
		own := len(k.backfilled[id])
		if e.at > since && e.o > since && matchesAny(looks, e) {
			k.backfilled[id] = k.backfilled[id].with(e)
		}
		if len(k.backfilled[id]) == own {
			continue
		}
		k.markInexact(map[string]bool{id: true})
	}
	_, held := looks.(*audience.Held) // it may have been true there for longer, whatever it looks for
	elsewhere := func(e *entry) bool { return e.key != k.key && e.at > since && (held || matchesAny(looks, e)) }
	if _, found := f.remoteLinks[k.key]; found || k.replaysRefusedLink(f, since) || held && slices.ContainsFunc(k.list, elsewhere) || slices.ContainsFunc(k.duplicates, elsewhere) {
		k.markInexact(map[string]bool{id: true})
	}
}

// refusedLink is a page's word that a user signed in as somebody else, which does not hold:
// what the log has of it, and when a message last named the user as one.
type refusedLink struct{ logged, named int64 }

// replaysRefusedLink reports whether what is read for a change of rules has such a word and not
// that there was a user, so that it holds there, for any of those who signed in as each
// other.
func (k *keyAudit) replaysRefusedLink(f *ruleSet, since int64) bool {
	return slices.ContainsFunc(*k.refused, func(r refusedLink) bool { return r.logged > since && r.named <= f.plan.readAfter() })
}

// readAfter is the last instant that is not read.
func (w *backfillPlan) readAfter() int64 { return w.until - w.longest - w.margin }

// matchesAny reports whether a condition, or one within it, looks for an event.
func matchesAny(c audience.Condition, e *entry) (found bool) {
	walk(c, func(c audience.Condition) {
		found = found || slices.ContainsFunc(matchesOf(c), func(m *audience.Match) bool { return matches(e, m) })
	})
	return found
}

// margin is by how many milliseconds a change of rules may come after its
// definitions were stored and be reckoned from then, and for how long before the
// messages of a span those are known that may be repeated: an hour, or a fifth of how
// long the log promised to keep them if that is less.
func margin(keep int64) int64 {
	if keep <= 0 || keep/5 > 3600*1000 {
		return 3600 * 1000
	}
	return keep / 5
}

// loggedLink is the news of a sign-in, where it stood in the log.
type loggedLink struct {
	link
	logged   int64
	seq      uint64
	sentAt   int64 // log time of the message that it follows from, if it is repeated
	repeated bool  // the renamed key wrote it itself
}

// replay is the key as an installation knows it that began with the messages
// of a span before the change of rules, and under the new rules. What others gave
// it is not known there.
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
		if s.at <= f.plan.until-span && s.at > f.plan.until-span-f.plan.margin {
			r.seen(s.body.messageID)
		}
		if s.at <= f.plan.until-span && s.at > f.plan.readAfter() {
			r.userID = cmp.Or(s.body.userID, r.userID)
		}
		if s.at > f.plan.until-span && s.message.Seq < f.seq {
			hear(s.message.Seq)
			r.apply(s)
		}
	}
	hear(f.seq)
	r.advanceTo(f.at)
	return r
}
