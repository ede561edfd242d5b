package dryrun

import (
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/membership"
)

// Course records the timeline of one user in one audience: the intervals during which each condition was
// true.
type Course struct {
	run      *Run
	key      membership.UserKey
	audience membership.AudienceKey
	from     int64
	looks    int
	spans    map[string][][2]int64 // by condition path; the last interval may be open
}

// looksMax bounds the samples between two messages. Only a lower bound is known for when time changes a
// condition, so finding the change may take several samples.
const looksMax = 500

// still is the end of an open interval.
const still = membership.Never

// NewCourse returns a timeline that records from an instant on. From then on, drive the run only through
// [Course.Do] and [Course.Pass].
func NewCourse(run *Run, key membership.UserKey, audience membership.AudienceKey, from int64) *Course {
	return &Course{run: run, key: key, audience: audience, from: from, spans: make(map[string][][2]int64)}
}

// Do advances time to an instant, calls happens to apply an input to the run, and records the result.
func (c *Course) Do(at int64, happens func() error) error {
	if err := c.Pass(at); err != nil {
		return err
	}
	err := happens()
	if c.run.Now() >= c.from {
		c.look()
	}
	return err
}

// Pass advances time without a message, and records the changes on the way.
func (c *Course) Pass(to int64) error {
	if to <= c.from {
		return c.run.Advance(to)
	}
	if c.run.Now() < c.from {
		if err := c.run.Advance(c.from); err != nil {
			return err
		}
	}
	for c.looks = 0; c.run.Now() < to; c.looks++ {
		next := min(to, c.look())
		if c.looks == looksMax {
			next = to
		}
		if err := c.run.Advance(next); err != nil {
			return err
		}
	}
	c.look()
	return nil
}

// look records each condition's current result, and returns when time alone may next change one.
func (c *Course) look() (next int64) {
	now := c.run.Now()
	x, ok := c.run.Explain(c.key, now, c.audience)
	if !ok {
		c.end(now)
		return membership.Never
	}
	next = membership.Never
	if s := c.run.Session(c.key); s != nil {
		next = s.Next()
	}
	each(&x.When, "", func(place string, x *membership.Explained) {
		spans := c.spans[place]
		open := len(spans) > 0 && spans[len(spans)-1][1] == still
		switch {
		case x.True && !open:
			c.spans[place] = append(spans, [2]int64{now, still})
		case !x.True && open:
			spans[len(spans)-1][1] = now
		}
		if x.Changes != nil && *x.Changes > now {
			next = min(next, *x.Changes)
		}
	})
	return max(next, now+1)
}

func (c *Course) end(at int64) {
	for _, spans := range c.spans {
		if n := len(spans); n > 0 {
			spans[n-1][1] = min(spans[n-1][1], at)
		}
	}
}

// Tell adds to an explanation of the audience the intervals during which its conditions were true, up to now.
// Conditions of an earlier version of the audience are omitted if their text or position differs.
func (c *Course) Tell(x *membership.Explanation) {
	c.end(c.run.Now())
	each(&x.When, "", func(place string, x *membership.Explained) {
		x.Spans = slices.DeleteFunc(c.spans[place], func(s [2]int64) bool { return s[0] == s[1] })
	})
}

// each calls f for every condition with its path, which consists of the text of its ancestors and its own.
func each(x *membership.Explained, above string, f func(place string, x *membership.Explained)) {
	place := above + "/" + x.Condition
	f(place, x)
	for i := range x.Of {
		each(&x.Of[i], place+strconv.Itoa(i), f)
	}
}

// deadlinesMax bounds the deadlines that [Run.Ahead] fires, most of which may cause no transition.
const deadlinesMax = 1000

// Ahead advances time from deadline to deadline of a key, until it has none left or enough returns true.
func (r *Run) Ahead(key membership.UserKey, enough func() bool) error {
	s := r.Session(key)
	for range deadlinesMax {
		if s == nil || s.Next() == membership.Never || enough() {
			return nil
		}
		if err := r.Advance(s.Next()); err != nil {
			return err
		}
	}
	return nil
}
