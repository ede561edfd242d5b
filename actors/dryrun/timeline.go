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
	spans    map[string][][2]int64 // by condition path; the last interval may be open
}

// samplesMax bounds the samples between two messages. Only a lower bound is known for when time changes a
// condition, so finding the change may take several samples.
const samplesMax = 500

// openEnd is the end of an open interval.
const openEnd = membership.Never

// NewCourse returns a timeline that records from an instant on. From then on, drive the run only through
// [Course.Do] and [Course.Pass].
func NewCourse(run *Run, key membership.UserKey, audience membership.AudienceKey, from int64) *Course {
	return &Course{run: run, key: key, audience: audience, from: from, spans: make(map[string][][2]int64)}
}

// Do advances time to an instant, calls apply to give the run an input, and records the result.
func (c *Course) Do(at int64, apply func() error) error {
	if err := c.Pass(at); err != nil {
		return err
	}
	err := apply()
	if c.run.Now() >= c.from {
		c.sample()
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
	for samples := 0; c.run.Now() < to; samples++ {
		next := min(to, c.sample())
		if samples == samplesMax {
			next = to
		}
		if err := c.run.Advance(next); err != nil {
			return err
		}
	}
	c.sample()
	return nil
}

// sample records each condition's current result, and returns when time alone may next change one.
func (c *Course) sample() (next int64) {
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
	walkConditions(&x.When, "", func(path string, x *membership.Explained) {
		spans := c.spans[path]
		open := len(spans) > 0 && spans[len(spans)-1][1] == openEnd
		switch {
		case x.True && !open:
			c.spans[path] = append(spans, [2]int64{now, openEnd})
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
	walkConditions(&x.When, "", func(path string, x *membership.Explained) {
		x.Spans = slices.DeleteFunc(c.spans[path], func(s [2]int64) bool { return s[0] == s[1] })
	})
}

// walkConditions calls f for every condition with its path, which consists of the text of its ancestors and
// its own.
func walkConditions(x *membership.Explained, parent string, f func(path string, x *membership.Explained)) {
	path := parent + "/" + x.Condition
	f(path, x)
	for i := range x.Of {
		walkConditions(&x.Of[i], path+strconv.Itoa(i), f)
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
