package schedule

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// referencesMax bounds the references that one check follows. Those of a file may form a cycle.
const referencesMax = 100

// references follows a rule's references to other audiences.
type references struct {
	all      Definitions
	followed int
}

// follow returns the audience of a reference, or nil if it is unknown or the bound is reached.
func (r *references) follow(ref *audience.Membership) *audience.Definition {
	if r.followed == referencesMax {
		return nil
	}
	r.followed++
	return r.all[ref.Audience]
}

// checkReferredTimes is [checker.checkWait] for the hours and dates of the audiences that a rule refers to.
func (c *checker) checkReferredTimes(key string, wait audience.Millis, when audience.Condition) {
	r := references{all: c.all}
	whole := r.expand(when, false)
	for _, clock := range firstOfEachZone(whole) {
		if span := clockSpan(whole, clock); span > 0 && span <= wait {
			c.warnf(when.At(), "give this audience a rule without those hours, and put them in its enter_during, which restarts no wait",
				"%s waits %s, but %s depends on another audience's hours, which last at most %s: their end restarts the wait, so nobody completes it",
				key, wait, c.d.Audience, span)
			return
		}
	}
	for _, date := range required(whole) {
		if span := dateSpan(date); span > 0 && span <= wait {
			c.warnf(when.At(), "shorten the wait, or give this audience its own, wider range of dates",
				"%s waits %s, but %s depends on an audience that a date matches for at most %s: nobody completes the wait unless their date moves",
				key, wait, c.d.Audience, span)
			return
		}
	}
}

// expand replaces references by their audiences' rules, where the whole result stays true whenever the original is.
func (r *references) expand(c audience.Condition, negated bool) audience.Condition {
	switch c := c.(type) {
	case *audience.Not:
		return &audience.Not{Of: r.expand(c.Of, !negated)}
	case *audience.Group:
		negated = negated != (c.Kind == audience.None)
		group := &audience.Group{Kind: c.Kind}
		for _, inner := range c.Of {
			group.Of = append(group.Of, r.expand(inner, negated))
		}
		return group
	case *audience.Membership:
		other := r.follow(c)
		if other == nil || !r.ruleDecides(other, negated == c.NotMember) {
			return c
		}
		if c.NotMember {
			return r.expand(&audience.Not{Of: other.When}, negated)
		}
		return r.expand(other.When, negated)
	}
	return c
}

// ruleDecides reports whether every member of an audience matches its rule or, for non-members, whether none does.
func (r *references) ruleDecides(d *audience.Definition, members bool) bool {
	if members {
		return d.Linger == 0
	}
	waits := d.HoldFor > 0 || d.Schedule != nil || d.EnterDuring != nil
	keepsOut := d.Holdout != nil || d.OnSessionEnd == audience.ExitOnSessionEnd || IsLimited(d, r.all)
	return !waits && !keepsOut && IsActive(d, r.all)
}

// checkReferredWindow warns of a hold_for that outlasts the membership on which it depends. The linter follows only
// one reference, among the linted definitions, and ignores the other audience's wait.
func (c *checker) checkReferredWindow(linted Definitions, idle audience.Millis) {
	wait := c.d.HoldFor
	if wait == 0 || wait >= rules.Lifespan(c.d.When, linted, idle) {
		return
	}
	r := references{all: c.all}
	if span := r.windowLeft(c.d.When, idle); wait >= span {
		c.warnf(c.d.When.At(), "shorten the wait, or lengthen the window that it depends on beyond the sum of all waits",
			"hold_for waits %s, but without further events, what %s refers to lasts at most %s: somebody who leaves never completes the wait",
			wait, c.d.Audience, span)
	}
}

// windowLeft returns how long a rule can stay true without further events. The members of an audience with
// `within: 3d` and `hold_for: 2d` have one day left.
func (r *references) windowLeft(when audience.Condition, idle audience.Millis) audience.Millis {
	left := unbounded
	for _, c := range required(when) {
		ref, ok := c.(*audience.Membership)
		if !ok || ref.NotMember {
			left = min(left, rules.Lifespan(c, r.all, idle))
			continue
		}
		other := r.follow(ref)
		if other == nil {
			continue
		}
		span := r.windowLeft(other.When, idle)
		if other.HoldFor < span && span < unbounded { // a longer wait needs further events, which renew the window
			span -= other.HoldFor
		}
		left = min(left, span+other.Linger)
	}
	return left
}
