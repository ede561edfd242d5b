package destination

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// campaignRig is a rig with open entries. Its recipients lack an address unless a test describes them.
type campaignRig struct {
	*rig
	// These are guarded by rig.mu.
	recipients map[usher.UserKey]Recipient
	checks     map[usher.UserKey][]time.Duration
	unflushed  []outcome
	stored     map[uint64]outcome
	unwritable bool // the log stores nothing
}

func newCampaignRig(t *testing.T, limit int) *campaignRig {
	t.Helper()
	return newChannelRig(t, limit, &preset.Policy{}, preset.Limits{})
}

func newChannelRig(t *testing.T, limit int, policy *preset.Policy, limits preset.Limits) *campaignRig {
	t.Helper()
	cfg := storedConfig(preset.Config{Audience: "cart", Mode: preset.Trigger, Channel: "email", Policy: policy, MaxAge: time.Hour})
	r := &campaignRig{
		rig:        newRig(t, cfg, limits, always(http.StatusOK)),
		recipients: map[usher.UserKey]Recipient{}, checks: map[usher.UserKey][]time.Duration{}, stored: map[uint64]outcome{},
	}
	r.filter.read = func(ctx context.Context, q query) (*record, error) { // a retry drops the body of its own copy
		stored, err := r.read(ctx, q)
		if stored == nil {
			return nil, err
		}
		return new(*stored), nil
	}
	r.filter.recipient = func(_ context.Context, q RecipientRequest) (*Recipient, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.checks[q.Key] = append(r.checks[q.Key], time.Since(r.started).Round(time.Second))
		if to, described := r.recipients[q.Key]; described {
			return &to, nil
		}
		return &Recipient{Skip: SkipNoAddress}, nil
	}
	acknowledge := func(_ context.Context, outcomes []outcome) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, o := range outcomes {
			if (o.openFor > 0 || defers(o)) && r.stored[o.seq].skip != o.skip {
				t.Errorf("the open entry of %s: got its acknowledgement first, want its outcome stored", o.Key)
			}
		}
	}
	r.open = &openEntries{scheduler: r.scheduler, log: (*memoryLog)(r), acknowledge: acknowledge, limit: func() int { return limit }}
	r.open.deferred = newDeferredEntries(r.scheduler, r.open.log, func() func(uint64) bool { return func(uint64) bool { return false } })
	r.settle = r.open.settle
	t.Cleanup(r.open.start(t.Context(), func(context.Context, func(openEntry)) error { return nil }))
	return r
}

// memoryLog is a rig's outcome log.
type memoryLog campaignRig

func (l *memoryLog) add(outcomes ...outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unflushed = append(l.unflushed, outcomes...)
}

func (l *memoryLog) sync(context.Context) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unwritable {
		return false
	}
	for _, o := range l.unflushed {
		l.stored[o.seq] = o
	}
	l.unflushed = nil
	return true
}

func (l *memoryLog) eachDeferred(_ context.Context, visit func(logEntry)) (bool, error) {
	var deferred []logEntry
	l.mu.Lock()
	for _, o := range l.stored {
		if defers(o) {
			deferred = append(deferred, logEntry{seq: o.seq, at: o.At.UnixMilli(), ending: o.ending()})
		}
	}
	l.mu.Unlock()
	slices.SortFunc(deferred, bySequence)
	for i := range deferred {
		visit(deferred[i])
	}
	return len(deferred) > 0, nil
}

func (r *campaignRig) describe(key usher.UserKey, to Recipient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recipients[key] = to
}

func (r *campaignRig) wantDelivered(t *testing.T, want ...string) {
	t.Helper()
	if _, got := r.seen(); !slices.Equal(got, want) {
		t.Errorf("delivered: got %q, want %q", got, want)
	}
}

func TestOpenEntryIsCheckedLessOftenUntilMaxAge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newCampaignRig(t, 10)
		r.toggle("ann")
		pass(time.Hour + time.Second)
		r.describe("ann", Recipient{})
		pass(time.Hour)

		want := []time.Duration{0}
		for interval := time.Second; want[len(want)-1]+interval < time.Hour; interval = min(2*interval, 5*time.Minute) {
			want = append(want, want[len(want)-1]+interval)
		}
		if got := r.checks["ann"]; !slices.Equal(got, want) {
			t.Errorf("checks: got %v, want %v", got, want)
		}
		if !r.open.idle() {
			t.Errorf("open entries after max_age: got %d, want none", r.open.size.Load())
		}
		r.wantDelivered(t)
	})
}

func TestOnlyAMissingAddressOrGrantKeepsAnEntryOpen(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newCampaignRig(t, 100)
		first := map[usher.UserKey]Recipient{
			"no-address": {Skip: SkipNoAddress}, "bad-address": {Skip: SkipBadAddress}, "no-grant": {Skip: SkipNoConsent},
			"opted-out": {Skip: SkipNoConsent, OptedOut: true}, "opted-out-without-address": {Skip: SkipNoAddress, OptedOut: true},
			"excluded": {Skip: SkipExcluded}, "over-the-limit": {Skip: SkipLimitReached}, "not-required": {Skip: SkipNotRequiredMember},
			"leaves": {Skip: SkipNoAddress}, "opts-out-later": {Skip: SkipNoAddress}, "duplicate": {Skip: SkipDuplicateAddress},
		}
		for key, to := range first {
			r.describe(key, to)
			r.toggle(string(key))
		}
		pass(2 * time.Second)
		r.toggle("leaves")
		r.describe("opts-out-later", Recipient{Skip: SkipNoConsent, OptedOut: true})
		pass(2 * time.Second)
		for key := range first {
			r.describe(key, Recipient{})
		}
		pass(time.Minute)

		_, got := r.seen()
		slices.Sort(got)
		if want := []string{"bad-address entered", "no-address entered", "no-grant entered"}; !slices.Equal(got, want) {
			t.Errorf("delivered: got %q, want %q", got, want)
		}
		if counts := r.tally.snapshot(); counts.SkippedTotal() != uint64(len(first)) || counts.Delivered != 3 || !r.open.idle() {
			t.Errorf("got %+v and %d open entries, want each entry skipped once, 3 delivered and none open", counts, r.open.size.Load())
		}
	})
}

func TestChecksAreLimitedAndServeKnownUsersThenTheYoungest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const guests = 2000
		r := newCampaignRig(t, 2*guests)
		r.toggle("ann")
		r.toggleMany("anon", guests)
		pass(900 * time.Millisecond)
		youngest := fmt.Sprint("anon", guests-1)
		for _, key := range []string{"ann", "anon0", youngest} {
			r.describe(usher.UserKey(key), Recipient{})
		}
		pass(5 * time.Second)
		r.wantDelivered(t, "ann entered", youngest+" entered")

		r.mu.Lock()
		defer r.mu.Unlock()
		repeated := 0
		for _, checks := range r.checks {
			repeated += len(checks) - 1
		}
		if repeated < 450 || repeated > 500 {
			t.Errorf("checks in 4.9 s: got %d, want 100 a second", repeated)
		}
	})
}

func TestOldestGuestsAreClosedBeyondTheLimit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, guests = 100, 1000
		r := newCampaignRig(t, limit)
		r.toggle("ann", "anon-oldest")
		pass(time.Millisecond) // concurrent checks end in any order, and an entry that follows the last trim stays
		r.toggleMany("anon", guests)
		pass(time.Minute)
		r.open.log.sync(t.Context())

		var open []string
		for _, o := range r.stored {
			if o.openFor > 0 {
				open = append(open, string(o.Key))
			}
		}
		if kept := int(r.open.size.Load()); kept > limit || kept != len(open) {
			t.Errorf("got %d entries in memory and %d stored as open, want the same and at most %d", kept, len(open), limit)
		}
		if !slices.Contains(open, "ann") || !slices.Contains(open, fmt.Sprint("anon", guests-1)) || slices.Contains(open, "anon-oldest") {
			t.Errorf("open entries: got %s, want ann and the youngest guests", strings.Join(open, " "))
		}
	})
}

func TestRetryFollowsARenameButNoGuestsSignIn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newCampaignRig(t, 10)
		r.toggle("old")
		r.toggle("anon")
		pass(2 * time.Second)
		r.describe("new", Recipient{UserID: "new"})
		r.describe("bob", Recipient{UserID: "bob"})
		for from, to := range map[string]string{"old": "new", "anon": "bob"} { // without an outcome log, these entries are skipped as merged
			r.move(from, usher.CauseMerge, to)
			r.move(to, usher.CauseMerge, from)
		}
		pass(time.Minute)
		r.wantDelivered(t, "new entered")
		r.open.log.sync(t.Context())
		if guest := r.stored[2]; guest.skip != SkipNoAddress || guest.openFor != 0 {
			t.Errorf("the guest's entry: got %q, open for %d ms; want it closed as no_address", guest.skip, guest.openFor)
		}
	})
}

func TestStoredOutcomeIsOpenUntilTheEarlierMaxAge(t *testing.T) {
	t.Parallel()
	e := &logEntry{at: 1000, ending: ending{OpenFor: 500}}
	for name, c := range map[string]struct {
		rule openRule
		want int64
	}{
		"unchanged":       {openRule{now: 1100, maxAge: 500}, 1500},
		"expired":         {openRule{now: 1500, maxAge: 500}, 0},
		"max_age raised":  {openRule{now: 1600, maxAge: 9000}, 0},
		"max_age lowered": {openRule{now: 1100, maxAge: 200}, 1200},
		"discarded":       {openRule{now: 1100, maxAge: 500, skipUntil: 1000}, 0},
		"no campaign":     {openRule{}, 0},
	} {
		if got := c.rule.until(e); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
