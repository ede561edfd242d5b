package dryrun

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// WrongValue is an attribute, or the data of a transition, that differs from a test's expectation.
type WrongValue struct {
	audience.Place // of the expectation
	At             audience.Millis
	What           string // "data", or "attribute NAME"
	Want, Got      string // JSON; null is a missing value
}

// String describes the difference in one line.
func (w *WrongValue) String() string {
	return fmt.Sprintf("%s at %s: expected %s, got %s", w.What, w.At, w.Want, w.Got)
}

// compareValue records a difference, unless an earlier one is known. Numbers in definitions
// are doubles, so both sides are compared after decoding.
func (c *check) compareValue(w *WrongValue) {
	var want, got any
	if json.Unmarshal([]byte(w.Want), &want) == nil && json.Unmarshal([]byte(w.Got), &got) == nil && reflect.DeepEqual(want, got) {
		return
	}
	if c.out.Wrong == nil || w.At < c.out.Wrong.At {
		c.out.Wrong = w
	}
}

func (c *check) compareData(e *audience.TestExpectation, t *membership.Published) {
	if e.Data != "" {
		c.compareValue(&WrongValue{Place: e.Place, At: e.At, What: "data", Want: e.Data, Got: string(t.Data.AppendJSON(nil))})
	}
}

// compareAttributes checks the attributes that are expected before an instant.
func (c *check) compareAttributes(before audience.Millis) error {
	for ; len(c.attributes) > 0 && c.attributes[0].At < before; c.attributes = c.attributes[1:] {
		e := &c.attributes[0]
		if err := c.run.Advance(c.test.Start + int64(e.At)); err != nil {
			return err
		}
		defined := c.run.set.Attributes()
		for _, name := range slices.Sorted(maps.Keys(e.Values)) {
			i := slices.IndexFunc(defined, func(d audience.Versioned) bool { return d.Attribute() == name })
			if i < 0 {
				return fmt.Errorf("%s: there is no attribute %q", e.Place, name)
			}
			key, err := c.keyFor(defined[i].Definition, e.Key)
			if err != nil {
				return fmt.Errorf("%s: %w", e.Place, err)
			}
			got := c.run.Profile(key, false)
			if got.SignedInAs != "" {
				got = c.run.Profile(got.SignedInAs, false)
			}
			c.compareValue(&WrongValue{
				Place: e.Place, At: e.At, What: "attribute " + name,
				Want: string(membership.AppendValue(nil, e.Values[name])), Got: string(membership.AppendValue(nil, got.Values[name])),
			})
		}
	}
	return nil
}

// keyFor returns the key that an expectation about a definition means. If it names none, that is the test's user,
// or the only key of the definition's entity so far.
func (c *check) keyFor(d *audience.Definition, named membership.UserKey) (membership.UserKey, error) {
	switch {
	case named != "" && c.run.set.ScopeOf(named) != d.Scope:
		return "", fmt.Errorf("%s has scope %s, but %q is a key of scope %s", d.Audience, audience.ScopeName(d.Scope), named, audience.ScopeName(c.run.set.ScopeOf(named)))
	case named != "" || d.Scope == "":
		return cmp.Or(named, c.user), nil
	}
	var keys []membership.UserKey
	c.run.Sessions(func(s *session.Session) {
		if c.run.set.ScopeOf(s.Key()) == d.Scope {
			keys = append(keys, s.Key())
		}
	})
	if len(keys) != 1 {
		return "", fmt.Errorf("entity %s has %d keys at this time: add key: %[1]s:ID to the line", d.Scope, len(keys))
	}
	return keys[0], nil
}

// compareConversions checks the conversions that are expected before an instant. Time alone causes no
// conversion, so it need not advance first.
func (c *check) compareConversions(before audience.Millis) error {
	for ; len(c.conversions) > 0 && c.conversions[0].At < before; c.conversions = c.conversions[1:] {
		e := &c.conversions[0]
		key := c.user
		if d, isAudience := c.run.set.Definition(c.audience); isAudience {
			var err error
			if key, err = c.keyFor(d, e.Key); err != nil {
				return fmt.Errorf("%s: %w", e.Place, err)
			}
		}
		s := c.run.Session(key)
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
	return nil
}
