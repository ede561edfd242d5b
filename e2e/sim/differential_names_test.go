package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func newDifferentialCase(source *generate.Source) *differentialCase {
	return &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start, pace: drawPace(source)}
}

// changeAfterPurge is change when the log retains at most half of the case so far. It returns the last instant that
// the backfill does not count.
func (c *differentialCase) changeAfterPurge(source *generate.Source, revision uint64, defs []audience.Versioned) (purged int64) {
	keep := max(c.now-start, 0)/int64(2+source.IntN(4)) + 1
	c.change(source, revision, defs)
	c.log[len(c.log)-1].Payload = partition.EncodeAppendRules(partition.AppendRules{Revision: revision, Keep: audience.Millis(keep), Defined: c.now}, "")
	return c.now - keep
}

// drawAddedNames draws a case whose edits add event names after the log has been purged.
func drawAddedNames(seed uint64) *differentialCase {
	source := generate.New(seed, 2)
	c := newDifferentialCase(source)
	audiences := generate.New(seed, 1).Audiences(generate.Whole, c.now)
	if seed%2 == 0 {
		audiences.Sessionless()
	}
	traffic := source.Traffic(1 + source.IntN(2))
	traffic.SignIns = source.IntN(3) > 0
	revision, defs := audiences.Grow(2 + source.IntN(7))
	c.change(source, revision, defs)
	for round := range 3 {
		if round > 0 {
			revision, defs = audiences.AddNames()
			c.changeAfterPurge(source, revision, defs)
		}
		for range 5 + source.IntN(20) {
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
			c.now += source.Gap() % c.pace.gapMax
		}
	}
	c.now += 5 * 60 * minuteMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c.withValues(seed)
}

// TestDifferentialAddedNames compares the engine with the auditor over edits that add any names to any conditions and values,
// with identity merges and lifecycles.
func TestDifferentialAddedNames(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	if *caseFlag < 0 && *casesFlag <= coverageMin { // these cases are slow
		last = first + (last-first)/2
	}
	var share unjudged
	for seed, failed := uint64(first), 0; seed < uint64(last) && failed < 5; seed++ {
		c := drawAddedNames(seed)
		diffs, verdict, err := c.compare(seed)
		share.add(&verdict)
		if err == nil && len(diffs) == 0 {
			continue
		}
		failed++
		t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		if *caseFlag >= 0 {
			t.Log(c)
		}
	}
	t.Log(&share)
}

// TestAuditorJudgesEditedHeld adds the name B to a held condition, when the log has only an event of that name.
func TestAuditorJudgesEditedHeld(t *testing.T) {
	t.Parallel()
	const (
		sum     = "{sum: price, of: %s, within: 1d, gte: 1}"
		grouped = "{event: %s, per: sku, within: 1d}"
		both    = "{sum: price, of: %s, per: sku, within: 1d, gte: 1}"
	)
	for _, row := range []struct {
		inner, properties string
		judged            bool
	}{
		{sum, `{"price": 0}`, true},
		{sum, `{"price": "free"}`, false},
		{sum, `{}`, false},
		{grouped, `{"sku": "hat"}`, true},
		{grouped, `{}`, false},
		{both, `{"price": 0, "sku": "hat"}`, true},
		{both, `{"price": 0}`, false},
		{"{event: %s, count: {between: [1, 5]}}", `{}`, true},
	} {
		source := generate.New(1, 2)
		c := newDifferentialCase(source)
		held := func(version uint64, names string) []audience.Versioned {
			defs, err := rules.Parse("a.yaml", fmt.Appendf(nil, "{audience: a, when: {held: "+row.inner+", for: 20m}}", names))
			testutil.Must(t, err)
			return []audience.Versioned{{Definition: defs[0], Version: version}}
		}
		send := func(name, properties string, thenMinutes int64) {
			payload := fmt.Appendf(nil, `{"userId": "u", "event": %q, "properties": %s}`, name, properties)
			c.add(source, audit.Message{Kind: subject.KindEvents, Payload: payload})
			c.now += thenMinutes * minuteMillis
		}
		c.change(source, 1, held(1, "A"))
		send("A", `{"price": 1, "sku": "hat"}`, 10)
		send("B", row.properties, 1)
		c.changeAfterPurge(source, 2, held(2, "[A, B]"))
		c.now += 60 * minuteMillis
		c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})

		diffs, verdict, err := c.compare(1)
		testutil.Must(t, err)
		missesLostEntry := len(verdict.Compare(nil)) == 0
		if len(diffs) > 0 || missesLostEntry == row.judged {
			t.Errorf("%s after %s: judged: got %t, want %t\n%s", row.inner, row.properties, !missesLostEntry, row.judged, lines(diffs))
		}
	}
}

// respelled returns an event name with another first letter, so that a payload of any encoding keeps its length.
func respelled(name string, first byte) string { return string(first) + name[1:] }

// The first letters of a site's new event names, and of those events once they are to be left out.
const newSpelling, leftOut = 'n', 'x'

func respellEvent(payload []byte, from func(string) string, to byte) []byte {
	for _, name := range []string{"Product Viewed", "Product Added", "Bought", "Left"} {
		payload = bytes.ReplaceAll(payload, []byte(from(name)), []byte(respelled(name, to)))
	}
	return payload
}

// dependsOnEventsAlone reports whether a condition's result follows from the history, whatever the order in which
// it became known, and whether it stays within what an edit passes on: sessions and zones can move a window back.
func dependsOnEventsAlone(when audience.Condition) bool {
	fits := true
	audience.Walk(when, func(c audience.Condition) {
		var within audience.Window
		switch c := c.(type) {
		case *audience.Held, *audience.Membership:
			fits = false
		case *audience.Count:
			within = c.Within
		case *audience.Aggregate:
			within = c.Within
		case *audience.Sequence:
			within.Session = c.Within.Session || !c.Within.Lifetime && c.Lasts == 0
		}
		overlaps := len(c.Events()) > 1 && slices.ContainsFunc(c.Events(), func(m *audience.Match) bool { return m.Call == audience.Track && len(m.Names) == 0 })
		fits = fits && !within.Session && within.Zone.Trait == "" && !overlaps
	})
	return fits
}

// renamedCase is a case in which a site sends some events under new names, which one edit adds.
type renamedCase struct {
	*differentialCase
	edit   int   // index of the edit in the log
	purged int64 // see changeAfterPurge
}

func drawRenamed(t *testing.T, seed uint64) *renamedCase {
	t.Helper()
	source := generate.New(seed, 2)
	c := &renamedCase{differentialCase: newDifferentialCase(source)}
	_, drawn := generate.New(seed, 1).Audiences(generate.Whole, c.now).Sessionless().Grow(20)
	var before, after []audience.Versioned
	for _, d := range drawn {
		if !dependsOnEventsAlone(d.When) {
			continue
		}
		when := generate.WithNames(d.When, func(m *audience.Match) []string {
			names := slices.Clone(m.Names)
			for _, name := range m.Names {
				if m.Call == audience.Track && source.IntN(5) > 0 {
					names = append(names, respelled(name, newSpelling))
				}
			}
			return names
		})
		before = append(before, audience.Versioned{Version: 1, Definition: &audience.Definition{Audience: d.Audience, When: d.When, Everyone: true}})
		after = append(after, audience.Versioned{Version: 2, Definition: &audience.Definition{Audience: d.Audience, When: when, Everyone: true}})
	}
	decoder, err := rules.Compile(0, nil)
	testutil.Must(t, err)
	traffic, sent := source.Traffic(1+source.IntN(2)), make(map[string]bool)
	send := func(n int) {
		for range n {
			m := traffic.Next(c.now)
			if e, err := decoder.DecodeEvent(m.Payload, m.Encoding); err == nil {
				if e.DedupID != "" || e.MessageID != "" && sent[e.MessageID] { // a backfill counts a retry whose original is purged
					continue
				}
				sent[e.MessageID] = true
			}
			if source.IntN(3) == 0 {
				m.Payload = respellEvent(m.Payload, strings.Clone, newSpelling)
			}
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
			c.now += source.Gap() % c.pace.gapMax
		}
	}
	c.change(source, 1, before)
	send(10 + source.IntN(40))
	c.edit = len(c.log)
	c.purged = c.changeAfterPurge(source, 2, after)
	c.now++
	send(source.IntN(15))
	c.now += 5 * 60 * minuteMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// wholeHistory returns the auditor's transitions for an installation that always had the edited definitions. Purged
// events do not count if they have a new name.
func (c *renamedCase) wholeHistory() ([]membership.Published, error) {
	log := slices.Clone(c.log)
	log[c.edit].Kind, log[c.edit].Payload = subject.KindTick, []byte("{}")
	for i := range log {
		if log[i].Time/1_000_000 <= c.purged {
			log[i].Payload = respellEvent(log[i].Payload, func(name string) string { return respelled(name, newSpelling) }, leftOut)
		}
	}
	cfg := audit.Config{Partitions: 1, Revisions: map[uint64][]audience.Versioned{1: c.revisions[2]}, NoActivity: generate.NoActivity()}
	verdict, err := audit.Partition(cfg, slices.Values(log))
	var all []membership.Published
	for i := range verdict.Transitions {
		all = append(all, verdict.Transitions[i].Published)
	}
	return all, err
}

// sinceEdit lists the members right after the edit and all later transitions, sorted. If the edit has ended a
// membership that time restores, the entry has the edit's cause (change.restored), and is listed with that of time.
func (c *renamedCase) sinceEdit(transitions []membership.Published) (all []string) {
	ended := make(map[string]bool)
	for _, tr := range transitions {
		member := fmt.Sprint(tr.Audience, " has ", tr.Key)
		byEdit := tr.Cause == membership.CauseRuleChanged
		if byEdit && ended[member] || tr.Cause == membership.CauseWindow || tr.Cause == membership.CauseSessionEnd {
			tr.Cause = membership.CauseDeadline
		}
		ended[member] = byEdit && tr.Kind == membership.Exited
		switch {
		case tr.Position.At > c.log[c.edit].Time/1_000_000:
			all = append(all, fmt.Sprint(tr.Audience, " ", tr.Key, " ", tr.Kind, " at ", tr.Position.At, " by ", tr.Cause))
		case tr.Kind == membership.Entered:
			all = append(all, member)
		default:
			all = slices.DeleteFunc(all, func(line string) bool { return line == member })
		}
	}
	slices.Sort(all)
	return all
}

func (c *renamedCase) run(t *testing.T, without session.Rule) []string {
	t.Helper()
	d, err := newDriver(nil, session.Config{NoActivity: generate.NoActivity(), Without: without}, c.revisions)
	testutil.Must(t, err)
	for i := range c.log {
		testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
	}
	return c.sinceEdit(d.transitions)
}

// TestDifferentialRenamedEvents checks an edit that adds names without a model of inheritance: from the edit on, members,
// instants and causes equal those of the whole history without the purged events of the added names.
func TestDifferentialRenamedEvents(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	compared, needHistory := 0, int64(0)
	for seed, failed := uint64(first), 0; seed < uint64(last) && failed < 5; seed++ {
		c := drawRenamed(t, seed)
		whole, err := c.wholeHistory()
		testutil.Must(t, err)
		got, want := c.run(t, 0), c.sinceEdit(whole)
		compared += len(want)
		if !slices.Equal(c.run(t, session.RuleHeirs), want) {
			needHistory++
		}
		if !slices.Equal(got, want) {
			failed++
			only := func(in, other []string) []string {
				return slices.DeleteFunc(slices.Clone(in), func(line string) bool { return slices.Contains(other, line) })
			}
			t.Errorf("case %d: got only %q, want only %q", seed, only(got, want), only(want, got))
		}
		if *caseFlag >= 0 {
			t.Log(c.differentialCase)
		}
	}
	t.Logf("%d cases, %d memberships and transitions; %d cases differ without inheritance", last-first, compared, needHistory)
	if last-first > 100 && needHistory < (last-first)/10 {
		t.Errorf("cases that differ without inheritance: got %d of %d, want a tenth", needHistory, last-first)
	}
}
