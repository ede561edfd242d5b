package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// withTiming adds schedules, enter_during and a sale to every revision.
func (c *differentialCase) withTiming(seed uint64) *differentialCase {
	var instants []int64
	for i := range c.log[:len(c.log)-1] { // the last is a tick, hours later
		instants = append(instants, c.log[i].Time/millisecond)
	}
	timings := generate.New(seed, timingStream).Timings(slices.Max(instants) - instants[0])
	for i, now := range instants {
		if revision := c.applied[c.log[i].Seq]; revision > 0 {
			c.revisions[revision] = timings.Extend(revision, c.revisions[revision], now, instants[i:])
		}
	}
	return c
}

// drawTiming adds timing to the cases of other tests in turn.
func drawTiming(t *testing.T, seed uint64) *differentialCase {
	t.Helper()
	switch seed % 9 {
	case 0:
		return drawCase(seed, generate.Whole, 0, true).withTiming(seed)
	case 1, 2, 3:
		return drawFollowers(t, seed).withTiming(seed)
	case 4, 5:
		return drawDifferential(seed, generate.Whole).withMeasurements(seed).withCaps(seed).withTiming(seed)
	}
	return drawDifferential(seed, generate.Whole).withTiming(seed)
}

// compareTiming runs a case in several partitions, where it also checks the sale, and then in one.
func (c *differentialCase) compareTiming(seed uint64, seen map[string]int) ([]audit.Difference, error) {
	apart, err := c.comparePartitioned(seed)
	if err != nil {
		return nil, err
	}
	seen["stored"] += apart.stored
	seen["certain"] += apart.certain
	diffs := apart.diffs
	for _, d := range apart.drivers {
		sale := saleCheck{revisions: c.revisions, restarted: d.wasMerged, seen: seen}
		diffs = append(diffs, sale.check(d.transitions)...)
	}
	if len(diffs) == 0 && c.entities == nil {
		diffs, _, err = c.compare(seed)
	}
	return diffs, err
}

// wasMerged reports whether a key has received a link from one instant through another.
func (d *driver) wasMerged(key membership.UserKey, from, until int64) bool {
	return slices.ContainsFunc(d.deliveries, func(h delivery) bool {
		isLink := h.input.Transfer != nil && h.input.Transfer.Kind == rules.LinkTransfer
		return isLink && h.key == key && from <= h.input.At && h.input.At <= until
	})
}

// The logs have late events, imported traits, merges, entities, caps, holdouts, followers and edits.
func TestDifferentialTiming(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	seen, failed := make(map[string]int), 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawTiming(t, seed)
		diffs, err := c.compareTiming(seed, seen)
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool {
				diffs, err := c.compareTiming(seed, seen)
				return err == nil && len(diffs) > 0
			})
			diffs, _ = small.compareTiming(seed, seen)
			t.Logf("and as little of it as still differs:\n%s%s", small, lines(diffs))
		}
		if c.entities == nil && seed%2 == 0 {
			c.checkSkipping(t, seed, seen)
		}
	}
	t.Log("\n" + table(seen))
	if last-first > 100 {
		checkCovered(t, "result", seen, saleKinds())
	}
}

// announcementDefinitions takes the announcement's start.
const announcementDefinitions = `
- {audience: carts, when: {event: Add, since: Order, within: 9d}}
- audience: mail
  follow: true
  when: {audience: carts}
  schedule: {start: %q, announce: true}
  enter_during: {hour: {gte: 9, lt: 21}}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}
`

// drawAnnouncement draws a guest who fills and empties a cart, signs in once, and ends with a full cart. Edits keep
// moving the start into the future.
func drawAnnouncement(t *testing.T, seed uint64) *differentialCase {
	t.Helper()
	const hour, steps = 60 * 60 * 1000, 12
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	source, sender := generate.New(seed, timingStream), `"anonymousId":"device"`
	send := func(fields string) {
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte("{" + sender + "," + fields + "}")})
	}
	signIn := source.IntN(steps)
	for step := range steps {
		if step == 0 || source.IntN(4) == 0 {
			text := fmt.Sprintf(announcementDefinitions, membership.FormatTime(c.now+1+source.Int64N(4*hour)))
			defs, err := rules.Parse("mail.yaml", []byte(text))
			testutil.Must(t, err)
			revision := uint64(len(c.revisions) + 1)
			c.change(source, revision, []audience.Versioned{{Definition: defs[0], Version: 1}, {Definition: defs[1], Version: revision}})
		}
		if step == signIn {
			sender += `,"userId":"ann"`
			send(`"type":"identify"`)
		}
		send([]string{`"event":"Add"`, `"event":"Order"`}[source.IntN(2)])
		c.now += 1 + source.Int64N(4*hour)
	}
	send(`"event":"Add"`)
	c.now += 24 * hour
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// A saleCheck counts per key. This test counts per person, and also notices an announcement that was never made.
func TestPropertyEachPersonIsAnnouncedToOnce(t *testing.T) {
	t.Parallel()
	for _, seed := range propertyCases() {
		c := drawAnnouncement(t, seed)
		diffs, verdict, err := c.compare(seed)
		messages := 0
		for _, e := range verdict.Transitions {
			// Ann has no history of her own, so a merge can only move the guest's membership.
			if e.Audience == "mail" && e.Kind == membership.Entered && e.Live() && e.Cause != membership.CauseMerge {
				messages++
			}
		}
		if err != nil || len(diffs) > 0 || messages != 1 {
			t.Fatalf("case %d: got %d messages and error %v, want 1\n%s%s", seed, messages, err, lines(diffs), c)
		}
	}
}
