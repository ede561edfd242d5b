package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A campaign's own audience follows the one from which it was launched, so that its trigger fires exactly when one
// on that audience would. A plain reference does not suffice: it sees a shadow's members, and it knows nothing of
// the waits that began before it was defined.

// follow links an audience to the one that it follows, which has been compiled before it.
func (c *compiler) follow(dec *decision) {
	dec.follows = dec.audience.Followed()
	if dec.follows == "" {
		return
	}
	original := &c.rs.decisions[c.rs.decisionByName[string(dec.follows)]]
	dec.suspended = original.suspended || original.audience.Status != audience.Active
	dec.fingerprint += fmt.Sprintf(" follows %s %t", dec.follows, dec.suspended)
}

// followEntry gives a record the cause with which the key has entered the followed audience in this evaluation, if it has.
func (e *Evaluator) followEntry(dec *decision, rec *membershipState) {
	for i := range e.changes {
		c := &e.changes[i]
		if c.Kind == membership.Entered && c.Audience.Audience == dec.follows {
			rec.waitCause, rec.interrupted = c.WaitCause, false
			e.waits.setExpected(rec.decision, c.Expected)
		}
	}
}

// followExpected is followEntry for an announcement, which takes no cause. If it was waiting for a followed entry that
// the input does not claim, the input does not claim its entry either.
func (e *Evaluator) followExpected(dec *decision, d decisionIndex) {
	_, waited := slices.BinarySearchFunc(e.waits.before, waiting{decision: d}, compareWaiting)
	isFollowed := func(c Change) bool { return c.Expected && c.Audience.Audience == dec.follows }
	if waited && slices.ContainsFunc(e.changes, isFollowed) {
		e.waits.setExpected(d, true)
	}
}

// IsActive reports whether the set has an audience that is neither paused nor a shadow, and follows none that is.
func (rs *RuleSet) IsActive(key membership.AudienceKey) bool {
	d, ok := rs.Definition(key)
	if !ok || d.Status != audience.Active {
		return false
	}
	original := d.Followed()
	return original == "" || rs.IsActive(original)
}
