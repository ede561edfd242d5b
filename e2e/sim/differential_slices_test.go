package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// slicedCase is a case whose sums exceed the limit of remembered events, which the auditor does not have. Each event
// has hundreds of rows, which lowers that limit to about eight events.
type slicedCase struct {
	*differentialCase
	t      *testing.T
	source *generate.Source
	merges bool
	guest  int // the number of the guest who has not signed in yet
}

// slicedDefinitions has two calendar windows, and the hours of a sliding one. The audience probe shows their values.
// The field least is the sliding window without its oldest slice.
const slicedDefinitions = `
- {audience: large, when: {sum: n, of: A, within: %[1]s, gte: 9000}}
- audience: probe
  when: {event: Probe, within: 1s}
  carry:
    sum: {sum: n, of: A, within: %[1]s}
    other: {sum: n, of: A, within: %[2]s}
    avg: {avg: n, of: A, within: %[2]s}
    sliding: {sum: n, of: B, within: %[3]dh}
    least: {sum: n, of: B, within: %[4]dh45m}
`

// edit draws other calendar windows, and shortens the sliding one.
func (c *slicedCase) edit() {
	calendars := []string{"{this: day}", "{this: day, tz: Asia/Kathmandu}", "{this: week}", "{this: month, tz: America/St_Johns}"}
	revision := uint64(len(c.revisions) + 1)
	hours := 40 - int(revision)
	text := fmt.Sprintf(slicedDefinitions, calendars[c.source.IntN(4)], calendars[c.source.IntN(4)], hours, hours-1)
	parsed, err := rules.Parse("a.yaml", []byte(text))
	testutil.Must(c.t, err)
	if c.merges { // its sum may be inexact, and the auditor excuses only fields for that
		parsed = parsed[1:]
	}
	var defs []audience.Versioned
	for _, d := range parsed {
		defs = append(defs, audience.Versioned{Definition: d, Version: revision})
	}
	if revision > 1 && c.source.IntN(2) == 0 {
		c.changeAfterPurge(c.source, revision, defs)
	} else {
		c.change(c.source, revision, defs)
	}
}

func (c *slicedCase) send(format string, args ...any) {
	c.add(c.source, audit.Message{Kind: subject.KindEvents, Payload: fmt.Appendf(nil, "{"+format+"}", args...)})
}

// sendRows sends an event that is up to so many minutes late.
func (c *slicedCase) sendRows(id string, lateMax int) {
	name := []string{"A", "A", "B"}[c.source.IntN(3)]
	rows := strings.Repeat(fmt.Sprintf("%d.1,", c.source.IntN(3)), 400+c.source.IntN(400))
	at := c.now - int64(c.source.IntN(2)*c.source.IntN(lateMax+1))*minuteMillis
	c.send(`%s,"event":%q,"timestamp":%q,"properties":{"n":[%s1]}`, id, name, membership.FormatTime(at), rows)
}

// sendImport imports some of five events from before the case. Two of them exceed the limit of remembered events.
func (c *slicedCase) sendImport() {
	revision := uint64(len(c.revisions))
	set, err := rules.Compile(revision, c.revisions[revision])
	testutil.Must(c.t, err)
	cutoff := rules.ImportCutoff{Before: start, Live: start}
	for _, l := range set.Lookbacks() {
		cutoff.Conditions = append(cutoff.Conditions, l.ID)
	}
	var events []map[string]any
	ingested := make(map[int]int64)
	for age := int64(1 + c.source.IntN(5)); age > 0; age-- {
		ingested[len(events)] = 0
		events = append(events, map[string]any{
			"event":      []string{"A", "B"}[age%2],
			"timestamp":  membership.FormatTime(start - age*minuteMillis),
			"properties": map[string]any{"n": slices.Repeat([]int64{age}, 2500)},
		})
	}
	body, err := json.Marshal(map[string]any{"revision": revision, "cutoffs": []rules.ImportCutoff{cutoff}, "events": events, "ingested": ingested})
	testutil.Must(c.t, err)
	c.send(`"type":"import","userId":"u","import":%s`, body)
}

// drawSliced draws a case with edits, and with either merges or imports: the auditor cannot check the two together.
func drawSliced(t *testing.T, seed uint64) *slicedCase {
	source := generate.New(seed, 2)
	c := &slicedCase{differentialCase: newDifferentialCase(source), t: t, source: source}
	c.merges = seed%2 == 0
	c.edit()
	for i := range 100 {
		c.now += []int64{1001, 1001, 4 * minuteMillis, 11 * minuteMillis, 170 * minuteMillis}[source.IntN(5)]
		switch draw := source.IntN(20); {
		case i%35 == 34:
			c.edit()
		case draw < 3:
			c.send(`"userId":"u","event":"Probe"`)
		case draw == 3 && c.merges:
			c.send(`"type":"identify","userId":"u","anonymousId":"g%d"`, c.guest)
			c.guest++
		case draw == 3:
			c.sendImport()
		case draw < 12 && c.merges:
			c.sendRows(fmt.Sprintf(`"anonymousId":"g%d"`, c.guest), 0)
		default:
			c.sendRows(`"userId":"u"`, int((c.now-start)/minuteMillis)/4)
		}
	}
	c.now += 3 * 24 * 60 * minuteMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// slicedTally counts the probes whose values were all exact, and those of them that exceeded the limit.
type slicedTally struct{ probes, exact, sliced int }

// judgeSliding checks the sliding sum of a probe against the auditor's bounds, and then gives it the auditor's values.
func (n *slicedTally) judgeSliding(t *testing.T, want *audit.Expected, got *membership.Published) {
	t.Helper()
	n.probes++
	if len(got.Inexact) == 0 {
		n.exact++
		if want.Data["sum"].(float64) > 2.1*audience.OccurrencesMax {
			n.sliced++
		}
	}
	value, least, most := got.Data["sliding"].(float64), want.Data["least"].(float64), want.Data["sliding"].(float64)
	if value > most || value < least && !slices.Contains(got.Inexact, "sliding") {
		t.Errorf("at %v: got a sliding sum of %v, want %v to %v", got.Position, value, least, most)
	}
	got.Data["sliding"], got.Data["least"] = most, least
}

// TestDifferentialSlices compares sums that have slices with the auditor, across late events, edits, merges and imports.
// Calendar windows must be equal, and sliding ones within a slice.
func TestDifferentialSlices(t *testing.T) {
	t.Parallel()
	var n slicedTally
	for seed := range uint64(max(*casesFlag/200, 4)) {
		c := drawSliced(t, seed)
		d, err := newDriver(generate.New(seed, 3), session.Config{}, c.revisions)
		testutil.Must(t, err)
		for i := range c.log {
			testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
		}
		verdict, err := audit.Partition(audit.Config{Partitions: 1, Revisions: c.revisions}, slices.Values(c.log))
		testutil.Must(t, err)
		for i := range d.transitions {
			got := &d.transitions[i]
			same := func(want audit.Expected) bool { return want.Position == got.Position && want.Data != nil }
			if at := slices.IndexFunc(verdict.Transitions, same); at >= 0 && got.Data != nil {
				n.judgeSliding(t, &verdict.Transitions[at], got)
			}
			if len(got.Inexact) > 0 && !c.merges {
				t.Errorf("case %d: %v are inexact without a merge", seed, got.Inexact)
			}
		}
		if diffs := verdict.Compare(d.transitions); len(diffs) > 0 {
			t.Errorf("case %d:\n%s", seed, lines(diffs))
		}
	}
	t.Logf("%+v", n)
	if 2*n.exact < n.probes || 5*n.sliced < n.probes {
		t.Errorf("got %+v; want half of the probes exact, and a fifth beyond the limit", n)
	}
}
