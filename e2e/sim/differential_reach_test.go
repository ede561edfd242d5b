package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const minuteMillis = 60 * 1000

// reachCase is a case with one change of definitions, late in a log of many hours.
type reachCase struct {
	differentialCase
	stored int // index of the message before which the definitions are stored

	firstSent map[string]int64 // by messageId or dedupId
	users     map[string]bool
	plain     bool // only devices are merged, and only into users
	sealed    bool // no further merges
}

// admits records an event, and reports whether it is neither a retry after an hour, a public key's attempt to
// merge a user, nor a merge in a sealed case.
func (c *reachCase) admits(e *rules.Event) bool {
	for _, id := range []string{e.MessageID, e.DedupID} {
		c.firstSent[id] = cmp.Or(c.firstSent[id], c.now)
		if id != "" && c.now-c.firstSent[id] >= int64(rules.Margin(0)) {
			return false
		}
	}
	if c.plain && e.UserID != "" && !c.users[e.UserID] {
		return false
	}
	c.users[e.UserID] = true
	others, _ := e.Others()
	merges := len(others) > 0 && (e.Call == audience.Identify || e.Call == audience.Alias)
	if c.sealed && merges {
		return false
	}
	return !e.Public && !c.plain || !slices.ContainsFunc(others, func(key membership.UserKey) bool { return c.users[string(key)] })
}

// boundedAudiences draws audiences whose backfill need not read the whole log, and adds one that reports the number
// of events in a window.
func boundedAudiences(t *testing.T, seed uint64, now int64, within string) []audience.Versioned {
	t.Helper()
	docs, err := rules.Parse("counted.yaml", fmt.Appendf(nil,
		`{audience: counted, when: {event: "*", within: %s}, carry: {n: {event: "*", within: %[1]s}}}`, within))
	if err != nil {
		t.Fatal(err)
	}
	defs := []audience.Versioned{{Definition: docs[0], Version: 1}}
	reach := rules.Reach{Until: now, Fixed: true}
	if within == "session" {
		reach.Sessions = rules.NewOpenSessions(now, nil)
	}
	_, candidates := generate.New(seed, 1).Audiences(generate.Whole, now).Grow(20)
	for _, d := range candidates {
		d.Backfill = 0 // a full read of a late change would measure it from another instant
		sets, err := compileAll(map[uint64][]audience.Versioned{1: {d}})
		if err != nil {
			continue // it refers to another
		}
		if plan := rules.NewReplay(sets[0], sets[1]); plan != nil && plan.Before(reach) > now-240*minuteMillis {
			defs = append(defs, d)
		}
	}
	return defs
}

// drawReachCase draws a case without the inputs for which the specification lets a bounded backfill differ: those
// that admits refuses and, for conditions on the session, later merges.
func drawReachCase(t *testing.T, seed uint64) *reachCase {
	t.Helper()
	c := &reachCase{differentialCase: differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}}
	source, within := generate.New(seed, 2), []string{"10m", "session", "session"}[seed%3]
	traffic := source.Traffic(1 + source.IntN(3))
	traffic.SignIns = source.IntN(4) > 0
	empty, err := rules.Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	gapMax := (5 + source.IntN(20)) * minuteMillis
	c.firstSent, c.users = make(map[string]int64), make(map[string]bool)
	c.plain = seed%2 == 0
	for _, user := range traffic.Users() {
		c.users[user] = true
	}
	produce := func(n int) {
		for range n {
			c.now += int64(source.IntN(gapMax))
			m := traffic.Next(c.now)
			if e, err := empty.DecodeEvent(m.Payload, m.Encoding); err != nil || c.admits(e) {
				c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
			}
		}
	}
	produce(70)
	if within == "session" { // the ticks let the last merges finish
		traffic.SignIns, traffic.Merged = false, true
		c.sealed = true
		for range 10 * arrivalMax {
			c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
		}
	}
	c.stored = len(c.log)
	produce(source.IntN(2) * source.IntN(15))
	c.change(source, 1, boundedAudiences(t, seed, c.now, within))
	produce(10)
	c.now += 300 * minuteMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// run applies the case with a bounded or a full backfill.
func (c *reachCase) run(t *testing.T, seed uint64, bounded bool) *partitioned {
	t.Helper()
	a, err := c.newPartitioned(seed)
	if err != nil {
		t.Fatal(err)
	}
	change := partition.AppendRules{Revision: 1, Fixed: bounded}
	for i, m := range c.log {
		if i == c.stored {
			var long []partition.LongSessions
			for _, d := range a.reads {
				long = append(long, d.long)
			}
			change.Defined = m.Time / millisecond
			change.Sessions = partition.OpenSessions(long, change.Defined, 30*minuteMillis)
		}
		if m.Kind == subject.KindRules {
			m.Payload = partition.EncodeAppendRules(change, "")
		}
		if err := a.add(&m, c.applied[m.Seq]); err != nil {
			t.Fatalf("case %d: %v", seed, err)
		}
		for p := range partitions { // the number of recalls must not shift later sequences, which decide the delays
			for m.Kind == subject.KindRules && len(a.logs[p]) < 400 {
				a.append(p, m)
			}
		}
	}
	return a
}

// published returns the transitions of all partitions as text, without their sequences.
func (a *partitioned) published() (all []string) {
	for _, d := range a.reads {
		for _, p := range d.transitions {
			p.Position = membership.Position{At: p.Position.At}
			all = append(all, fmt.Sprintf("%+v", p))
		}
	}
	return all
}

// TestBoundedBackfillEqualsFullRead compares a bounded backfill with the engine's full one, and with the auditor,
// which always reads the whole log.
func TestBoundedBackfillEqualsFullRead(t *testing.T) {
	t.Parallel()
	first, last := *firstCaseFlag, *firstCaseFlag+int64(*casesFlag)/6
	if *caseFlag >= 0 {
		first, last = *caseFlag, *caseFlag+1
	}
	shortened := int64(0)
	for seed := uint64(first); seed < uint64(last); seed++ {
		c := drawReachCase(t, seed)
		a := c.run(t, seed, true)
		got, want := append(a.published(), "the end"), append(c.run(t, seed, false).published(), "the end")
		if !slices.Equal(got, want) {
			i := 0
			for got[i] == want[i] {
				i++
			}
			t.Errorf("case %d, transition %d:\n got %s\nwant %s", seed, i, got[i], want[i])
		}
		if v, err := a.compare(&c.differentialCase); err != nil || len(v.diffs) > 0 {
			t.Errorf("case %d differs from the auditor: %v\n%s", seed, err, lines(v.diffs))
		}
		if d := a.reads[0]; rules.NewReplay(d.sets[0], d.current).Before(partition.DecodeReach(d.rules, 0)) > start {
			shortened++
		}
		if *caseFlag >= 0 {
			t.Log(c)
		}
	}
	if want := (last - first) / 2; shortened < want {
		t.Errorf("backfills that skipped a part of the log: got %d, want at least %d", shortened, want)
	}
}
