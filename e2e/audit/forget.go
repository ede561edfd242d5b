package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// forgets reports whether the key is forgotten when a message, or a change of
// rules, comes. What time alone would have done until then was to be done.
func (k *keyAudit) forgets(cfg *Config, at int64, seq uint64) bool {
	if k.forgotten {
		return true
	}
	if k.passTo(at); cfg.Forget == 0 {
		return false
	}
	earliest, _ := k.expiryBounds(0) // a visitor whose snapshot was purged reports no expiry
	k.forgotten = (at-k.heard >= int64(cfg.Forget) || earliest <= at) && k.free(at) && !cfg.Knew(k.key, seq)
	return k.forgotten
}

// free reports whether no audience holds the key for certain, as a member or by a cooldown.
func (k *keyAudit) free(now int64) bool {
	for key, a := range k.audiences {
		if d, there := k.force.defs[key]; !a.doubtful && (a.member || there && a.exited && now < a.lastExit+int64(d.Cooldown)) {
			return false
		}
	}
	return true
}

// anew is the key with nothing known of it but its enrollments. Its registers go on, and what was not
// certain of it is certain again.
func (k *keyAudit) anew(cfg *Config, force *inForce, at int64, seq uint64) *keyAudit {
	next := newKeyAudit(k.key, cfg, force)
	next.current, next.late, next.news = k.current, k.late, k.news
	next.counts, next.lastSeen, next.applied, next.out, next.doubts = k.counts, k.lastSeen, k.applied, k.out, k.doubts
	doubted := k.outlive(next)
	for key, ds := range next.doubts {
		if slices.Contains(doubted, key) {
			next.audiences[key].doubtful = true
		} else if last := &ds[len(ds)-1]; last.until == nil {
			last.until = &membership.Position{At: at, Seq: seq}
		}
	}
	return next
}
