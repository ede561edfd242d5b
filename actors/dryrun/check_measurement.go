package dryrun

import (
	"strconv"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// withGroups returns the rule set under which a test's users are in the group that it names,
// whatever their keys.
func withGroups(set *rules.RuleSet, name membership.AudienceKey, test *audience.Test) *rules.RuleSet {
	if !test.HeldOut {
		name = ""
	}
	return set.HoldingOut(name)
}

// compareConversions checks the conversions that are expected before an instant. Time alone causes no
// conversion, so it need not advance first.
func (c *check) compareConversions(before audience.Millis) {
	for ; len(c.conversions) > 0 && c.conversions[0].At < before; c.conversions = c.conversions[1:] {
		e := &c.conversions[0]
		s := c.run.Session(c.user)
		if s != nil && s.SignedInAs() != "" {
			s = c.run.Session(s.SignedInAs())
		}
		var got rules.Enrollment
		if s != nil {
			got = s.Enrollments()[c.audience]
		}
		c.compareValue(&WrongValue{Place: e.Place, At: e.At, What: "converted", Want: strconv.FormatBool(e.Converted), Got: strconv.FormatBool(got.Converted)})
		if e.Revenue != nil {
			c.compareValue(&WrongValue{
				Place: e.Place, At: e.At, What: "revenue",
				Want: string(membership.AppendValue(nil, *e.Revenue)), Got: string(membership.AppendValue(nil, got.Revenue)),
			})
		}
	}
}
