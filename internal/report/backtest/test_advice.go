package backtest

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// LaterEntry returns the first entry that time alone causes after a test has ended, or nil. A test that ends with a
// wait has none: its author has said how far to look.
func LaterEntry(
	set *rules.RuleSet, name membership.AudienceKey, test *audience.Test, o *dryrun.Outcome, sessions session.Config,
) *membership.Published {
	if len(o.Messages) == 0 || test.HeldOut {
		return nil
	}
	end := o.Messages[len(o.Messages)-1].At
	if endsWithWait(test, audience.Millis(end-test.Start)) {
		return nil
	}
	var first *membership.Published
	run := dryrun.New(set.WithRows(nil), sessions, func(p *membership.Published) {
		if first == nil && p.Audience == name && p.Kind == membership.Entered && p.Position.At > end {
			first = new(p.Clone())
		}
	})
	for _, m := range o.Messages {
		if run.Apply(m) != nil {
			return nil // the test has reported it
		}
	}
	var keys []membership.UserKey
	run.Sessions(func(s *session.Session) { keys = append(keys, s.Key()) })
	for _, key := range keys {
		_ = run.Ahead(key, func() bool { return first != nil }) // a deadline that fails causes no entry
	}
	return first
}

// endsWithWait reports whether a line or an expectation is later than a test's last message.
func endsWithWait(test *audience.Test, last audience.Millis) bool {
	return slices.ContainsFunc(test.Timeline, func(in audience.TestInput) bool { return in.At > last }) ||
		slices.ContainsFunc(test.Expect, func(e audience.TestExpectation) bool { return e.At > last }) ||
		slices.ContainsFunc(test.Attributes, func(a audience.TestAttributes) bool { return a.At > last }) ||
		slices.ContainsFunc(test.Conversions, func(c audience.TestConversion) bool { return c.At > last })
}

// MisplacedTraits says how to set an entity's traits, if a test of its audience gives traits only to users.
func MisplacedTraits(set *rules.RuleSet, d *audience.Definition, test *audience.Test) audience.Diagnostics {
	if d.Scope == "" {
		return nil
	}
	toUser := test.Traits != nil
	for _, in := range test.Timeline {
		if in.Event["traits"] == nil {
			continue
		}
		id, _ := in.Event["userId"].(string)
		copied := in.Call == "group" && set.EntityOf(membership.UserKey(d.Scope+":id")).Groups
		if copied || set.ScopeOf(membership.UserKey(id)) == d.Scope {
			return nil
		}
		toUser = true
	}
	if !toUser {
		return nil
	}
	return audience.Diagnostics{{
		Place:   test.Place,
		Message: fmt.Sprintf("the test's traits go to a user, but %s reads those of the %s", d.Audience, d.Scope),
		Remedy:  fmt.Sprintf(`set them in the timeline, under its key: {at: 0s, userId: "%s:ID", traits: {...}}`, d.Scope),
	}}
}
