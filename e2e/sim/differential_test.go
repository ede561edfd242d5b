package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var (
	casesFlag      = flag.Int("cases", 900, "random cases of TestDifferential")
	firstCaseFlag  = flag.Int64("firstcase", 0, "the first of the cases")
	caseFlag       = flag.Int64("case", -1, "run only this case of TestDifferential")
	firstLightFlag = flag.Bool("firstlight", false, "draw groups, events, traits and the lifecycle only, in TestDifferential and TestSimulation")
)

// differentialCase is a case of the differential test: random audiences and a random log of a few keys.
type differentialCase struct {
	revisions map[uint64][]audience.Versioned
	levels    map[uint64]level.Level // nil in most cases
	rows      rowHistory             // likewise
	log       []audit.Message
	applied   map[uint64]uint64 // revision by sequence of its message
	now       int64
	pace      pace
	entities  *generate.Entities // extends each revision that is drawn; nil in most cases
	channels  []rules.Channel    // of every revision
}

// pace is how time passes between the messages of a case, in milliseconds.
type pace struct {
	gapMax  int64
	aligned bool // every gap is one of few durations, or nothing
}

// beginnings are when a case's log may begin: any day, and shortly before a
// time zone changes its offset, by an hour or half an hour, either way.
func beginnings() []int64 {
	return []int64{
		start, start,
		start + 14*60*60*1000, // half an hour before midnight
		time.Date(2026, 10, 25, 0, 20, 0, 0, time.UTC).UnixMilli(), // London, back
		time.Date(2027, 3, 28, 0, 20, 0, 0, time.UTC).UnixMilli(),  // London, forward
		time.Date(2026, 11, 1, 5, 20, 0, 0, time.UTC).UnixMilli(),  // New York, back
		time.Date(2026, 10, 3, 14, 50, 0, 0, time.UTC).UnixMilli(), // Lord Howe, forward
		time.Date(2027, 4, 3, 14, 20, 0, 0, time.UTC).UnixMilli(),  // Lord Howe, back
		time.Date(2028, 3, 12, 4, 20, 0, 0, time.UTC).UnixMilli(),  // Havana skips midnight
		time.Date(2027, 2, 28, 9, 20, 0, 0, time.UTC).UnixMilli(),  // a week and a February without a 29th end
	}
}

func drawPace(source *generate.Source) pace {
	switch source.IntN(6) {
	case 0, 1:
		return pace{gapMax: 20 * 60 * 1000} // sessions that last for hours
	case 2:
		return pace{gapMax: 3000} // many events in short windows
	case 3:
		return pace{gapMax: 24 * 60 * 60 * 1000, aligned: true}
	}
	return pace{gapMax: 24 * 60 * 60 * 1000}
}

func drawDifferential(seed uint64, language generate.Language) *differentialCase {
	return drawDifferentialLater(seed, language, 0)
}

// drawDifferentialLater draws the same case so many milliseconds later, a whole number
// of days: every instant in it is that much later, and nothing else.
func drawDifferentialLater(seed uint64, language generate.Language, later int64) *differentialCase {
	return drawCase(seed, language, later, false)
}

// drawCase is drawDifferentialLater, with or without entities.
func drawCase(seed uint64, language generate.Language, later int64, entities bool) *differentialCase {
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64)}
	source := generate.New(seed, 2)
	c.now = beginnings()[source.IntN(len(beginnings()))] + later
	c.pace = drawPace(source)
	audiences := generate.New(seed, 1).Audiences(language, c.now)
	traffic := source.Traffic(1 + source.IntN(2))
	traffic.Malformed, traffic.SignIns = 20, source.IntN(3) > 0
	traffic.ManyTraits = language == generate.Changing
	if c.pace.aligned {
		traffic.Spread = generate.Aligned
	}
	if entities { // all messages are valid, so that a sender knows which ones count
		c.entities = generate.New(seed, 59).Entities(c.now, seed%2 == 0).WithFirstTraits(language == generate.Changing)
		traffic.Entities, traffic.Malformed = c.entities, 0
	}
	revision, defs := audiences.Grow(1 + source.IntN(8))
	c.change(source, revision, defs)
	for range 5 + source.IntN(40) {
		c.pass(source)
		switch source.IntN(20) {
		case 0:
			revision, defs := audiences.Change()
			c.change(source, revision, defs)
		case 1, 2:
			tick := []byte("{}")
			if source.IntN(4) == 0 { // log time goes on by itself
				tick = fmt.Appendf(nil, `{"now":%d}`, c.now+int64(source.IntN(60_000)))
			}
			c.add(source, audit.Message{Kind: subject.KindTick, Payload: tick})
		default:
			m := traffic.Next(c.now)
			if entities && source.IntN(8) == 0 {
				m = c.entities.Direct(c.now)
			}
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
		}
	}
	c.now += 5 * 60 * 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// pass lets time pass until the next message.
func (c *differentialCase) pass(source *generate.Source) {
	switch {
	case c.pace.aligned:
		c.now += source.AlignedGap()
	case source.IntN(100) < 3:
		c.now -= int64(source.IntN(5000) * (1 + source.IntN(2)*source.IntN(1000))) // the server's clock steps back
	default:
		c.now += source.Gap() % c.pace.gapMax
	}
}

// add appends a message to the log.
func (c *differentialCase) add(source *generate.Source, m audit.Message) {
	m.Seq, m.Time = uint64(len(c.log)+1), c.now*1_000_000+int64(source.IntN(1_000_000))
	c.log = append(c.log, m)
}

// change appends a message that activates a revision.
func (c *differentialCase) change(source *generate.Source, revision uint64, defs []audience.Versioned) {
	if c.entities != nil {
		defs = c.entities.Extend(revision, defs)
	}
	c.revisions[revision] = defs
	c.add(source, audit.Message{Kind: subject.KindRules, Payload: partition.EncodeRules(revision, "")})
	c.applied[uint64(len(c.log))] = revision
}

// compare runs a case on the engine and the auditor, and returns the differences and the verdict.
func (c *differentialCase) compare(seed uint64) ([]audit.Difference, audit.Verdict, error) {
	sets, err := compileAt(c.levels, c.revisions)
	if err != nil {
		return nil, audit.Verdict{}, err
	}
	d := newDriverOf(generate.New(seed, 3), session.Config{NoActivity: generate.NoActivity()}, sets)
	c.configure(d)
	cfg := audit.Config{
		Partitions: 1, Revisions: c.revisions, Levels: c.levels, Models: c.rows.audited(),
		NoActivity: generate.NoActivity(), Channels: c.auditedChannels(),
	}
	verdict, err := audit.Partition(cfg, slices.Values(c.log))
	if err != nil {
		return nil, verdict, err
	}
	for i := range c.log {
		if err := d.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
			return nil, verdict, err
		}
	}
	diffs := verdict.Compare(d.transitions)
	if len(diffs) > 0 && len(d.remote) > 0 { // it is uncertain how much the engine retained
		diffs = audit.Compare(verdict.Certain(d.transitions))
	}
	diffs = append(diffs, d.compareMeasurements(&verdict)...)
	return append(diffs, audit.CompareRejected(verdict.Rejected, d.rejected)...), verdict, nil
}

// unjudged counts the expected transitions from which the engine may differ, because the auditor is not certain of them.
type unjudged struct{ uncertain, all int }

func (u *unjudged) add(verdict *audit.Verdict) {
	certain, _ := verdict.Certain(nil)
	u.all += len(verdict.Transitions)
	u.uncertain += len(verdict.Transitions) - len(certain)
}

func (u *unjudged) String() string {
	percent := 100 * float64(u.uncertain) / float64(max(u.all, 1))
	return fmt.Sprintf("not judged: at most %d of %d transitions (%.2f%%)", u.uncertain, u.all, percent)
}

// drawn is the language that audiences are drawn from.
func drawn() generate.Language {
	if *firstLightFlag {
		return generate.FirstLight
	}
	return generate.Whole
}

// TestDifferential is the differential test: it compares user states alone with the auditor, over random audiences
// and logs.
func TestDifferential(t *testing.T) {
	language := drawn()
	first, last := *firstCaseFlag, *firstCaseFlag+int64(*casesFlag)
	if *caseFlag >= 0 {
		first, last = *caseFlag, *caseFlag+1
	}
	failed, seen := 0, newCoverage()
	var share unjudged
	for seed := first; seed < last; seed++ {
		c := drawDifferential(uint64(seed), language)
		diffs, verdict, err := c.compare(uint64(seed))
		seen.add(c, verdict.Transitions)
		share.add(&verdict)
		if err == nil && len(diffs) == 0 {
			continue
		}
		failed++
		t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		if testing.Verbose() && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool {
				diffs, _, err := c.compare(uint64(seed))
				return err == nil && len(diffs) > 0
			})
			diffs, _, _ := small.compare(uint64(seed))
			t.Logf("and as little of it as still differs:\n%s%s", small, lines(diffs))
		}
		if failed == 5 {
			t.Fatal("and perhaps more")
		}
	}
	t.Logf("%d cases, %d transitions, %d by time alone\n%s", last-first, seen.transitions, seen.byTime, seen.table())
	t.Log(&share)
	if *caseFlag < 0 {
		seen.check(t, int(last-first))
	}
}

func lines(diffs []audit.Difference) string {
	var b strings.Builder
	for i, d := range diffs {
		if i == 8 {
			fmt.Fprintf(&b, "  and %d more\n", len(diffs)-i)
			break
		}
		fmt.Fprintf(&b, "  %s\n", d)
	}
	return b.String()
}

// String formats the case for a failure message.
func (c *differentialCase) String() string {
	var b strings.Builder
	for i := range c.log {
		revision := c.applied[c.log[i].Seq]
		for _, v := range c.revisions[revision] {
			fmt.Fprintf(&b, "revision %d: %s\n", revision, describe(v))
		}
		if c.rows != nil && revision > 0 {
			fmt.Fprintf(&b, "revision %d: rows %+v\n", revision, c.rows.audited()[revision])
		}
	}
	at := int64(0)
	for i := range c.log {
		m := &c.log[i]
		at = max(at, m.Time/1_000_000)
		fmt.Fprintf(&b, "%d %s %d %s %q\n", m.Seq, membership.FormatTime(at), at, m.Kind, m.Payload)
	}
	return b.String()
}
