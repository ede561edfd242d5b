package audit

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An anonymous visitor's expiry depends on the events that their conditions still retain. The auditor has all
// events, so it derives two bounds: the earliest, from the events that a plain count must retain, and the
// latest, from all events that any condition matches. Between the bounds, it accepts the instant that the
// engine reports.

// expiryBounds returns the earliest and the latest instant at which the key expires as an
// anonymous visitor, not before from. Both are membership.Never if it does not.
//
// A blank visitor's expiry causes no transition, so it lowers only the earliest instant.
func (k *keyAudit) expiryBounds(from int64) (earliest, latest int64) {
	earliest, latest = k.boundsAfter(int64(k.cfg.ForgetAnonymous[k.rules.revision]), from)
	if retention := int64(k.cfg.ForgetBlank[k.rules.revision]); retention > 0 && k.mayBeBlank() {
		asBlank, _ := k.boundsAfter(max(retention, k.sessionsMatterFor()), from)
		earliest = min(earliest, asBlank)
	}
	return earliest, latest
}

// boundsAfter is expiryBounds for one retention.
func (k *keyAudit) boundsAfter(retention, from int64) (earliest, latest int64) {
	if retention == 0 || k.lastMessageAt == 0 || k.backfill || k.expired || !k.isAnonymous() {
		return membership.Never, membership.Never
	}
	floor, linger := max(k.lastMessageAt+retention, from), int64(0)
	earliest, latest = k.lastMessageAt+k.idle, k.lastMessageAt+k.idle
	for key, d := range k.rules.defs {
		a := k.audiences[key]
		if a.member {
			linger = max(linger, int64(d.Linger))
		}
		if a.exited {
			floor = max(floor, a.lastExit+int64(d.Cooldown))
		}
		floor = max(floor, a.windowEnd(d.MaxEntries))
		walk(d.When, func(c audience.Condition) {
			sure, possible := k.windowsEnd(c)
			earliest, latest = max(earliest, sure), max(latest, possible)
		})
	}
	if k.rules.scope != "" { // its definitions may need it for as long as a user
		return max(floor, earliest+linger), membership.Never
	}
	return max(floor, earliest+linger), max(floor, latest+linger, k.ownsUntil)
}

func (k *keyAudit) isAnonymous() bool {
	if k.rules.scope != "" {
		return !k.durable || k.rules.undeclared
	}
	for name, e := range k.setBy {
		if !e.public && !e.fromPage && e.traits[name] != nil {
			return false
		}
	}
	return k.userID == "" && len(k.links) == 0 && k.wait == nil
}

// windowsEnd returns the instants until which a condition surely postpones the expiry, and may postpone it.
func (k *keyAudit) windowsEnd(c audience.Condition) (sure, possible int64) {
	span := spanOf(c)
	if span == 0 {
		return 0, 0
	}
	for _, e := range slices.Concat(k.events, k.duplicates, k.backfilled[k.rules.identity[c]]) {
		if matchesAny(c, e) {
			possible = max(possible, e.o+span)
		}
	}
	if count, is := c.(*audience.Count); is && count.Since == nil && count.Per == nil && count.Within.This == "" {
		for _, e := range k.matching(c, &count.Match) {
			if e.o+span > max(k.lastMessageAt, k.rules.at) { // or it may have been dropped
				sure = max(sure, e.o+span)
			}
		}
	}
	return sure, possible
}

// spanOf is a condition's span as the specification defines it.
func spanOf(c audience.Condition) int64 {
	window, extra := windowOf(c), audience.Millis(0)
	if sequence, is := c.(*audience.Sequence); is {
		window, extra = sequence.Within, sequence.Lasts
		for _, step := range sequence.Steps {
			if window.Session || window.Last == 0 {
				extra += step.Within + step.For
			}
		}
	}
	if window.Session {
		return int64(extra)
	}
	days := map[audience.Period]int64{"day": 2, "week": 8, "month": 32}[window.This]
	return days*dayMillis + int64(window.Last+extra)
}

// expiry returns when the key expires as an anonymous visitor.
func (k *keyAudit) expiry() int64 {
	earliest, at := k.expiryBounds(k.now + 1)
	for _, reported := range k.cfg.Expired[k.key] {
		if earliest <= reported {
			at = min(at, reported)
		}
	}
	return at
}

// expire ends the key's memberships and its history.
func (k *keyAudit) expire(at int64) {
	k.place(at, 0)
	for _, key := range k.rules.order {
		if a := k.audiences[key]; a.member {
			from := len(k.out)
			k.emit(key, a, membership.Exited, k.rules.defs[key].Version, cause{word: membership.CauseExpired}, false)
			for i := from; i < len(k.out); i++ { // none if it is held out
				k.out[i].Because, k.out[i].TimeAlone = nil, false
			}
		}
	}
	next := k.recreate(k.cfg, k.rules, at, 0)
	for _, ranges := range next.uncertainties { // an uncertain member may have this exit too
		if until := ranges[len(ranges)-1].until; until != nil && *until == (membership.Position{At: at}) {
			until.Order = math.MaxInt
		}
	}
	next.now, next.position, next.refused = at, k.position, k.refused
	next.stranded = k.stranded
	*k = *next
}

// checkExpired reports whether the key's state has expired when a message or a rule change arrives. It first
// fires the deadlines that are due.
func (k *keyAudit) checkExpired(cfg *Config, at int64, seq uint64) bool {
	if k.expired {
		return true
	}
	if k.advanceTo(at); cfg.Forget == 0 {
		return false
	}
	earliest, _ := k.expiryBounds(0) // a visitor whose snapshot was purged reports no expiry
	k.expired = (at-k.lastMessageAt >= int64(cfg.Forget) || earliest <= at) && k.expirable(at) && !cfg.Knew(k.key, seq)
	return k.expired
}

// expirable reports whether no audience surely keeps the key's state alive, by a membership, a cooldown or the
// window of max_entries.
func (k *keyAudit) expirable(now int64) bool {
	for key, a := range k.audiences {
		if d, there := k.rules.defs[key]; !a.uncertain && (a.member || there && (a.exited && now < a.lastExit+int64(d.Cooldown) || now < a.windowEnd(d.MaxEntries))) {
			return false
		}
	}
	return true
}

// recreate returns the key with an empty state, except for its enrollments. Its membership records continue,
// and their uncertain ranges end.
func (k *keyAudit) recreate(cfg *Config, rules *ruleSet, at int64, seq uint64) *keyAudit {
	next := newKeyAudit(k.key, cfg, rules)
	next.current, next.late, next.loggedLinks, next.blocked = k.current, k.late, k.loggedLinks, k.blocked
	next.counts, next.lastSeen, next.applied, next.out, next.uncertainties = k.counts, k.lastSeen, k.applied, k.out, k.uncertainties
	next.claims = k.claims
	uncertain := k.keepMeasurements(next)
	for key, ds := range next.uncertainties {
		if slices.Contains(uncertain, key) {
			next.audiences[key].uncertain = true
		} else if last := &ds[len(ds)-1]; last.until == nil {
			last.until = &membership.Position{At: at, Seq: seq}
		}
	}
	return next
}
