package dryrun

import (
	"errors"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Rules returns the active rule set.
func (r *Run) Rules() *rules.RuleSet { return r.set }

// Change is a definition change: a log message that activates another rule set.
type Change struct {
	At    int64 // ingestion time, Unix milliseconds
	Seq   uint64
	Rules *rules.RuleSet
	// Reach returns how far back the backfill may read, given the change's ingestion time. If it is nil, only
	// the conditions' spans limit that.
	Reach func(at int64) rules.Reach
}

// Replace activates another rule set for every key, as a live installation does when definitions change. It
// has no effect unless the revision is later than the active one. Messages that were decoded under the
// previous rule set can still be applied.
//
// New conditions are backfilled from past. If that is nil, they start empty.
func (r *Run) Replace(c Change, past Past) error {
	r.pass(max(c.At, r.now))
	if c.Rules.Revision() <= r.set.Revision() {
		return r.fault()
	}
	backfill, err := r.backfill(c, past)
	if err != nil {
		return err
	}
	if backfill != nil {
		for _, key := range slices.Sorted(backfill.Keys()) {
			if backfill.Of(key) != nil {
				r.user(key) // the backfill can introduce a key
			}
		}
	}
	r.set = c.Rules
	in := rules.Input{Kind: rules.RulesInput, At: r.now, Seq: c.Seq, Rules: c.Rules}
	failed := r.fault()
	for _, u := range r.byKey() {
		if backfill != nil {
			in.Backfill = backfill.Of(u.session.Key())
		}
		out, err := u.session.StepIn(&r.scratch, r.ev, in)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("the rules of %q: %w", u.session.Key(), err))
		}
		r.publish(u, out.Transitions)
		r.timers.set(u, out.Next)
	}
	return failed
}

// Explain shows why a key is or is not a member of an audience at now. The key need not have had a message.
// See [session.Session.Explain].
func (r *Run) Explain(key membership.UserKey, now int64, audience membership.AudienceKey) (membership.Explanation, bool) {
	s := r.Session(key)
	if s == nil {
		s = session.New(key, r.set, r.config)
	}
	x, ok := s.Explain(now, audience, r.ev)
	if r.part.Give == nil && x.SignedInAs != "" {
		x.SignedInAs, _ = session.Holder(key, func(key membership.UserKey) ([]rules.Link, int64, error) {
			if s := r.Session(key); s != nil {
				known, since := s.Links()
				return known, since, nil
			}
			return nil, membership.Never, nil
		})
	}
	return x, ok
}
