package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The retentions of a new installation whose logs keep one day.
const (
	blankRetention audience.Millis = 3 * dayMillis
	userRetention  audience.Millis = 365 * dayMillis
)

// drawVisits draws about two months of short visits by one customer and five anonymous visitors, some of whom sign in
// as the customer. It leaves out the inputs for which an early expiry is documented to matter: resent messages,
// and edits that a visitor's past could satisfy.
func drawVisits(seed uint64) *differentialCase {
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64)}
	source := generate.New(seed, 2)
	c.now, c.pace = beginnings()[source.IntN(len(beginnings()))], pace{gapMax: 10 * 60 * 1000}
	definitions := generate.New(seed, 1)
	if seed%3 == 0 {
		definitions = definitions.Long()
	}
	audiences := definitions.Audiences(generate.Whole, c.now).Gated()
	traffic := source.Traffic(6)
	traffic.Visitors, traffic.FewTraits, traffic.Merged = 5, true, true
	revision, defs := audiences.Grow(1 + source.IntN(3))
	c.change(source, revision, defs)
	for range 40 {
		for range 1 + source.IntN(4) {
			c.pass(source)
			if m := traffic.Next(c.now); m.Fault != "duplicate messageId" {
				c.publish(source, m)
			}
		}
		if source.IntN(20) == 0 {
			c.publish(source, signIn(traffic.Users()[0], traffic.Users()[1+source.IntN(traffic.Visitors)]))
		}
		if c.now += source.Pause(); source.IntN(40) == 0 {
			revision, defs := audiences.AddUnreachable()
			c.change(source, revision, defs)
		}
	}
	c.now += 100 * dayMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// withUneditedValues adds the same attributes and their audiences to every revision. An edit could make one true for
// an empty history, and so admit the visitors who have not expired yet.
func (c *differentialCase) withUneditedValues(seed uint64) *differentialCase {
	first := c.revisions[1]
	added := generate.New(seed, 29).Values(c.log[0].Time/millisecond).Extend(1, first)[len(first):]
	for revision, defs := range c.revisions {
		c.revisions[revision] = slices.Concat(defs, added)
	}
	return c
}

func signIn(user, visitor string) generate.Message {
	payload, _ := json.Marshal(map[string]string{"type": "identify", "userId": user, "anonymousId": visitor}) // cannot fail
	return generate.Message{Kind: subject.KindEvents, Payload: payload}
}

// visitRun is a run of a case with or without early expiry.
type visitRun struct {
	*driver
	expired map[membership.UserKey][]int64
	early   int // expiries before the retention of all anonymous visitors
}

// runVisits runs a case. With purges, it discards each state as soon as its snapshot could be purged.
func runVisits(c *differentialCase, sets map[uint64]*rules.RuleSet, blank audience.Millis, purges bool) (*visitRun, error) {
	configured := make(map[uint64]*rules.RuleSet)
	for revision, set := range sets {
		configured[revision] = set.WithForgetAnonymous(rules.ForgetAnonymousDefault).WithForgetBlank(blank)
	}
	cfg := session.Config{Forget: userRetention, NoActivity: generate.NoActivity()}
	r := &visitRun{driver: newDriverOf(nil, cfg, configured), expired: make(map[membership.UserKey][]int64)}
	heard := make(map[membership.UserKey]int64)
	r.stepped = func(s *session.Session, out *session.Output) error {
		if out.Expired != 0 {
			r.expired[s.Key()] = append(r.expired[s.Key()], out.Expired)
		}
		if out.Expired != 0 && out.Expired < heard[s.Key()]+int64(rules.ForgetAnonymousDefault) {
			r.early++
		}
		heard[s.Key()] = s.LastRenewal()
		return nil
	}
	for i := range c.log {
		if purges {
			r.purge(c.log[i].Time / millisecond)
		}
		if err := r.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// purge replaces each state whose snapshot has expired by now with an empty one.
func (r *visitRun) purge(now int64) {
	for key, s := range r.sessions { // independent of each other
		if _, silent := s.Schedule(r.scratch); silent <= now-int64(userRetention) {
			r.sessions[key] = session.New(key, r.current, r.cfg)
		}
	}
}

// outcome lists every change of a membership, and every enrollment. It omits causes and reasons.
func (r *visitRun) outcome() (out []string) {
	for i := range r.transitions {
		out = append(out, fmt.Sprint(summary(&r.transitions[i]), " shadow ", r.transitions[i].Shadow))
	}
	for _, h := range r.heldOut {
		out = append(out, fmt.Sprintf("held out: %+v", h))
	}
	for _, key := range r.keys {
		if enrollments := r.sessions[key].Enrollments(); enrollments != nil {
			text, _ := json.Marshal(enrollments) // cannot fail
			out = append(out, fmt.Sprintf("%s is enrolled: %s", key, text))
		}
	}
	slices.Sort(out)
	return out
}

// audit compares the run with the auditor, which accepts an early expiry only within its own bounds.
func (r *visitRun) audit(c *differentialCase) ([]audit.Difference, error) {
	cfg := audit.Config{
		Partitions: 1, Revisions: c.revisions, NoActivity: generate.NoActivity(), Expired: r.expired,
		ForgetAnonymous: make(map[uint64]audience.Millis), ForgetBlank: make(map[uint64]audience.Millis),
	}
	for revision, set := range r.sets {
		cfg.ForgetAnonymous[revision], cfg.ForgetBlank[revision] = set.ForgetAnonymous(), set.ForgetBlank()
	}
	verdict, err := audit.Partition(cfg, slices.Values(c.log))
	return audit.Compare(verdict.Certain(r.transitions)), err
}

// compareVisits checks one case, and returns its run with early expiry.
func compareVisits(c *differentialCase) (*visitRun, error) {
	sets, err := compileAll(c.revisions)
	if err != nil {
		return nil, err
	}
	long, errLong := runVisits(c, sets, 0, false)
	early, errEarly := runVisits(c, sets, blankRetention, false)
	purged, errPurged := runVisits(c, sets, blankRetention, true)
	if err := errors.Join(errLong, errEarly, errPurged); err != nil {
		return nil, err
	}
	if long.early > 0 {
		return nil, fmt.Errorf("early expiries without a retention of blank visitors: got %d, want 0", long.early)
	}
	want := long.outcome()
	for _, r := range []*visitRun{early, purged} {
		if got := r.outcome(); !slices.Equal(got, want) {
			return nil, fmt.Errorf("with purges %t: got also %q, want also %q", r == purged, lacking(want, got), lacking(got, want))
		}
	}
	diffs, err := early.audit(c)
	if len(diffs) > 0 {
		return nil, fmt.Errorf("the auditor differs:\n%s", lines(diffs))
	}
	return early, err
}

// lacking returns the lines of other that a list lacks.
func lacking(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(other), func(line string) bool { return slices.Contains(list, line) })
}

// returns counts the transitions of visitors who had expired before.
func (r *visitRun) returns() (n int) {
	for i := range r.transitions {
		t := &r.transitions[i]
		if expired := r.expired[t.Key]; len(expired) > 0 && expired[0] < t.Position.At {
			n++
		}
	}
	return n
}

// TestDifferentialBlankVisitors checks that the early expiry of blank visitors changes no membership, holdout or enrollment,
// compared with 30 days of retention, whether or not their snapshots are purged.
func TestDifferentialBlankVisitors(t *testing.T) {
	t.Parallel()
	first, last := *firstCaseFlag, *firstCaseFlag+int64(1+*casesFlag/15)
	if *caseFlag >= 0 {
		first, last = *caseFlag, *caseFlag+1
	}
	var failed, early, returns, transitions int
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawVisits(seed)
		switch seed % 5 {
		case 1:
			c = c.withUneditedValues(seed)
		case 2:
			c = c.withMeasurements(seed)
		case 3:
			c = c.withCaps(seed)
		}
		r, err := compareVisits(c)
		if err == nil {
			early, returns, transitions = early+r.early, returns+r.returns(), transitions+len(r.transitions)
			continue
		}
		failed++
		t.Errorf("case %d: %v", seed, err)
		if testing.Verbose() && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool { _, err := compareVisits(c); return err != nil })
			_, err := compareVisits(small)
			t.Logf("the smallest case that still differs:\n%s%v", small, err)
		}
	}
	n := int(last - first)
	t.Logf("%d cases, %d early expiries, %d transitions, %d of them after an expiry", n, early, transitions, returns)
	if *caseFlag < 0 && failed == 0 && (early < n || returns < n) {
		t.Errorf("got %d early expiries and %d transitions after an expiry, want at least %d of each", early, returns, n)
	}
}
