package dryrun

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// testUser is the user of a test whose timeline names none.
const testUser = "user"

// Moment is one step of a test's history: an input, or a transition of the audience under test.
type Moment struct {
	At         audience.Millis // since the test's 0s
	Input      *audience.TestInput
	Transition *membership.Published
}

// Outcome is the result of a test block.
type Outcome struct {
	// Moments lists the inputs and transitions, in order.
	Moments []Moment
	// Expected lists the expected transitions, in order of time.
	Expected []audience.TestExpectation
	// Matched is the number of expectations met before the first difference.
	Matched int
	// Missing is the first unmet expectation, and Surplus the transition that came in its place or that was
	// not expected. Both are nil if the test passed.
	Missing *audience.TestExpectation
	Surplus *Moment
	// Wrong is the first attribute or data that differs; nil if none does.
	Wrong *WrongValue
	// Messages are the timeline's messages and loads, in order.
	Messages []Message
	// Session is the user's state at the end of the test.
	Session *session.Session
}

// Passed reports whether the test met all its expectations.
func (o *Outcome) Passed() bool { return o.Missing == nil && o.Surplus == nil && o.Wrong == nil }

// Check runs one test block of an audience in virtual time. The expected transitions must be complete up to
// the test's last input or expectation, whichever is later. An error means that an input is invalid; a failed
// expectation is reported in the [Outcome]. All models start without rows, whichever set has.
func Check(set *rules.RuleSet, name membership.AudienceKey, test *audience.Test, config session.Config) (*Outcome, error) {
	c := &check{test: test, audience: name, out: &Outcome{}}
	c.user, c.idField = userOf(set, test)
	if !testsUser(set, name) {
		c.idField = "userId" // tests that predate that condition keep their result
	}
	c.attributes = slices.SortedStableFunc(slices.Values(test.Attributes), func(a, b audience.TestAttributes) int { return cmp.Compare(a.At, b.At) })
	c.out.Expected = slices.Clone(test.Expect)
	slices.SortStableFunc(c.out.Expected, func(a, b audience.TestExpectation) int { return cmp.Compare(a.At, b.At) })
	c.conversions = slices.SortedStableFunc(slices.Values(test.Conversions), func(a, b audience.TestConversion) int { return cmp.Compare(a.At, b.At) })
	for i := range test.Expect {
		if e := &test.Expect[i]; e.Key != "" {
			if err := set.CheckScope(e.Key, name); err != nil {
				return nil, fmt.Errorf("%s: %w", e.Place, err)
			}
		}
	}
	var heldOut membership.AudienceKey // the test's users are in the group that it names, whatever their keys
	if test.HeldOut {
		heldOut = name
	}
	c.run = New(set.HoldingOut(heldOut).WithRows(nil), config, c.record)
	if err := c.play(); err != nil {
		return nil, err
	}
	c.out.Session = c.run.Session(c.user)
	c.compare()
	return c.out, nil
}

type check struct {
	test     *audience.Test
	audience membership.AudienceKey
	user     membership.UserKey
	idField  string // names the user in lines that have no id
	run      *Run
	out      *Outcome
	seq      uint64
	// attributes are the expectations that are not checked yet.
	attributes  []audience.TestAttributes
	conversions []audience.TestConversion // likewise
}

// userOf returns the first user that the timeline names, and the field that names them. The initial traits, and lines
// that name no user, belong to them.
func userOf(set *rules.RuleSet, test *audience.Test) (user membership.UserKey, field string) {
	for i := range test.Timeline {
		for _, field := range []string{"userId", "anonymousId"} {
			if id, ok := test.Timeline[i].Event[field].(string); ok && set.ScopeOf(membership.UserKey(id)) == "" {
				return membership.UserKey(id), field
			}
		}
	}
	return testUser, "userId"
}

// testsUser reports whether an audience tells known users from anonymous ones.
func testsUser(set *rules.RuleSet, name membership.AudienceKey) bool {
	find := func(key membership.AudienceKey) *audience.Definition {
		found, _ := set.Definition(key)
		return found
	}
	d := find(name)
	return d != nil && d.TestsUser(find)
}

func (c *check) record(p *membership.Published) {
	if p.Audience == c.audience {
		kept := p.Clone()
		c.out.Moments = append(c.out.Moments, Moment{At: audience.Millis(p.Position.At - c.test.Start), Transition: &kept})
	}
}

// play applies the timeline, and advances time to the last expectation.
func (c *check) play() error {
	if c.test.Traits != nil {
		if err := c.apply(rules.TraitsInput, 0, map[string]any{"traits": c.test.Traits}); err != nil {
			return fmt.Errorf("traits: %w", err)
		}
	}
	for i := range c.test.Timeline {
		in := &c.test.Timeline[i]
		// Advance first, so that the transitions of earlier deadlines precede this input.
		if err := c.advance(in.At, in.At); err != nil {
			return err
		}
		if in.Call == "" {
			continue
		}
		c.out.Moments = append(c.out.Moments, Moment{At: in.At, Input: in})
		if err := c.input(in); err != nil {
			return fmt.Errorf("%s: %w", in.Place, err)
		}
	}
	return c.advance(c.until()+1, c.until())
}

// input applies one line of the timeline.
func (c *check) input(in *audience.TestInput) error {
	if in.Call == "rows" {
		return c.load(in)
	}
	kind, body := inputBody(in)
	return c.apply(kind, in.At, body)
}

// advance checks the values that are expected before one instant, and then advances time to another.
func (c *check) advance(before, to audience.Millis) error {
	if err := c.compareAttributes(before); err != nil {
		return err
	}
	if err := c.compareConversions(before); err != nil {
		return err
	}
	return c.run.Advance(c.test.Start + int64(to))
}

// until returns the time of the last input or expectation, up to which transitions are compared.
func (c *check) until() audience.Millis {
	var last audience.Millis
	if n := len(c.out.Expected); n > 0 {
		last = c.out.Expected[n-1].At
	}
	if n := len(c.test.Timeline); n > 0 {
		last = max(last, c.test.Timeline[n-1].At)
	}
	for i := range c.test.Attributes {
		last = max(last, c.test.Attributes[i].At)
	}
	for i := range c.test.Conversions {
		last = max(last, c.test.Conversions[i].At)
	}
	return last
}

func inputBody(in *audience.TestInput) (rules.InputKind, map[string]any) {
	body := make(map[string]any, len(in.Event)+2)
	maps.Copy(body, in.Event)
	if in.Call == "traits" {
		return rules.TraitsInput, body
	}
	body["type"] = in.Call
	switch in.Call {
	case "track":
		body["event"] = in.Name
	case "page", "screen":
		body["name"] = in.Name
	}
	return rules.EventInput, body
}

func (c *check) apply(kind rules.InputKind, at audience.Millis, body map[string]any) error {
	if body["userId"] == nil && body["anonymousId"] == nil {
		body[c.idField] = string(c.user)
	}
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return c.send(at, Message{Kind: kind, Body: data})
}

// send applies the test's next message.
func (c *check) send(at audience.Millis, m Message) error {
	c.seq++
	m.At, m.Seq = c.test.Start+int64(at), c.seq
	c.out.Messages = append(c.out.Messages, m)
	return c.run.Apply(m)
}

// preferKey moves a key's first expectation ahead of other keys' at the same instant, because a test need not
// know the order of keys.
func preferKey(expected []audience.TestExpectation, key membership.UserKey) {
	for i, e := range expected {
		if e.At != expected[0].At {
			return
		}
		if e.Key == "" || e.Key == key {
			copy(expected[1:], expected[:i])
			expected[0] = e
			return
		}
	}
}

// compare finds the first difference.
func (c *check) compare() {
	o, until := c.out, c.until()
	for i := range o.Moments {
		m := &o.Moments[i]
		if m.Transition == nil || m.At > until {
			continue
		}
		if o.Matched == len(o.Expected) {
			o.Surplus = m
			return
		}
		preferKey(o.Expected[o.Matched:], m.Transition.Key)
		e := &o.Expected[o.Matched]
		otherKind := e.Entered != (m.Transition.Kind == membership.Entered)
		otherKey := e.Key != "" && e.Key != m.Transition.Key
		if e.At != m.At || otherKind || otherKey {
			o.Missing, o.Surplus = e, m
			return
		}
		c.compareData(e, m.Transition)
		o.Matched++
	}
	if o.Matched < len(o.Expected) {
		o.Missing = &o.Expected[o.Matched]
	}
}
