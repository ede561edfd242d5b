package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// checkExpired reports whether the key is forgotten when a message, or a change of
// rules, comes. What time alone would have done until then was to be done.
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

// expirable reports whether no audience holds the key for certain, as a member or by a cooldown.
func (k *keyAudit) expirable(now int64) bool {
	for key, a := range k.audiences {
		if d, there := k.rules.defs[key]; !a.uncertain && (a.member || there && a.exited && now < a.lastExit+int64(d.Cooldown)) {
			return false
		}
	}
	return true
}

// recreate is the key with nothing known of it but its enrollments. Its registers go on, and what was not
// certain of it is certain again.
func (k *keyAudit) recreate(cfg *Config, rules *ruleSet, at int64, seq uint64) *keyAudit {
	next := newKeyAudit(k.key, cfg, rules)
	next.current, next.late, next.loggedLinks = k.current, k.late, k.loggedLinks
	next.counts, next.lastSeen, next.applied, next.out, next.uncertainties = k.counts, k.lastSeen, k.applied, k.out, k.uncertainties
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
