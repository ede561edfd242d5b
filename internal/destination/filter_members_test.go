package destination

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestWithdrawnEntriesLeaveTheOthersInOrder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, always(http.StatusOK))
		r.extend(time.Now().Add(-time.Second)) // no request starts
		r.toggle("ann", "ann", "bob", "bob", "cy")
		withdrawn := []*delivery{r.lanes["ann"][0], r.lanes["bob"][1], r.lanes["cy"][0]}
		for _, d := range withdrawn {
			if !r.withdraw(d) || r.withdraw(d) {
				t.Errorf("%s %s was not withdrawn exactly once", d.Key, d.Type)
			}
		}
		r.extend(time.Now().Add(time.Hour))
		pass(time.Second)
		_, got := r.seen()
		slices.Sort(got)
		if want := []string{"ann exited", "bob entered"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestPastMembershipsAreNotCounted(t *testing.T) {
	t.Parallel()
	entry := &record{seq: 5}
	for last, want := range map[uint64]Skip{5: "", 10: skipIgnored, 11: SkipSuperseded} {
		f := &filter{cfg: new(preset.Config), read: (&rig{
			stream: map[uint64]*record{5: entry}, last: map[string]*record{"ann": {seq: last}},
		}).read}
		entry.subject = "ann"
		got, err := f.mirror(t.Context(), &delivery{record: entry, onlyCurrent: true, initial: true, began: 10})
		if err != nil || got.skip != want {
			t.Errorf("the last transition is %d: got %q, %v, want %q", last, got.skip, err, want)
		}
	}
}

func TestLoadFillsItsBatchesAfterTheCheck(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{0, 1} {
		t.Run(fmt.Sprint("rate ", rate), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const entries = 1000
				r := newRig(t, storedConfig(preset.Config{}), preset.Limits{Items: 15, Rate: rate}, always(http.StatusOK))
				r.extend(time.Time{})
				r.toggleMany("user", entries)
				pass(0)
				var want []string
				for i, d := range r.untried {
					d.onlyCurrent, d.initial, d.began = true, true, 2*entries
					if i%20 == 0 {
						want = append(want, string(d.Key)+" entered")
					} else {
						r.last[d.subject] = &record{seq: d.seq + entries}
					}
				}
				r.extend(time.Now().Add(time.Hour))
				pass(5 * time.Second)
				requests, got := r.seen()
				slices.Sort(got)
				slices.Sort(want)
				if requests != 4 || !slices.Equal(got, want) {
					t.Errorf("got %d requests with %v, want 4 with %v", requests, got, want)
				}
			})
		})
	}
}
