package destination

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

// The fake clock starts at midnight in UTC.
const (
	tokyo  = "Asia/Tokyo"     // 09:00
	manila = "Asia/Manila"    // 08:00
	laPaz  = "America/La_Paz" // 20:00
	dhaka  = "Asia/Dhaka"     // 06:00; for those without a zone
)

// newNightRig returns a campaign that sends from 09:00 to 21:00, in batches, and has room for ten open entries.
func newNightRig(t *testing.T) *campaignRig {
	t.Helper()
	hours, err := audience.ParseHours("send_during", []byte("{hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: "+dhaka+"}}"))
	testutil.Must(t, err)
	return newChannelRig(t, 10, &preset.Policy{Hours: hours}, preset.Limits{Items: 50})
}

func (r *campaignRig) enterIn(zone string, keys ...string) {
	for _, key := range keys {
		r.describe(usher.UserKey(key), Recipient{Zone: zone})
		r.toggle(key)
	}
}

// wantBy lets the clock reach a time after the start, and compares the users who got a message since the last call.
func (r *campaignRig) wantBy(t *testing.T, at time.Duration, want ...string) {
	t.Helper()
	pass(at - time.Since(r.started))
	r.mu.Lock()
	defer r.mu.Unlock()
	var entries []string
	for _, key := range want {
		entries = append(entries, key+" entered")
	}
	slices.Sort(entries)
	if got := slices.Sorted(slices.Values(r.delivered)); !slices.Equal(got, entries) {
		t.Fatalf("delivered by %v: got %d, want %d: %.200s", at, len(got), len(entries), fmt.Sprint(got, entries))
	}
	r.delivered = nil
}

func TestEachZoneHasItsOwnMorning(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		r.enterIn(manila, "ann", "buys", "opts-out")
		r.enterIn(tokyo, "kei")
		untidy := []string{"asia/tokyo", "JST", "+09:00", "Local", "../UTC"}
		for _, zone := range untidy {
			r.enterIn(zone, zone)
		}
		r.enterIn("", "none", "learns-it")
		r.wantBy(t, time.Second, "kei")
		r.describe("learns-it", Recipient{Zone: tokyo})
		r.describe("opts-out", Recipient{Skip: SkipNoConsent})
		r.toggle("buys")
		r.wantBy(t, time.Hour-time.Second, "learns-it")
		r.wantBy(t, time.Hour+2*time.Second, "ann")
		r.wantBy(t, 3*time.Hour-time.Second)
		r.wantBy(t, 4*time.Hour, append(untidy, "none")...)
		got := r.tally.snapshot()
		if got.Deferred != 9 || got.Skipped[SkipLeft] != 1 || got.SkippedTotal() != 2 || !r.open.idle() {
			t.Errorf("got %+v, want 9 deferred, of which 1 left and 1 opted out, and an idle campaign", got)
		}
	})
}

func TestDeferredEntriesExceedTheLimitsOfOpenOnes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		var all []string
		for i := range 3 * takenMax {
			all = append(all, fmt.Sprint("u", i))
		}
		r.enterIn(manila, all...)
		r.enterIn(tokyo, "kei")
		r.wantBy(t, time.Second, "kei")
		r.wantBy(t, time.Hour+5*time.Second, all...)
	})
}

func TestRetriesStopAtNightfall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		r.setResponse(always(http.StatusServiceUnavailable))
		pass(55 * time.Minute)
		users := []string{"a", "b", "c", "d", "e", "f"}
		r.enterIn(laPaz, users...)
		r.wantBy(t, time.Hour+time.Second)
		r.setResponse(always(http.StatusOK))
		r.wantBy(t, 13*time.Hour-time.Second)
		r.wantBy(t, 13*time.Hour+time.Minute, users...)
	})
}

func TestNightfallDuringABatchsChecksStopsItsMessage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		slowly := func(context.Context) (bool, error) {
			<-time.After(2 * time.Second)
			return true, nil
		}
		r.describe("kei", Recipient{Zone: tokyo, Slot: &Slot{Held: true, Take: slowly}})
		pass(time.Hour - time.Second)
		r.toggle("kei")
		r.enterIn(laPaz, "ann")
		r.wantBy(t, 2*time.Hour, "kei")
	})
}

func TestLimitDecidesInTheMorning(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		for key, zone := range map[usher.UserKey]string{"freed": manila, "full": manila, "by-day": tokyo} {
			r.describe(key, Recipient{Skip: SkipLimitReached, Zone: zone})
			r.toggle(string(key))
		}
		pass(time.Minute)
		r.describe("freed", Recipient{Zone: manila})
		r.describe("by-day", Recipient{Zone: tokyo})
		r.wantBy(t, 2*time.Hour, "freed")
		if got := r.tally.snapshot().Skipped[SkipLimitReached]; got != 2 {
			t.Errorf("skipped by the limit: got %d, want 2", got)
		}
	})
}

func TestAddressOrSignInAtNightKeepsTheMessage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		r.toggle("ann")
		r.enterIn(dhaka, "anon")
		pass(time.Minute)
		r.describe("ann", Recipient{Zone: dhaka})
		pass(2 * time.Hour)
		r.describe("bob", Recipient{UserID: "bob", Zone: dhaka})
		r.move("anon", usher.CauseMerge, "bob")
		r.move("bob", usher.CauseMerge, "anon")
		r.wantBy(t, 3*time.Hour-time.Second)
		r.wantBy(t, 4*time.Hour, "ann", "bob")
	})
}

func TestEntryInAGuestsPlaceHasTheGuestsAge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		r.filter.cfg.KnownOnly = true
		r.toggle("anon-ann", "anon-kei")
		pass(2 * time.Hour)
		for user, zone := range map[string]string{"ann": dhaka, "kei": tokyo} { // Kei's hour has passed by day
			r.describe(usher.UserKey(user), Recipient{UserID: user, Zone: zone})
			r.move("anon-"+user, usher.CauseMerge, user)
			r.move(user, usher.CauseMerge, "anon-"+user)
		}
		r.wantBy(t, 3*time.Hour-time.Second)
		r.wantBy(t, 4*time.Hour, "ann")
	})
}

func TestGapHoldsADeferredEntryFromItsMorning(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		r.filter.barrier = func(context.Context, CaughtUpRequest) (uint64, error) {
			r.filter.gaps.observe(&intake.State{Now: time.Now(), OpenSince: r.started})
			return 0, nil
		}
		r.enterIn(dhaka, "ann")
		r.wantBy(t, 3*time.Hour+intake.WaitMax-time.Second)
		r.wantBy(t, 3*time.Hour+intake.WaitMax+time.Second, "ann")
	})
}

// lifetimes is a sender that reports until when each message is valid.
type lifetimes struct {
	*rig
	ends chan time.Duration
}

func (lifetimes) ReadsAttributes() bool { return false }

func (l lifetimes) EncodeUntil(id string, t *usher.Transition, _ usher.Values, until time.Time) (preset.Item, error) {
	l.ends <- until.Sub(l.started)
	return l.Encode(id, t)
}

func TestLifetimeEndsAtNightfallAndCountsFromTheMorning(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		ends := make(chan time.Duration, 2)
		r.sender = lifetimes{r.rig, ends}
		pass(50 * time.Minute)
		r.enterIn(laPaz, "evening")
		r.enterIn(manila, "night")
		r.wantBy(t, 2*time.Hour, "evening", "night")
		if evening, night := <-ends, <-ends; evening != time.Hour || night != 2*time.Hour {
			t.Errorf("got the ends %v and %v, want 1h and 2h", evening, night)
		}
	})
}

func TestScansRepeatNoMessage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newNightRig(t)
		setUnwritable := func(to bool) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.unwritable = to
		}
		setUnwritable(true) // the rig fails at an acknowledgement that precedes the storing
		r.enterIn(manila, "ann")
		pass(time.Minute)
		setUnwritable(false)
		r.extend(time.Time{})
		r.wantBy(t, time.Hour+3*rescanEvery) // these scans find her with the scheduler
		setUnwritable(true)
		r.extend(time.Now().Add(time.Hour))
		r.wantBy(t, time.Hour+6*rescanEvery, "ann") // and these would find her old outcome
		setUnwritable(false)
		r.wantBy(t, 2*time.Hour)
	})
}
