package dryrun_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An edit happens on day 10, when the log holds three days.
const (
	dayZero    = 20_000 * oneDay
	editedAt   = dayZero + 10*oneDay
	logSpan    = 3 * oneDay
	lastAction = dayZero + 40*oneDay
)

// sent is n events of one name on a day, each with a price of 1.
type sent struct {
	day, n int64
	name   string
}

// agedEdit edits the audience a, and the conditions of other audiences, over one user's events.
type agedEdit struct {
	before, after []string
	events        []sent
}

func audiencesOf(t *testing.T, revision uint64, conditions []string) *rules.RuleSet {
	t.Helper()
	var defs []audience.Versioned
	for i, when := range conditions {
		parsed, err := rules.Parse("edit.yaml", fmt.Appendf(nil, "{audience: %c, everyone: true, when: %s}", 'a'+i, when))
		if err != nil {
			t.Fatal(err)
		}
		defs = append(defs, audience.Versioned{Definition: parsed[0], Version: revision})
	}
	set, err := rules.Compile(revision, defs)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// run returns a's transitions from the edit on, and what the edit was expected to discard: "", "history" or "wait".
func (e *agedEdit) run(t *testing.T) (transitions []string, discarded string) {
	t.Helper()
	before, after := audiencesOf(t, 1, e.before), audiencesOf(t, 2, e.after)
	run := dryrun.New(before, session.Config{}, func(p *membership.Published) {
		if p.Audience == "a" && p.Position.At >= editedAt {
			transitions = append(transitions, fmt.Sprintf("%s on day %d, by the edit: %t", p.Kind, (p.Position.At-dayZero)/oneDay, p.Cause == membership.CauseRuleChanged))
		}
	})
	var log []dryrun.Message
	for _, s := range e.events {
		for range s.n {
			body := fmt.Appendf(nil, `{"userId":"u","event":%q,"properties":{"price":1}}`, s.name)
			log = append(log, dryrun.Message{Kind: rules.EventInput, At: dayZero + s.day*oneDay, Seq: uint64(len(log) + 1), Body: body})
			if err := run.Apply(log[len(log)-1]); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := run.Advance(editedAt); err != nil {
		t.Fatal(err)
	}
	for _, d := range rules.Discards(before, after) {
		if history, wait := run.Session("u").Loses(&d, editedAt, editedAt-logSpan); wait {
			discarded = "wait"
		} else if history {
			discarded = "history"
		}
	}
	change := dryrun.Change{At: editedAt, Seq: uint64(len(log) + 2), Rules: after, Reach: func(at int64) rules.Reach {
		return rules.Reach{Until: at, Keep: audience.Millis(logSpan), Fixed: true}
	}}
	err := run.Replace(change, func(_ int64, each func(dryrun.Message)) error {
		for _, m := range log {
			each(m)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := run.Advance(lastAction); err != nil {
		t.Fatal(err)
	}
	return transitions, discarded
}

func TestEditAddsNames(t *testing.T) {
	t.Parallel()
	const (
		count  = "{event: %s, count: {eq: %d}, within: lifetime}"
		total  = "{sum: price, of: %s, within: lifetime, eq: %d}"
		review = "{sequence: [{event: Shipped}, {absent: %s, for: 14d}], within: lifetime, lasts: 100d}"
		quiet  = "{held: {none: [{event: %s, within: 1d}]}, for: 14d}"
		streak = "{held: {event: %s, within: 100d}, for: 14d}"
		spent  = "{held: {sum: price, of: %s, within: 100d, gte: 2}, for: 14d}"

		restarts     = "entered on day 24, by the edit: false"
		entersAtOnce = "entered on day 10, by the edit: true"
		exitsAtOnce  = "exited on day 10, by the edit: true"
		entersInTime = "entered on day 15, by the edit: false"
	)
	f := fmt.Sprintf
	edit := func(before, after string, events ...sent) agedEdit {
		return agedEdit{[]string{before}, []string{after}, events}
	}
	orders := []sent{{1, 100, "A"}, {2, 5, "a"}, {8, 100, "A"}, {9, 70, "a"}} // enough for totals to be added up
	shipped := sent{1, 1, "Shipped"}
	for name, c := range map[string]struct {
		agedEdit
		want      []string
		discarded string
	}{
		"a count":             {edit(f(count, "A", 300), f(count, "[A, a]", 270), orders...), []string{entersAtOnce}, ""},
		"a pattern":           {edit(f(count, "A", 300), f(count, "'*'", 270), orders...), []string{entersAtOnce}, ""},
		"a total":             {edit(f(total, "A", 0), f(total, "[A, a]", 270), orders...), []string{entersAtOnce}, ""},
		"a rollback":          {edit(f(total, "[A, a]", 275), f(total, "A", 200), orders...), []string{exitsAtOnce}, "history"},
		"a rollback, if new":  {edit(f(total, "[A, a]", 2), f(total, "A", 1), sent{8, 1, "A"}, sent{9, 1, "a"}), nil, ""},
		"one of two totals":   {agedEdit{[]string{f(total, "A", 0), f(total, "A", 1)}, []string{f(total, "[A, a]", 270)}, orders}, []string{entersAtOnce}, ""},
		"a tier's threshold":  {agedEdit{[]string{f(total, "A", 0), f(total, "A", 1)}, []string{f(total, "A", 200), f(total, "A", 1)}, orders}, []string{entersAtOnce}, ""},
		"the widest total":    {agedEdit{[]string{f(total, "A", 0), f(total, "[A, a]", 1)}, []string{f(total, "[A, a, b]", 275), f(total, "A", 0)}, orders}, []string{entersAtOnce}, ""},
		"the edited total":    {agedEdit{[]string{f(total, "a", 0), f(total, "A", 1)}, []string{f(total, "[A, a]", 175), f(total, "A", 1)}, orders}, []string{entersAtOnce}, ""},
		"a shorter window":    {edit("{event: A, within: 30d}", "{event: A, within: 5d}", sent{1, 1, "A"}), []string{exitsAtOnce}, "history"},
		"a window that fits":  {edit("{event: A, within: 30d}", "{event: A, within: 20d}", sent{1, 1, "A"}), []string{"exited on day 21, by the edit: false"}, ""},
		"a since":             {edit("{event: A, since: B, within: lifetime}", "{event: A, since: [B, b], within: lifetime}", sent{1, 1, "A"}), nil, ""},
		"a since in the log":  {edit("{event: A, since: B, within: lifetime}", "{event: A, since: [B, b], within: lifetime}", sent{1, 1, "A"}, sent{9, 1, "b"}), []string{exitsAtOnce}, ""},
		"an absence":          {edit(f(review, "Refunded"), f(review, "[Refunded, Cancelled]"), shipped), []string{entersInTime}, ""},
		"a logged cancelling": {edit(f(review, "Refunded"), f(review, "[Refunded, Cancelled]"), shipped, sent{9, 1, "Cancelled"}), nil, ""},
		"a purged cancelling": {edit(f(review, "Refunded"), f(review, "[Refunded, Cancelled]"), shipped, sent{2, 1, "Cancelled"}), []string{entersInTime}, ""},
		"another absence":     {edit(f(review, "Refunded"), f(review, "Cancelled"), shipped), nil, "wait"},
		"a name of a step":    {edit(f(review, "Refunded"), f(review, "[Refunded, Shipped]"), shipped), nil, "wait"},
		"a held":              {edit(f(quiet, "A"), f(quiet, "[A, a]"), sent{0, 1, "A"}, sent{9, 1, "Other"}), []string{entersInTime}, "wait"},
		"an interrupted held": {edit(f(quiet, "A"), f(quiet, "[A, a]"), sent{0, 1, "A"}, sent{8, 1, "a"}), []string{"entered on day 23, by the edit: false"}, "wait"},
		"an idle held sum":    {edit(f(spent, "A"), f(spent, "[A, a]"), sent{1, 2, "A"}), []string{entersInTime}, ""},
		"a held sum":          {edit(f(spent, "A"), f(spent, "[A, a]"), sent{1, 2, "A"}, sent{9, 1, "a"}), []string{restarts}, "wait"},
		"a recent held sum":   {edit(f(spent, "A"), f(spent, "[A, a]"), sent{1, 1, "A"}, sent{9, 1, "A"}), []string{restarts}, "wait"},
		"a continued held":    {edit(f(streak, "A"), f(streak, "[A, a]"), sent{1, 1, "A"}, sent{9, 1, "a"}), []string{entersInTime}, ""},
		"another held":        {edit(f(quiet, "A"), f(quiet, "B"), sent{0, 1, "A"}), []string{"entered on day 24, by the edit: false"}, "wait"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, discarded := c.run(t)
			if !slices.Equal(got, c.want) || discarded != c.discarded {
				t.Errorf("got %q, discarding %q; want %q, discarding %q", got, discarded, c.want, c.discarded)
			}
		})
	}
}

func TestEditCountsWhatOnlyAnotherAudienceKeeps(t *testing.T) {
	t.Parallel()
	const (
		count  = "{event: A, within: lifetime}"
		review = "{sequence: [{event: A}, {absent: Refunded, for: 14d}], within: lifetime, lasts: 100d}"
		streak = "{held: {event: A, within: 100d}, for: 14d}"
	)
	for _, c := range []struct{ before, after, want string }{
		{count, "{event: B, within: lifetime}", "history"},
		{count, "{event: [A, B], within: lifetime}", ""},
		{count, "{event: A, within: lifetime, count: 2}", ""},
		{count, "{all: [" + count + ", {event: B, within: 1d}]}", ""},
		{count, "{audience: b}", ""},
		{review, "{sequence: [{event: A}, {absent: Cancelled, for: 14d}], within: lifetime, lasts: 100d}", "wait"},
		{review, "{sequence: [{event: A}, {absent: [Refunded, Cancelled], for: 14d}], within: lifetime, lasts: 100d}", ""},
		{streak, "{held: {event: [A, B], within: 100d}, for: 14d}", ""},
		{streak, "{event: A, within: 100d}", "wait"},
	} {
		edit := agedEdit{[]string{c.before, c.before}, []string{c.after, c.before}, []sent{{1, 1, "A"}}}
		if _, got := edit.run(t); got != c.want {
			t.Errorf("%s to %s: got %q discarded, want %q", c.before, c.after, got, c.want)
		}
	}
}
