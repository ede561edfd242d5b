package sim

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Ann is renamed to Bob, views a page, and then merges Bob into herself. Her history follows the rename, and returns.
// A backfilled held condition counts from the page, as in an installation that always had it. The auditor's replay of
// Ann sees the history leave, but not return.
func TestBackfilledHeldCountsAHistoryThatReturned(t *testing.T) {
	t.Parallel()
	const (
		rename  = `{"type": "alias", "userId": "bob", "previousId": "ann"}`
		browse  = `{"type": "page", "name": "Home", "anonymousId": "ann"}`
		takeBob = `{"type": "identify", "userId": "cy", "anonymousId": "bob"}` // so that only Ann's own history returns
		takeAnn = `{"type": "identify", "userId": "cy", "anonymousId": "ann"}`
		call    = `{"type": "identify", "userId": "ann", "anonymousId": "bob"}`

		// The attribute makes the backfill retain the page.
		definitions = `
{attribute: pages, value: {page: Home, within: 30d}}
---
{audience: a, when: {held: {formula: orders < 1.0, with: {orders: {event: Bought, within: lifetime}}}, for: 4h}}`
	)
	for name, row := range map[string]struct {
		messages []string
		judged   bool
	}{
		"it returns":      {[]string{rename, browse, takeBob, call}, false},
		"nothing returns": {[]string{browse, takeAnn, browse}, true},
	} {
		defs, err := rules.Parse("a.yaml", []byte(definitions))
		testutil.Must(t, err)
		held := []audience.Versioned{{Definition: defs[0], Version: 1}, {Definition: defs[1], Version: 1}}
		_, always, err := editAfter(held, row.messages, held).compare(1)
		testutil.Must(t, err)
		c := editAfter(nil, row.messages, held)
		diffs, verdict, err := c.compare(1)
		testutil.Must(t, err)
		certain, _ := verdict.Certain(nil)
		if judged := lastOfAnn(certain) != 0; len(diffs) > 0 || judged != row.judged {
			t.Errorf("%s: judged: got %t, want %t\n%s", name, judged, row.judged, lines(diffs))
		}

		d, err := newDriver(nil, session.Config{}, c.revisions)
		testutil.Must(t, err)
		for i := range c.log {
			testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
		}
		var got int64
		for _, p := range d.transitions {
			if p.Key == "ann" {
				got = p.Position.At
			}
		}
		if want := lastOfAnn(always.Transitions); got != want || got == 0 {
			t.Errorf("%s: Ann enters at %d, want %d as without a backfill", name, got, want)
		}
	}
}

// The same cycle, but no new condition retains the page. So the history that passes through Bob has only the start.
func TestBackfillForwardsALoneHeldStart(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("a.yaml", []byte("{audience: a, when: {held: {not: {event: Bought, within: lifetime}}, for: 9h}}"))
	testutil.Must(t, err)
	c := editAfter(nil, []string{
		`{"type": "alias", "userId": "bob", "previousId": "ann"}`,
		`{"type": "page", "name": "Home", "anonymousId": "ann"}`,
		`{"type": "identify", "userId": "cy", "anonymousId": "bob"}`,
		`{"type": "identify", "userId": "ann", "anonymousId": "bob"}`,
	}, []audience.Versioned{{Definition: defs[0], Version: 1}})
	const page, edit = 1, 4 // in hours
	for at, start := range map[level.Level]int64{level.Previous: edit, level.Newest: page} {
		sets, err := compileAt(map[uint64]level.Level{0: at, 1: at, 2: at}, c.revisions)
		testutil.Must(t, err)
		d := newDriverOf(nil, session.Config{}, sets)
		for i := range c.log {
			testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
		}
		var got int64
		for _, p := range d.transitions {
			if p.Key == "ann" {
				got = (p.Position.At - c.log[0].Time/1e6) / (60 * minuteMillis)
			}
		}
		if want := start + 9; got != want {
			t.Errorf("level %d: Ann enters after %d hours, want %d", at, got, want)
		}
	}
}

// editAfter returns a case with a message each hour, and an edit an hour after the last.
func editAfter(before []audience.Versioned, messages []string, after []audience.Versioned) *differentialCase {
	source := generate.New(1, 2)
	c := newDifferentialCase(source)
	c.change(source, 1, before)
	for _, payload := range messages {
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte(payload)})
		c.now += 60 * minuteMillis
	}
	c.change(source, 2, after)
	c.now += dayMillis
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// lastOfAnn returns the instant of Ann's last transition, or 0.
func lastOfAnn(transitions []audit.Expected) (at int64) {
	for i := range transitions {
		if transitions[i].Key == "ann" {
			at = transitions[i].Position.At
		}
	}
	return at
}
