package sim

import (
	"cmp"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// These properties hold for any audiences and events. Each is checked for the engine and for the
// auditor.

var (
	propertiesFlag    = flag.Int("properties", 150, "random cases of each property")
	firstPropertyFlag = flag.Uint64("firstproperty", 0, "the first of the properties' cases")
	propertyCaseFlag  = flag.Int64("propertycase", -1, "run only this case of the properties")
)

// propertyCases returns the seeds of each property's cases.
func propertyCases() []uint64 {
	if *propertyCaseFlag >= 0 {
		return []uint64{uint64(*propertyCaseFlag)}
	}
	out := make([]uint64, *propertiesFlag)
	for i := range out {
		out[i] = *firstPropertyFlag + uint64(i)
	}
	return out
}

// evaluators returns the auditor and the engine, as functions from a case to its transitions.
func evaluators() map[string]func(*differentialCase) ([]membership.Published, error) {
	var compiled map[uint64][]audience.Versioned // two cases in a row often have the same
	var sets map[uint64]*rules.RuleSet
	return map[string]func(*differentialCase) ([]membership.Published, error){
		"auditor": func(c *differentialCase) ([]membership.Published, error) {
			verdict, err := audit.Partition(audit.Config{Partitions: 1, Revisions: c.revisions, NoActivity: generate.NoActivity()}, slices.Values(c.log))
			var out []membership.Published
			for _, e := range verdict.Transitions {
				out = append(out, e.Published)
			}
			return out, err
		},
		"sessions": func(c *differentialCase) ([]membership.Published, error) {
			var err error
			if reflect.ValueOf(c.revisions).Pointer() != reflect.ValueOf(compiled).Pointer() {
				sets, err = compileAll(c.revisions)
				compiled = c.revisions
			}
			d := newDriverOf(nil, session.Config{NoActivity: generate.NoActivity()}, sets)
			for i := 0; err == nil && i < len(c.log); i++ {
				err = d.read(&c.log[i], c.applied[c.log[i].Seq])
			}
			if err != nil {
				return nil, err
			}
			return d.transitions, nil
		},
	}
}

// checkProperty draws two cases from each seed, and checks that say gives the same lines for both.
func checkProperty(t *testing.T, draw func(seed uint64) (one, other *differentialCase), say func(c *differentialCase, ts []membership.Published) []string) {
	for name, evaluate := range evaluators() {
		t.Run(name, func(t *testing.T) {
			said, failed := 0, 0
			for _, seed := range propertyCases() {
				one, other := draw(seed)
				want, err := evaluate(one)
				if err != nil {
					t.Fatalf("case %d: %v", seed, err)
				}
				got, err := evaluate(other)
				if err != nil {
					t.Fatalf("case %d: %v", seed, err)
				}
				said += len(want)
				if diff := firstDifference(say(other, got), say(one, want)); diff != "" {
					if *propertyCaseFlag >= 0 {
						diff += "\n" + one.String() + "\nand\n" + other.String()
					}
					if t.Errorf("case %d: %s", seed, diff); failed == 4 {
						t.Fatal("and perhaps more")
					}
					failed++
				}
			}
			if t.Logf("%d transitions", said); *propertyCaseFlag < 0 && said < *propertiesFlag {
				t.Error("too few to tell anything")
			}
		})
	}
}

// firstDifference sorts two lists and describes the first line that differs, or returns "".
func firstDifference(got, want []string) string {
	slices.Sort(got)
	slices.Sort(want)
	for i := range max(len(got), len(want)) {
		switch {
		case i >= len(got) || i < len(want) && want[i] < got[i]:
			return "missing: " + want[i]
		case i >= len(want) || got[i] < want[i]:
			return "too many: " + got[i]
		}
	}
	return ""
}

// summaries formats transitions without their log positions.
func summaries(_ *differentialCase, ts []membership.Published) []string {
	out := make([]string, len(ts))
	for i := range ts {
		p := &ts[i]
		out[i] = fmt.Sprintf("%s by %s, session %q, message %q %q", summary(p), p.Cause, p.SessionID, p.MessageID, p.EventName)
	}
	return out
}

// newPropertyCase draws audiences and begins a log under them.
func newPropertyCase(seed uint64, change func(d *audience.Definition)) (*differentialCase, *generate.Source) {
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	source := generate.New(seed, 22)
	revision, defs := generate.New(seed, 21).Audiences(generate.Whole, start).Grow(1 + source.IntN(8))
	c.change(source, revision, defs)
	return c.rewrite(change), source
}

// punctual draws messages of a few users, each published at its timestamp.
func (c *differentialCase) punctual(source *generate.Source) {
	traffic := source.Traffic(1 + source.IntN(2))
	traffic.Spread = generate.Punctual
	gapMax := int64(20*60*1000) >> source.IntN(10)
	for range 5 + source.IntN(30) {
		c.now += 1 + source.Gap()%gapMax
		m := traffic.Next(c.now)
		c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
	}
}

// delayed returns the case with messages published later, by less than the session timeout, and so in another
// order. The first message and merge calls stay in place.
func (c *differentialCase) delayed(source *generate.Source) *differentialCase {
	const idle = 30 * 60 * 1_000_000_000
	delayMax := idle >> source.IntN(12)
	other := *c
	other.log = slices.Clone(c.log)
	for i := range other.log[1:] {
		if m := &other.log[i+1]; source.IntN(3) > 0 && !hasTwoIDs(m) {
			m.Time += int64(source.IntN(delayMax - 1_000_000))
		}
	}
	return other.renumbered()
}

// monotonic gives every message its log time, which never goes back.
func (c *differentialCase) monotonic() *differentialCase {
	for i := range c.log[1:] {
		c.log[i+1].Time = max(c.log[i].Time, c.log[i+1].Time)
	}
	return c.renumbered()
}

// renumbered puts the log in order.
func (c *differentialCase) renumbered() *differentialCase {
	slices.SortStableFunc(c.log, func(a, b audit.Message) int { return cmp.Compare(a.Time, b.Time) })
	applied := make(map[uint64]uint64)
	for i := range c.log {
		if revision := c.applied[c.log[i].Seq]; revision > 0 {
			applied[uint64(i+1)] = revision
		}
		c.log[i].Seq = uint64(i + 1)
	}
	c.applied = applied
	return c
}

// endBoth appends a tick at one instant to both cases.
func endBoth(one, other *differentialCase, after int64) {
	for _, c := range []*differentialCase{one, other} {
		c.now = after
		c.log = append(c.log, audit.Message{Seq: uint64(len(c.log) + 1), Time: after * 1_000_000, Kind: subject.KindTick, Payload: []byte("{}")})
	}
}

// TestPropertyOrderOfArrival publishes the same messages in another order. Once all have arrived, the memberships
// and all later transitions are the same. The audiences have no lifecycle settings.
func TestPropertyOrderOfArrival(t *testing.T) {
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		one, source := newPropertyCase(seed, func(d *audience.Definition) {
			*d = audience.Definition{Audience: d.Audience, When: rewritten(d.When, withoutHeld), Everyone: true}
		})
		one.punctual(source)
		other = one.delayed(source)
		endBoth(one, other, other.log[len(other.log)-1].Time/1_000_000)
		endBoth(one, other, one.now+24*60*60*1000)
		return one, other
	}, func(c *differentialCase, ts []membership.Published) []string {
		there := c.log[len(c.log)-2].Time / 1_000_000
		members, later := membersAt(ts, there), []string(nil)
		for i := range ts {
			if p := &ts[i]; p.Position.At > there {
				later = append(later, fmt.Sprintf("%s %s %s %s", p.Key, p.Audience, p.Kind, membership.FormatTime(p.Position.At)))
			}
		}
		return append(members, later...)
	})
}

func withoutHeld(c audience.Condition) audience.Condition {
	if held, is := c.(*audience.Held); is {
		return held.Of
	}
	return c
}

// membersAt are the memberships at an instant.
func membersAt(ts []membership.Published, at int64) []string {
	in := make(map[string]bool)
	for i := range ts {
		if p := &ts[i]; p.Position.At <= at {
			in[fmt.Sprintf("%s is in %s", p.Key, p.Audience)] = p.Kind == membership.Entered
		}
	}
	var out []string
	for who, member := range in {
		if member {
			out = append(out, who)
		}
	}
	return out
}

// TestPropertyOrderAndLifecycle publishes the same messages in another order: when
// every lifecycle has run out, the memberships are the same.
func TestPropertyOrderAndLifecycle(t *testing.T) {
	const settled = 10 * 24 * 60 * 60 * 1000
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		one, source := newPropertyCase(seed, func(d *audience.Definition) {
			d.MaxEntries = nil
			d.When = rewritten(d.When, withoutClock)
		})
		one.punctual(source)
		other = one.delayed(source)
		endBoth(one, other, one.now+settled)
		return one, other
	}, func(c *differentialCase, ts []membership.Published) []string { return membersAt(ts, c.now) })
}

// withoutClock replaces time conditions, which never stop changing.
func withoutClock(c audience.Condition) audience.Condition {
	if _, is := c.(*audience.TimeOfDay); is {
		return &audience.Bucket{Percent: 50}
	}
	return c
}

// TestPropertyTwiceIsOnce publishes every message with a messageId a second time, later, which must change
// nothing. Backfills are off, because one counts a duplicate whose original it does not read.
func TestPropertyTwiceIsOnce(t *testing.T) {
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		one = drawDifferential(seed, generate.Whole).monotonic().rewrite(func(d *audience.Definition) { d.Backfill = 0 })
		source := generate.New(seed, 23)
		again := *one
		again.log = slices.Clone(one.log)
		last := one.log[len(one.log)-1].Time
		for i, m := range one.log {
			if one.hasID(i) {
				m.Time = min(m.Time+source.Gap()*1_000_000, last)
				m.Seq = 0
				again.log = append(again.log, m)
			}
		}
		return one, again.renumbered()
	}, summaries)
}

// TestPropertyNoDeadlineIsMissing forces evaluations at more instants, by rule changes that change nothing. The
// transitions and their times must stay the same.
func TestPropertyNoDeadlineIsMissing(t *testing.T) {
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		one = drawDifferential(seed, generate.Whole).unchanged().monotonic()
		source := generate.New(seed, 24)
		more := one.rewrite(func(*audience.Definition) {})
		more.log, more.applied = slices.Clone(one.log), map[uint64]uint64{1: 1}
		begin, end := one.log[0].Time, one.log[len(one.log)-1].Time
		var extra []int64
		for range 5 {
			from := one.log[source.IntN(len(one.log))].Time
			extra = append(extra, min(from+source.Gap()*1_000_000, end), begin+int64(source.IntN(int(end-begin))))
		}
		slices.Sort(extra)
		for i, at := range extra {
			revision := uint64(i + 2)
			more.revisions[revision] = more.revisions[1]
			m := audit.Message{Seq: 1000 + revision, Time: at, Kind: subject.KindRules, Payload: partition.EncodeRules(revision, "")}
			more.applied[m.Seq] = revision
			more.log = append(more.log, m)
		}
		return one, more.renumbered()
	}, summaries)
}

// TestPropertyOpposites checks that exactly one of a comparison and its negation is true.
func TestPropertyOpposites(t *testing.T) {
	draw := func(seed uint64) *differentialCase {
		c, source := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}, generate.New(seed, 26)
		audiences := generate.New(seed, 25).Audiences(generate.Whole, start)
		var defs []audience.Versioned
		define := func(name string, when audience.Condition) {
			defs = append(defs, audience.Versioned{Definition: &audience.Definition{Audience: membership.AudienceKey(name), When: when, Everyone: true}, Version: 1})
		}
		for i := range 8 {
			for kind, pair := range map[string]generate.Opposites{"0": audiences.OfTraits(), "1": audiences.OfEvents(), "2": audiences.OfPairs()} {
				define(fmt.Sprintf("is-%s-%d", kind, i), pair.Is)
				define(fmt.Sprintf("not-%s-%d", kind, i), pair.IsNot)
			}
		}
		for n := range 3 {
			define(fmt.Sprintf("has-%d", n), &audience.Count{Count: []audience.Operator{{Op: audience.OpEq, Operand: float64(n)}}, Within: audience.Window{Lifetime: true}})
		}
		c.change(source, 1, defs)
		traffic := source.Traffic(20)
		traffic.Spread = generate.Punctual
		for range 30 {
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
		}
		return c
	}
	for name, evaluate := range evaluators() {
		t.Run(name, func(t *testing.T) {
			asked := 0
			for _, seed := range propertyCases() {
				c := draw(seed)
				ts, err := evaluate(c)
				if err != nil {
					t.Fatalf("case %d: %v", seed, err)
				}
				n, wrong := opposed(membersAt(ts, c.now))
				if asked += n; wrong != "" {
					t.Fatalf("case %d: %s", seed, wrong)
				}
			}
			if asked < 100*len(propertyCases()) {
				t.Errorf("only %d opposites", asked)
			}
		})
	}
}

// opposed counts the pairs of opposites that apply to the users, and describes the first whose results are
// equal. A pair on events applies to users with exactly as many events as it needs.
func opposed(members []string) (asked int, wrong string) {
	in := make(map[string]bool)
	var users []string
	for _, m := range members {
		in[m] = true
		if user, has, _ := strings.Cut(m, " is in "); strings.HasPrefix(has, "has-") {
			users = append(users, user)
		}
	}
	for _, user := range users {
		for i := range 8 {
			for _, kind := range []string{"0", "1", "2"} {
				if kind != "0" && !in[user+" is in has-"+kind] {
					continue
				}
				asked++
				one := fmt.Sprintf("%s is in is-%s-%d", user, kind, i)
				if other := strings.Replace(one, "is-", "not-", 1); in[one] == in[other] {
					return asked, fmt.Sprintf("%s: %t, and its opposite as well", one, in[one])
				}
			}
		}
	}
	return asked, ""
}
