package destination

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const testSpacing = 30 * time.Second

func newSpacedRig(t *testing.T, status int) *rig {
	t.Helper()
	return newRig(t, storedConfig(preset.Config{}), preset.Limits{Items: 75, Spacing: testSpacing}, always(status))
}

// wantAfter lets time pass, and checks all that the receiver has accepted.
func (r *rig) wantAfter(t *testing.T, d time.Duration, want ...string) {
	t.Helper()
	pass(d)
	if _, got := r.seen(); !slices.Equal(got, want) {
		t.Fatalf("after %v: got %q, want %q", time.Since(r.started), got, want)
	}
}

func TestSpacingDelaysOnlyTheSameMembership(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newSpacedRig(t, http.StatusOK)
		r.toggle("ann")
		r.wantAfter(t, time.Second, "ann entered")
		r.toggle("ann", "bob", "ann", "ann")
		r.wantAfter(t, testSpacing-2*time.Second, "ann entered", "bob entered")
		if r.spacer.idle(time.Now()) {
			t.Error("got an idle spacer, want the term to keep what it has sent")
		}
		r.wantAfter(t, 2*time.Second, "ann entered", "bob entered", "ann exited")
		r.wantAfter(t, time.Hour, "ann entered", "bob entered", "ann exited")
		if !r.spacer.idle(time.Now()) {
			t.Error("got a busy spacer after an hour")
		}
	})
}

func TestSpacedMirrorSendsOnlyTheLastStateAfterAnOutage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newSpacedRig(t, http.StatusServiceUnavailable)
		r.toggle("ann")
		pass(time.Second)
		r.toggle("ann")
		r.setResponse(always(http.StatusOK))
		r.wantAfter(t, 5*time.Second, "ann exited")
	})
}

func TestSpacingFollowsARequestInDoubt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newSpacedRig(t, http.StatusGatewayTimeout)
		r.toggle("ann")
		pass(100 * time.Millisecond)
		r.toggle("ann")
		r.setResponse(always(http.StatusOK))
		r.wantAfter(t, testSpacing-time.Second)
		r.wantAfter(t, 2*time.Second, "ann exited")
	})
}

func TestSpacingKeepsAUsersEntryBehindTheAnonymousExit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newSpacedRig(t, http.StatusOK)
		r.toggle("anon")
		pass(time.Hour)
		r.move("anon", usher.CauseMerge, "ann")
		r.move("ann", usher.CauseMerge, "anon")
		r.wantAfter(t, testSpacing-time.Second, "anon entered", "anon exited")
		r.wantAfter(t, 2*time.Second, "anon entered", "anon exited", "ann entered")
	})
}

func TestAnonymousExitIsReplacedOnlyWithTheSameValues(t *testing.T) {
	t.Parallel()
	f := &filter{stateOnly: true}
	last := &record{data: []byte(`{"type": "entered", "data": {"email": "new@example.com"}}`)}
	for body, want := range map[string]bool{
		`{"type": "exited", "data": {"email": "new@example.com"}}`:                  true,
		`{"type": "exited", "data": {"email": "ann@example.com"}}`:                  false,
		`{"type": "exited", "data": {"email": "ann@example.com"}, "userId": "ann"}`: true,
		`{"type": "entered", "data": {"email": "ann@example.com"}}`:                 true,
		`{"type": "exited"}`: true,
	} {
		r, err := newRecord("", 1, time.Time{}, nil, []byte(body))
		if got := f.replaces(last, r); err != nil || got != want {
			t.Errorf("%s: got %t and %v, want %t", body, got, err, want)
		}
	}
}

func TestSpacingOutlastsATerm(t *testing.T) {
	t.Parallel()
	now, server := time.Now(), time.Now().Add(time.Hour)
	acked := func(ago time.Duration) jetstream.SequenceInfo {
		return jetstream.SequenceInfo{Consumer: 1, Last: new(server.Add(-ago))}
	}
	for name, c := range map[string]struct {
		floor       jetstream.SequenceInfo
		redelivered int
		want        time.Duration
	}{
		"a new destination": {},
		"after idling":      {floor: acked(time.Minute)},
		"after a handover":  {floor: acked(time.Second), want: testSpacing - time.Second},
		"after a crash":     {floor: acked(time.Minute), redelivered: 1, want: testSpacing},
		"a new leader":      {floor: jetstream.SequenceInfo{Consumer: 1}, want: testSpacing},
	} {
		p := newSpacer(testSpacing)
		p.inherit(&jetstream.ConsumerInfo{AckFloor: c.floor, NumRedelivered: c.redelivered, TimeStamp: server}, now)
		later, first := p.wait(&record{seq: 2, predecessor: 1}, now), p.wait(&record{seq: 3}, now)
		if later != c.want || first != 0 {
			t.Errorf("%s: got %v, and %v for a first entry; want %v and 0", name, later, first, c.want)
		}
	}
}

func TestRetryKeepsTheReceiversLeastWait(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusInternalServerError, http.StatusTooManyRequests} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := newRig(t, storedConfig(preset.Config{}), preset.Limits{RetryWaitMin: 10 * time.Second}, always(status))
				r.toggle("ann")
				pass(100 * time.Millisecond)
				r.setResponse(always(http.StatusOK))
				r.wantAfter(t, 9800*time.Millisecond)
				r.wantAfter(t, time.Second, "ann entered")
			})
		})
	}
}

func TestRateOfItemsCountsThoseThatAreSent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limits preset.Limits
		want   int // in 2 seconds
	}{
		"full batches":         {preset.Limits{Items: 50, Rate: 100, RateOfItems: true}, 200},
		"batches cut by bytes": {preset.Limits{Items: 50, Bytes: 200, Rate: 100, RateOfItems: true}, 200},
		"a rate of requests":   {preset.Limits{Items: 50, Rate: 4}, 400},
	} {
		for _, onChannel := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", onChannel), func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					cfg := storedConfig(preset.Config{})
					if onChannel {
						cfg.rate = &channelRate{publish: func(announcement) {}}
					}
					r := newRig(t, cfg, c.limits, always(http.StatusOK))
					r.extend(time.Time{})
					r.toggleMany("user", 1000)
					r.extend(time.Now().Add(time.Hour))
					pass(2*time.Second - time.Millisecond)
					if _, got := r.seen(); len(got) > c.want+10 || len(got) < c.want-10 {
						t.Errorf("got %d items, want %d", len(got), c.want)
					}
				})
			})
		}
	}
}

func TestSpacingFollowsARedrive(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := storedConfig(preset.Config{})
		cfg.redriven = &redriven{until: make(map[uint64]time.Time)}
		cfg.redriven.publish = func(a announcement) { cfg.redriven.hear(time.Now(), a) }
		limits := preset.Limits{Items: 75, Spacing: testSpacing}
		again, term := newRig(t, cfg, limits, always(http.StatusOK)), newRig(t, cfg, limits, always(http.StatusOK))
		pass(0)
		again.redrive, again.spacer.interval = true, 0
		again.toggle("ann")
		again.wantAfter(t, time.Second, "ann entered")
		term.toggle("ann", "ann", "bob")
		term.wantAfter(t, testSpacing-2*time.Second, "bob entered")
		term.wantAfter(t, 2*time.Second, "bob entered", "ann exited")
	})
}
