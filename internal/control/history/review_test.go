package history

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func spentOn(key, names string) string {
	return fmt.Sprintf("audience: %s\nwhen: {sum: total, of: %s, within: lifetime, gte: 5}\n", key, names)
}

func TestAddedNamesBeginLater(t *testing.T) {
	t.Parallel()
	h := apply(t, fresh(t), 10, spentOn("a", "A"))
	old := h.set.Lookbacks()[0]
	h.addImport(&Import{Received: map[uint64]Period{old.ID: {day, 6 * day}}, Covers: []Imported{{old.ID, old.Events[0], Always}}}, 1, 0)
	next, now := apply(t, h, 100, spentOn("a", "[A, B]")), time.UnixMilli(100*day)
	id := next.set.Lookbacks()[0].ID
	if live, earlier := next.Live(id), next.Earlier(id); live != 97*day || len(earlier) != 1 || earlier["track A"] != 7*day {
		t.Errorf("got live since %d, and earlier %v; want day 97, and day 7 for A", live, earlier)
	}
	if gaps := next.Gaps(now, "a"); len(gaps) != 1 || !strings.Contains(gaps[0].Problem, `no history of "B" before`) {
		t.Errorf("got %+v, want a gap of B alone", gaps)
	}
	if losses := h.Losses(next, now); len(losses) > 0 {
		t.Errorf("the edit: got %+v, want no loss", losses)
	}
	if losses := next.Losses(apply(t, next, 101, spentOn("a", "A")), now); len(losses) != 1 {
		t.Errorf("its rollback: got %+v, want the loss of the import", losses)
	}
}

func TestAddedNamesOfAnEntityBeginWithTheirCopies(t *testing.T) {
	t.Parallel()
	const text = "{entity: e, id: id, events: %s}\n---\n{audience: a, scope: e, when: {event: %[1]s, within: lifetime}}"
	h := apply(t, apply(t, fresh(t), 10, fmt.Sprintf(text, "[A]")), 100, fmt.Sprintf(text, "[A, B]"))
	id := h.set.Lookbacks()[0].ID
	if live, earlier := h.Live(id), h.Earlier(id); live != 100*day || earlier["track A"] != 10*day {
		t.Errorf("got live since %d, and earlier %v; want day 100, and day 10 for A", live, earlier)
	}
}

func TestEarlierEvaluationsInheritedNoAddedNames(t *testing.T) {
	t.Parallel()
	set, err := rules.CompileFor(18, 2, []audience.Versioned{{Definition: parse(t, spentOn("a", "[A, B]"))[0], Version: 2}})
	testutil.Must(t, err)
	h := apply(t, fresh(t), 10, spentOn("a", "A")).After(set, 100*day)
	if earlier := h.Earlier(set.Lookbacks()[0].ID); len(earlier) > 0 {
		t.Errorf("got %v, want no earlier history", earlier)
	}
}

func TestOnlyChangedConditionsHaveNewGaps(t *testing.T) {
	t.Parallel()
	const text = "audience: a\nwhen: {all: [{event: A, within: lifetime}, {event: %s, within: lifetime}]}"
	h := apply(t, fresh(t), 10, fmt.Sprintf(text, "B"))
	gaps := h.newGaps(apply(t, h, 20, fmt.Sprintf(text, "C")), time.UnixMilli(20*day), []membership.AudienceKey{"a"})
	if len(gaps) != 1 || !strings.Contains(gaps[0].Condition, "C") {
		t.Errorf("got %+v, want the gap of C", gaps)
	}
}

func TestAnEditHasOnlyTheGapsThatItAdds(t *testing.T) {
	t.Parallel()
	const text = `{entity: order, id: id, events: [Shipped, Refunded]}
---
audience: a
scope: order
when: {all: [{sequence: [{event: Shipped}, {absent: Refunded, for: %s}], within: lifetime}, {event: Refunded, count: 0, within: %s}]}`
	h := apply(t, fresh(t), 10, fmt.Sprintf(text, "14d", "90d"))
	for _, c := range []struct {
		wait, window string
		want         int
	}{{"7d", "90d", 0}, {"21d", "90d", 0}, {"14d", "60d", 0}, {"14d", "120d", 1}} {
		gaps := h.newGaps(apply(t, h, 20, fmt.Sprintf(text, c.wait, c.window)), time.UnixMilli(20*day), []membership.AudienceKey{"a"})
		if len(gaps) != c.want {
			t.Errorf("a wait of %s and a window of %s: got %+v, want %d gaps", c.wait, c.window, gaps, c.want)
		}
	}
}

func TestDiscards(t *testing.T) {
	t.Parallel()
	const recent = "audience: a\nwhen: {event: %s, within: %s}\n"
	for name, c := range map[string]struct {
		before, after string
		onDay         int64
		want          int
	}{
		"an added name":          {spentOn("a", "A"), spentOn("a", "[A, B]"), 100, 0},
		"a removed name":         {spentOn("a", "[A, B]"), spentOn("a", "A"), 100, 1},
		"a young installation":   {spentOn("a", "[A, B]"), spentOn("a", "A"), 2, 0},
		"a short backfill":       {spentOn("a", "[A, B]"), spentOn("a", "A") + "backfill: {replay: 1h}", 2, 1},
		"another key":            {spentOn("a", "A"), spentOn("b", "B"), 100, 1},
		"a shorter window":       {fmt.Sprintf(recent, "A", "90d"), fmt.Sprintf(recent, "A", "9d"), 100, 1},
		"a longer window":        {fmt.Sprintf(recent, "A", "9d"), fmt.Sprintf(recent, "A", "90d"), 100, 0},
		"a window within a log":  {fmt.Sprintf(recent, "A", "1d"), fmt.Sprintf(recent, "B", "1d"), 100, 0},
		"a wider one that stays": {spentOn("a", "A") + "---\n" + spentOn("b", "[A, B]"), spentOn("a", "[A, B]") + "---\n" + spentOn("b", "[A, B]"), 100, 0},
	} {
		h := apply(t, fresh(t), 1, c.before)
		next := apply(t, h, c.onDay, c.after)
		if got := h.discards(rules.Discards(h.set, next.set), c.onDay*day, 0); len(got) != c.want {
			t.Errorf("%s: got %+v, want %d", name, got, c.want)
		}
	}
}
