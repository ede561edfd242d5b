package importer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// monthly counts the orders of the month, which began three days before the cutoff.
const monthly = "attribute: used\nvalue: {event: Order, within: {this: month}}\n---\n"

func quota(n int) string {
	return fmt.Sprintf("audience: near-quota\nwhen: {attribute: used, gte: %d}\n---\n", n)
}

// ordersBefore returns n orders of the user u, five seconds apart, which end before an instant.
func ordersBefore(end int64, n int) (lines []string) {
	for i := range int64(n) {
		lines = append(lines, order("userId", "u", end-(int64(n)-i)*5*second, 1))
	}
	return lines
}

func (o *offline) expectUsed(want int, inexact bool) {
	o.t.Helper()
	got := o.run.Profile("u", false)
	if got.Values["used"] != float64(want) || slices.Contains(got.Inexact, "used") != inexact {
		o.t.Fatalf("got %v, inexact %v; want %d, inexact %t", got.Values["used"], got.Inexact, want, inexact)
	}
}

func TestTriggerFiresOnceAfterAnImportNearTheLimit(t *testing.T) {
	t.Parallel()
	o := newOffline(t, compile(t, 1, monthly+quota(4000)))
	o.load(cutoff, ordersBefore(cutoff, 3990))
	for sent := 1; sent <= 300; sent++ {
		at := cutoff + int64(sent)*second
		o.send(at, order("userId", "u", at, 1))
		o.expectUsed(3990+sent, false)
	}
	if got := o.transitions; len(got) != 1 || got[0].Kind != membership.Entered {
		t.Errorf("got %d transitions, want one entry", len(got))
	}
}

func TestLargeImportCountsOnce(t *testing.T) {
	t.Parallel()
	o := newOffline(t, compile(t, 1, monthly+quota(8000)))
	lines := ordersBefore(cutoff, 9000)
	if got := o.check(cutoff, lines); got != "" {
		t.Errorf("got the warnings %q, want none", got)
	}
	for range 2 {
		o.load(cutoff, lines)
		o.expectUsed(9000, false)
	}
	o.send(cutoff+1, lines[0]) // a live copy
	o.expectUsed(9000, false)
	o.edit(cutoff+2, strings.Replace(monthly, "{this: month}", "30d", 1)+quota(8000))
	o.load(cutoff+3, lines)
	o.expectUsed(9000, false)
	if len(o.transitions) != 1 {
		t.Errorf("got %d transitions, want one entry", len(o.transitions))
	}
}

func TestImportBeyondTheLedgerCountsOnce(t *testing.T) {
	t.Parallel()
	const newer, older = 2*rules.ImportedMax + 1000, 5000
	o := newOffline(t, compile(t, 1, monthly))
	lines := ordersBefore(cutoff, newer)
	o.load(cutoff, lines)
	o.expectUsed(newer, false)
	o.load(cutoff, ordersBefore(cutoff-2*day-hour, older))
	o.expectUsed(newer+older, false)

	o.load(cutoff, lines[:2000])
	o.expectUsed(newer+older, true)
}

func TestImportNamesTheDefinitionsThatCannotStayExact(t *testing.T) {
	t.Parallel()
	const others = spent + `attribute: reset
value: {event: Order, within: 30d, since: Refund}
---
audience: large
when: {sum: total, of: Order, where: {total: {gt: 1}}, since: Refund, within: 30d, gte: 5}
---
audience: often
when: {event: Order, within: 30d, count: {gte: 5000}}
`
	o := newOffline(t, compile(t, 1, monthly+quota(8000)+others))
	rows := fmt.Sprintf(`{"userId":"u","event":"Order","timestamp":%q,"properties":{"total":[%s2]}}`,
		membership.FormatTime(cutoff-1), strings.Repeat("2,", 5000))
	for name, c := range map[string]struct {
		lines []string
		want  []string // the code of each warning, and its definitions
	}{
		"at the limit":      {ordersBefore(cutoff, 4096), nil},
		"beyond it":         {ordersBefore(cutoff, 4097), []string{"inexact attribute:reset"}},
		"beyond it in rows": {[]string{rows}, []string{"inexact large"}},
		"beyond the ledger": {
			ordersBefore(cutoff, rules.ImportedMax+1000),
			[]string{"inexact attribute:reset", "many_events attribute:used, near-quota"},
		},
	} {
		b := o.plan(cutoff, c.lines)
		warnings, err := b.check()
		b.Close()
		testutil.Must(t, err)
		var got []string
		for _, w := range warnings {
			definitions, _, _ := strings.Cut(w.Message, " will ")
			got = append(got, w.Code+" "+definitions)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
