package dryrun

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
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

func sortedByTime(expected []audience.TestAttributes) []audience.TestAttributes {
	return slices.SortedStableFunc(slices.Values(expected), func(a, b audience.TestAttributes) int { return cmp.Compare(a.At, b.At) })
}

// compareAttributes checks the attributes that are expected before an instant.
func (c *check) compareAttributes(before audience.Millis) error {
	for ; len(c.attributes) > 0 && c.attributes[0].At < before; c.attributes = c.attributes[1:] {
		e := &c.attributes[0]
		if err := c.run.Advance(c.test.Start + int64(e.At)); err != nil {
			return err
		}
		got := c.run.Profile(c.user, false)
		if got.SignedInAs != "" {
			got = c.run.Profile(got.SignedInAs, false)
		}
		for _, name := range slices.Sorted(maps.Keys(e.Values)) {
			if !slices.ContainsFunc(c.run.set.Attributes(), func(d audience.Versioned) bool { return d.Attribute() == name }) {
				return fmt.Errorf("%s: there is no attribute %q", e.Place, name)
			}
			c.compareValue(&WrongValue{
				Place: e.Place, At: e.At, What: "attribute " + name,
				Want: string(membership.AppendValue(nil, e.Values[name])), Got: string(membership.AppendValue(nil, got.Values[name])),
			})
		}
	}
	return nil
}

// Profile returns a key's profile as of [Run.Now].
func (r *Run) Profile(key membership.UserKey, public bool) membership.Profile {
	s := r.Session(key)
	if s == nil {
		s = session.New(key, r.set, r.config)
	}
	return s.Profile(r.ev, r.now, public)
}
