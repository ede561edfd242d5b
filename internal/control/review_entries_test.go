package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

func onceEver(key, event string) string {
	return fmt.Sprintf("audience: %s\nwhen: {event: %s}\nmax_entries: {count: 1, per: lifetime}\n", key, event)
}

func TestLostEntriesAreWarnedOf(t *testing.T) {
	t.Parallel()
	const renamed, recreated = "of offer does not count the entries of coupon", "entries of the deleted audience"
	coupon := onceEver("coupon", "Paid")
	hookOf := func(key string) string { return "hook: mail\naudience: " + key + "\nurl: a\n" }
	for name, c := range map[string]struct {
		earlier [][]string // each is applied with prune
		now     []string
		prune   bool
		want    string
	}{
		"a rename":                 {earlier: [][]string{{coupon}}, now: []string{onceEver("offer", "Paid")}, prune: true, want: renamed},
		"a rename in two steps":    {earlier: [][]string{{coupon}, {carts}}, now: []string{onceEver("offer", "Paid")}, want: renamed},
		"a moved destination":      {earlier: [][]string{{coupon, hookOf("coupon")}}, now: []string{onceEver("offer", "Left"), hookOf("offer")}, want: renamed},
		"a rename with its hook":   {earlier: [][]string{{coupon, hookOf("coupon")}}, now: []string{onceEver("offer", "Paid"), hookOf("offer")}, prune: true, want: renamed},
		"a recreation":             {earlier: [][]string{{coupon}, {carts}, {buyers}}, now: []string{onceEver("coupon", "Left")}, want: recreated},
		"an edit":                  {earlier: [][]string{{coupon}}, now: []string{onceEver("coupon", "Left")}},
		"an edit after that":       {earlier: [][]string{{coupon}, {carts}, {coupon}}, now: []string{onceEver("coupon", "Left")}},
		"a second audience":        {earlier: [][]string{{coupon}}, now: []string{onceEver("offer", "Paid")}},
		"an unrelated successor":   {earlier: [][]string{{coupon}}, now: []string{onceEver("offer", "Left")}, prune: true},
		"the old one had no limit": {earlier: [][]string{{carts}, {buyers}}, now: []string{onceEver("carts", "Product Added")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := install(t)
			for _, documents := range c.earlier {
				r := f.request(documents...)
				r.Prune = true
				_, err := f.Apply(t.Context(), ann(), r)
				testutil.Must(t, err)
			}
			r := f.request(c.now...)
			r.Prune = c.prune
			plan, err := f.plan(t.Context(), r)
			testutil.Must(t, err)
			review, err := f.Review(t.Context(), plan)
			testutil.Must(t, err)

			var got []string
			for _, w := range review.Warnings {
				if strings.Contains(w.Message, "messaged") {
					got = append(got, w.Message)
				}
			}
			if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
				t.Errorf("got warnings %q, want %q", got, c.want)
			}
		})
	}
}

func TestOutdatedEntriesAreNoLoss(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	week := &audience.MaxEntries{Per: audience.PerWindow, Within: audience.Millis(7 * day.Milliseconds())}
	if !countsAfter(week, 6*day) || countsAfter(week, 7*day) {
		t.Error("a weekly limit must count an entry for seven days")
	}
	if countsAfter(&audience.MaxEntries{Per: audience.PerDay}, 2*day) {
		t.Error("a daily limit counts an entry from two days ago")
	}
}
