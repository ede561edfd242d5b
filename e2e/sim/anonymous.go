package sim

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// In half of the runs some keys are anonymous visitors, and revisions set, change and
// remove their retention.

const (
	// visitors is how many of the keys never send a userId in the ordinary traffic.
	visitors = 8
	// forgetAnonymousMin is the shortest retention. Like idleRetention, it exceeds logRetention, and the
	// ledger needs it to exceed half of idleRetention.
	forgetAnonymousMin audience.Millis = 65 * 60 * 1000
)

func (w *world) hasVisitors() bool { return w.cfg.Loss == LoseNothing && w.cfg.Seed%8 >= 4 }

// forgetAnonymous is a revision's retention of anonymous visitors. It follows from the seed.
func (w *world) forgetAnonymous(revision uint64) audience.Millis {
	if !w.hasVisitors() {
		return 0
	}
	choices := [...]audience.Millis{forgetAnonymousMin, forgetAnonymousMin, 90 * 60 * 1000, 0, forgetAnonymousMin, 3 * 60 * 60 * 1000, 0}
	return choices[(w.cfg.Seed/8+revision)%uint64(len(choices))]
}

// configure gives a rule set the settings of its revision.
func (w *world) configure(set *rules.RuleSet) *rules.RuleSet {
	return set.WithForgetAnonymous(w.forgetAnonymous(set.Revision()))
}

// retentions returns each revision's retention of anonymous visitors, for the auditor.
func (w *world) retentions() map[uint64]audience.Millis {
	all := make(map[uint64]audience.Millis)
	for revision := range uint64(len(w.bus.Definitions()) + 1) {
		all[revision] = w.forgetAnonymous(revision)
	}
	return all
}
