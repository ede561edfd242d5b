package sim

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// drawManyEdits draws a case in which every fourth message is a rule change, most of which only add audiences.
func drawManyEdits(seed uint64) *differentialCase {
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	source := generate.New(seed, 2)
	c.pace = drawPace(source)
	audiences := generate.New(seed, 1).Audiences(generate.Whole, c.now)
	traffic := source.Traffic(3)
	traffic.SignIns = seed%2 == 0
	for i := range 40 {
		c.pass(source)
		switch n := source.IntN(20); {
		case i == 0 || n == 0:
			revision, defs := audiences.Grow(2)
			c.change(source, revision, defs)
		case n < 4:
			revision, defs := audiences.AddUnreachable()
			c.change(source, revision, defs)
		case n == 4:
			revision, defs := audiences.Change()
			c.change(source, revision, defs)
		default:
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
		}
	}
	c.now += 5 * 60 * 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	switch seed % 4 {
	case 1:
		return c.withValues(seed)
	case 2:
		return c.withMeasurements(seed)
	case 3:
		return c.withCaps(seed)
	}
	return c
}

// compileWithRetentions compiles a case's revisions. For most seeds they have changing retentions of visitors.
func compileWithRetentions(t *testing.T, c *differentialCase, seed uint64) map[uint64]*rules.RuleSet {
	t.Helper()
	sets, err := compileAll(c.revisions)
	if err != nil {
		t.Fatal(err)
	}
	for revision, set := range sets {
		anonymous := audience.Millis(seed / 2 % 2 * (1 + revision/3%3) * 40 * 60 * 1000)
		blank := audience.Millis(seed / 4 % 2 * (revision / 4 % 3) * 35 * 60 * 1000)
		sets[revision] = set.WithForgetAnonymous(anonymous).WithForgetBlank(blank)
	}
	return sets
}

// skipper skips the users of a driver as a sweep does, and compares each with a copy that gets the change.
type skipper struct {
	t     *testing.T
	name  string
	cfg   session.Config
	probe *session.Probe
	seen  map[string]int
}

func (k *skipper) skips(s *session.Session, change rules.Input) bool {
	state, how := s.Encode(nil), "probed"
	next, _ := s.Schedule(rules.NewEvaluator())
	if rules.ScopeOf(s.Rules(), change.Rules).Dormant && change.Backfill == nil && next > change.At+rules.MergeTimeout {
		how = "dormant"
	} else if !k.probe.Unaffected(s.Key(), state, s.Rules(), change) {
		k.seen["affected"]++
		return false
	}
	k.seen[how]++
	if s.Next() <= change.At {
		k.seen[how+" after an omitted deadline"]++
	}
	decode := func(set *rules.RuleSet) *session.Session {
		decoded, err := session.DecodeUnaffected(s.Key(), state, set, k.cfg)
		if err != nil {
			k.t.Fatalf("%s, %s: %v", k.name, how, err)
		}
		return decoded
	}
	ev, eager := rules.NewEvaluator(), decode(s.Rules())
	if _, err := eager.Step(ev, change); err != nil || !sameAfter(ev, change, eager, decode(change.Rules)) {
		k.t.Errorf("%s, %s: revision %d changes the state of %q: %v", k.name, how, change.Rules.Revision(), s.Key(), err)
	}
	*s = *decode(change.Rules)
	return true
}

// TestPropertySkippedUsers checks that skipping the users whom a rule change does not affect gives the same
// transitions as stepping everybody.
func TestPropertySkippedUsers(t *testing.T) {
	t.Parallel()
	seen := make(map[string]int)
	cases := propertyCases()
	// Each case compiles ten revisions. With too few, the rarest kind of user is missing.
	const casesMin = 26
	for _, seed := range cases[:min(len(cases), max(casesMin, 1+len(cases)/4))] {
		drawManyEdits(seed).checkSkipping(t, seed, seen)
	}
	t.Log(seen)
	if len(cases) > 1 {
		checkCovered(t, "user", seen, []string{"affected", "probed", "dormant", "probed after an omitted deadline", "dormant after an omitted deadline"})
	}
}

// checkSkipping runs a case with and without skipping users, and counts the kinds of users in seen.
func (c *differentialCase) checkSkipping(t *testing.T, seed uint64, seen map[string]int) {
	t.Helper()
	sets := compileWithRetentions(t, c, seed)
	cfg := session.Config{Forget: idleRetention, NoActivity: generate.NoActivity()}
	eager, lazy := newDriverOf(nil, cfg, sets), newDriverOf(nil, cfg, sets)
	lazy.skips = (&skipper{t, fmt.Sprint("case ", seed), cfg, session.NewProbe(cfg), seen}).skips
	for i := range c.log {
		for _, d := range []*driver{eager, lazy} {
			if err := d.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
				t.Fatalf("case %d: %v", seed, err)
			}
		}
	}
	if !reflect.DeepEqual(eager.transitions, lazy.transitions) || !reflect.DeepEqual(eager.heldOut, lazy.heldOut) {
		t.Errorf("case %d: the transitions differ\n%s", seed, c)
	}
}
