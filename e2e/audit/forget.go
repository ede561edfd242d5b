package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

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

// expirable reports whether no audience surely keeps the key's state alive, by a membership or a cooldown.
func (k *keyAudit) expirable(now int64) bool {
	for key, a := range k.audiences {
		if d, there := k.rules.defs[key]; !a.uncertain && (a.member || there && a.exited && now < a.lastExit+int64(d.Cooldown)) {
			return false
		}
	}
	return true
}

// recreate returns the key with an empty state, except for its enrollments. Its membership records continue,
// and their uncertain ranges end.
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
