package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestCases runs testdata/cases: the transitions that an audience's author would expect from a few events.
// Both the auditor and the engine must produce them.
func TestCases(t *testing.T) {
	dirs, err := filepath.Glob("testdata/cases/*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			c, want := readCase(t, dir)
			verdict, err := audit.Partition(audit.Config{Partitions: 1, Revisions: c.revisions}, slices.Values(c.log))
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, e := range verdict.Transitions {
				got = append(got, summary(&e.Published))
			}
			checkLines(t, "the auditor", got, want)
			d, err := newDriver(nil, session.Config{}, c.revisions)
			if err != nil {
				t.Fatal(err)
			}
			for i := range c.log {
				if err := d.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
					t.Fatal(err)
				}
			}
			got = nil
			for i := range d.transitions {
				got = append(got, summary(&d.transitions[i]))
			}
			checkLines(t, "the sessions", got, want)
		})
	}
}

func summary(p *membership.Published) string {
	return fmt.Sprintf("%s %s %d %s %s", p.Key, p.Audience, p.N, p.Kind, membership.FormatTime(p.Position.At))
}

func checkLines(t *testing.T, who string, got, want []string) {
	t.Helper()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s: got\n  %s\nwant\n  %s", who, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

// readCase returns a case and its expected transitions, sorted.
func readCase(t *testing.T, dir string) (*differentialCase, []string) {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(dir, "audiences.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	defs, err := rules.Parse("audiences.yaml", source)
	if err != nil {
		t.Fatal(err)
	}
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: map[uint64]uint64{1: 1}}
	for _, d := range defs {
		c.revisions[1] = append(c.revisions[1], audience.Versioned{Definition: d, Version: 1})
	}
	c.log = []audit.Message{{Seq: 1, Kind: subject.KindRules, Payload: partition.EncodeRules(1, "")}}
	kinds := map[string]subject.Kind{"event": subject.KindEvents, "traits": subject.KindTraits, "tick": subject.KindTick}
	type line struct {
		T    time.Time
		Kind string
		Body json.RawMessage
	}
	for _, l := range readLines[line](t, filepath.Join(dir, "log.jsonl")) {
		c.log = append(c.log, audit.Message{Seq: uint64(len(c.log) + 1), Time: l.T.UnixNano(), Kind: kinds[l.Kind], Payload: l.Body})
	}
	c.log[0].Time = c.log[1].Time
	var want []string
	for _, p := range readLines[struct {
		Key, Audience, Type, At string
		N                       int
	}](t, filepath.Join(dir, "want.jsonl")) {
		want = append(want, fmt.Sprintf("%s %s %d %s %s", p.Key, p.Audience, p.N, p.Type, p.At))
	}
	slices.Sort(want)
	return c, want
}

func readLines[T any](t *testing.T, file string) []T {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out []T
	for l := range bytes.Lines(text) {
		var v T
		if err := json.Unmarshal(l, &v); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		out = append(out, v)
	}
	return out
}

// TestMessageIDsRemembered repeats the first messageId after n others. It is
// ignored while it is among the last 1,024 and counts again after that.
func TestMessageIDsRemembered(t *testing.T) {
	for others, want := range map[int]int{0: 0, 1: 0, 1022: 0, 1023: 0, 1024: 1, 1025: 1, 2000: 1} {
		log := []audit.Message{{Seq: 1, Time: start * millisecond, Kind: subject.KindRules, Payload: partition.EncodeRules(1, "")}}
		add := func(id int) {
			at := start + int64(len(log))
			body := fmt.Sprintf(`{"type":"track","event":"Viewed","userId":"ada","messageId":"m%d"}`, id)
			log = append(log, audit.Message{Seq: uint64(len(log) + 1), Time: at * millisecond, Kind: subject.KindEvents, Payload: []byte(body)})
		}
		for id := range others + 1 {
			add(id)
		}
		add(0)
		enough := &audience.Count{
			Match:  audience.Match{Call: audience.Track, Names: []string{"Viewed"}},
			Count:  []audience.Operator{{Op: audience.OpGte, Operand: float64(others + 2)}},
			Within: audience.Window{Lifetime: true},
		}
		defs := []audience.Versioned{{Definition: &audience.Definition{Audience: "fans", When: enough}, Version: 1}}
		c := differentialCase{revisions: map[uint64][]audience.Versioned{1: defs}, log: log, applied: map[uint64]uint64{1: 1}}
		diffs, verdict, err := c.compare(1)
		if err != nil || len(diffs) > 0 {
			t.Errorf("after %d others: %v\n%s", others, err, lines(diffs))
		}
		if got := len(verdict.Transitions); got != want {
			t.Errorf("after %d others: got %d transitions, want %d", others, got, want)
		}
	}
}

// TestDividedVisit merges a user by a backdated call that splits their session. The engine knows only the
// session's start and end (rule 17), so it ends the transferred part earlier than the auditor, which has
// every event. The auditor must report no difference.
func TestDividedVisit(t *testing.T) {
	const minute = 60_000
	defs, err := audience.Parse("visit", []byte(`[{audience: bought, when: {event: Bought}},
{audience: just, when: {event: Began, within: 30m}}]`))
	if err != nil {
		t.Fatal(err)
	}
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	source := generate.New(0, 0)
	c.change(source, 1, versioned)
	for _, m := range []struct {
		at   int64
		body string
	}{
		{0, `"event":"Began","userId":"guest-1"`},
		{27, `"type":"identify","userId":"guest-1","previousId":"ada"`},
		{28, fmt.Sprintf(`"type":"identify","userId":"ada","previousId":"guest-1","timestamp":%d`, start+21*minute)},
		{35, `"event":"Bought","userId":"ada"`},
	} {
		c.now = start + m.at*minute
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte("{" + m.body + "}")})
	}
	diffs, verdict, err := c.compare(0)
	if err != nil || len(diffs) > 0 {
		t.Errorf("%v\n%s", err, lines(diffs))
	}
	causes := make(map[string]membership.Cause)
	for _, e := range verdict.Transitions {
		causes[fmt.Sprintf("%s %s %s", e.Key, e.Kind, e.Audience)] = e.Cause
	}
	if causes["ada entered bought"] != membership.CauseEvent || causes["ada exited just"] != membership.CauseWindow {
		t.Errorf("by the whole list she bought in a visit that had begun, and left the other audience amid it: got %v", causes)
	}
}
