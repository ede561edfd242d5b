//go:build life

package life

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// shopDays is the length of an aged shop's history.
	shopDays = int(bus.KeepDefault / (24 * time.Hour))
	// eventsPerVisit is the aged shop's average.
	eventsPerVisit = 3
	// wavesMax is the number of checkpoint intervals that the longest visit touches.
	wavesMax = 6
)

// traffic is a day's visits, which all begin together. Wave k has the events of each visit's k-th checkpoint
// interval, so a visitor is saved as often as if the visit took its real time.
type traffic struct {
	waves     [wavesMax][]workload.Event
	visits    int
	anonymous map[string]bool // the visitors who do not sign in
	carts     []string        // the users who add a product, sorted
}

// shopOf returns the history that has a day's visits. All have the same customers, and no visitor in common.
func shopOf(visitors, day int) aged.Shop {
	return aged.Shop{Seed: uint64(day / shopDays), Events: visitors * eventsPerVisit * shopDays, End: time.Unix(0, 0).Add(bus.KeepDefault)}
}

// drawTraffic returns the visits that begin on a day, by about so many visitors.
func drawTraffic(tb testing.TB, visitors, day int) *traffic {
	const intervalsPerDay = int(24 * time.Hour / checkpointEvery)
	type visit struct{ first, last int } // checkpoint intervals of the history
	var (
		t      = &traffic{anonymous: map[string]bool{}}
		shop   = shopOf(visitors, day)
		visits = map[string]visit{} // the latest of each key
		carts  = map[string]bool{}
	)
	for e := range shop.Visits() {
		var call struct{ Event, AnonymousID, UserID string }
		testutil.Must(tb, json.Unmarshal(e.Payload, &call))
		interval := int(e.At.Sub(shop.End.Add(-bus.KeepDefault)) / checkpointEvery)
		v, known := visits[e.Key]
		if signIn := call.UserID != "" && call.AnonymousID != ""; signIn {
			v, known = visits[call.AnonymousID]
			delete(t.anonymous, call.AnonymousID)
		}
		begins := !known || interval > v.last+1
		if begins {
			v.first = interval
		}
		v.last = interval
		visits[e.Key] = v
		if v.first/intervalsPerDay != day%shopDays {
			continue
		}
		if begins {
			t.visits++
		}
		if call.UserID == "" {
			t.anonymous[e.Key] = true
		}
		if call.Event == "Product Added" {
			carts[e.Key] = true
		}
		// Each history numbers its orders from 0.
		payload := bytes.Replace(e.Payload, []byte(`"order_id":"`), fmt.Appendf(nil, `"order_id":"%d-`, shop.Seed), 1)
		wave := min(interval-v.first, wavesMax-1) // a customer's visits may overlap
		t.waves[wave] = append(t.waves[wave], workload.Event{Key: usher.UserKey(e.Key), Payload: payload})
	}
	t.carts = slices.Sorted(maps.Keys(carts))
	return t
}

// The checks of expiry rely on this.
func TestVisitorBelongsToOneDay(t *testing.T) {
	t.Parallel()
	dayOf := map[string]int{}
	for day := range 2 * shopDays {
		for key := range drawTraffic(t, 5000, day).anonymous {
			if earlier, seen := dayOf[key]; seen {
				t.Errorf("%s: got events on days %d and %d, want one day", key, earlier, day)
			}
			dayOf[key] = day
		}
	}
	if len(dayOf) == 0 {
		t.Error("anonymous visitors: got none, want some")
	}
}
