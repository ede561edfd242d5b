package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var livesFlag = flag.Int64("lives", 300, "random cases of TestDifferentialLongLives")

const (
	dayMillis  = 24 * 60 * 60 * 1000
	idleMillis = 30 * 60 * 1000
)

// drawLife draws a case of one to three months, in which a user has dozens of sessions. Runs of
// unrelated sessions let sequences wait undisturbed. It also returns how many sessions it drew.
func drawLife(seed uint64) (c *differentialCase, sessions int) {
	c = &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64)}
	source := generate.New(seed, 2)
	c.now, c.pace = beginnings()[source.IntN(len(beginnings()))], pace{gapMax: 40 * 60 * 1000}
	audiences := generate.New(seed, 1).Long().Audiences(generate.Whole, c.now)
	traffic := source.Long().Traffic(1)
	traffic.SignIns = source.IntN(2) > 0
	revision, defs := audiences.Grow(1 + source.IntN(3))
	c.change(source, revision, defs)
	for end := 20 + source.IntN(30); sessions < end; sessions++ {
		for range 1 + source.IntN(6) {
			c.pass(source)
			c.publish(source, traffic.Next(c.now))
		}
		for range source.IntN(2) * source.IntN(16) {
			c.now += source.Pause()
			c.publish(source, traffic.Unrelated()...)
			sessions++
		}
		if c.now += source.Pause(); source.IntN(8) == 0 {
			revision, defs := audiences.Change()
			c.change(source, revision, defs)
		}
	}
	c.now += int64(source.IntN(40)) * dayMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c, sessions
}

func (c *differentialCase) publish(source *generate.Source, messages ...generate.Message) {
	for _, m := range messages {
		c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
	}
}

// compareLife returns the differences of a life and how many transitions were compared. Every fourth has its
// keys in several partitions, and every eighth has attributes and carried fields.
func (c *differentialCase) compareLife(seed uint64) (diffs []audit.Difference, transitions int, err error) {
	if seed%4 == 3 {
		v, err := c.comparePartitioned(seed)
		return v.diffs, v.certain, err
	}
	if seed%8 == 1 {
		c = c.withValues(seed)
	}
	diffs, verdict, err := c.compare(seed)
	return diffs, len(verdict.Transitions), err
}

// TestDifferentialLongLives compares the engine with the auditor over lives that are longer than anything that a
// user's state keeps by count.
func TestDifferentialLongLives(t *testing.T) {
	t.Parallel()
	first, last := *firstCaseFlag, *firstCaseFlag+*livesFlag
	if *caseFlag >= 0 {
		first, last = *caseFlag, *caseFlag+1
	}
	var failed, transitions, sessions, days int64
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c, n := drawLife(seed)
		diffs, compared, err := c.compareLife(seed)
		transitions, sessions, days = transitions+int64(compared), sessions+int64(n), days+(c.now-c.log[0].Time/millisecond)/dayMillis
		if err == nil && len(diffs) == 0 {
			continue
		}
		failed++
		t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		if testing.Verbose() && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool {
				diffs, _, err := c.compareLife(seed)
				return err == nil && len(diffs) > 0
			})
			diffs, _, _ := small.compareLife(seed)
			t.Logf("the smallest case that still differs:\n%s%s", small, lines(diffs))
		}
	}
	n := last - first
	t.Logf("%d cases of %d days and %d sessions on average, %d transitions", n, days/n, sessions/n, transitions)
	if *caseFlag < 0 && failed == 0 && transitions < n {
		t.Error("too few transitions to tell anything")
	}
}

// TestPropertyUnrelatedSessions adds sessions without a step of any sequence to a life. No sequence
// that is complete or waits for its absence may notice them, unless it ends with any session.
func TestPropertyUnrelatedSessions(t *testing.T) {
	t.Parallel()
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		one = &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
		source := generate.New(seed, 28)
		var defs []audience.Versioned
		for i := range 4 {
			when := source.Long().LongSequence()
			if when.Lasts == 0 && !when.Within.Session && !when.Within.Lifetime {
				when.Lasts = 10 * dayMillis
			}
			defs = append(defs, audience.Versioned{Definition: &audience.Definition{Audience: membership.AudienceKey(fmt.Sprint("s", i)), When: when}, Version: 1})
		}
		one.change(source, 1, defs)
		traffic := source.Traffic(1)
		traffic.Spread, traffic.SignIns = generate.Punctual, source.IntN(2) > 0
		busy := *one
		busy.log = slices.Clone(one.log)
		for range 1 + source.IntN(3) {
			for range 2 + source.IntN(8) {
				one.now += 1 + source.Gap()%idleMillis
				busy.now = one.now
				m := traffic.Next(one.now)
				one.publish(source, m)
				busy.publish(source, m)
			}
			for range source.IntN(30) {
				busy.now += idleMillis + source.Pause()
				busy.publish(source, traffic.Unrelated()...)
			}
			one.now = busy.now + idleMillis
		}
		endBoth(one, &busy, one.now+200*dayMillis)
		return one, &busy
	}, func(_ *differentialCase, ts []membership.Published) (out []string) {
		for i := range ts {
			out = append(out, summary(&ts[i]))
		}
		return out
	})
}
