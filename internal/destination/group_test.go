package destination

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

func TestWhichFailuresStopAGroup(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name            string
		err             error
		users, attempts int // the attempts are the last user's
		outage          bool
	}{
		{"a few failing users", errUnreadable, groupOutageUsers - 1, 1, false},
		{"many failing users", errUnreadable, groupOutageUsers, 0, true},
		{"a few dead workers", workers.ErrOverdue, groupOutageUsers - 1, 1, false},
		{"every handler overruns", workers.ErrOverdue, 100, 1, true},
		{"expired requests", workers.ErrNoWorker, 100, 0, false},
		{"a stopping node", workers.ErrInterrupted, 100, 0, false},
	} {
		cfg := storedConfig(preset.Config{To: preset.Workers})
		cfg.Sender = workers.NewHub(nil, nil).Sender(&cfg.Destination)
		e := &Engine{cfg: cfg, log: slog.New(slog.DiscardHandler), filter: &filter{cfg: &cfg.Destination}}
		s := e.newScheduler(e.policy(), new(tally), nil)
		s.breaker.close() // as a success does
		var d *delivery
		for i := range c.users {
			d = &delivery{record: &record{summary: summary{Key: usher.UserKey(fmt.Sprint(i))}}}
			s.judge([]*delivery{d}, &preset.Result{Outcome: preset.Retry, Err: c.err}, time.Now())
		}
		s.untried = make([]*delivery, 2*groupConcurrency)
		if s.stocked() == c.outage { // probes need the users behind the failing ones
			t.Errorf("%s: got stocked %t, want the window to grow only in an outage", c.name, s.stocked())
		}
		if s.breaker.open() != c.outage || d.attempts != c.attempts {
			t.Errorf("%s: got outage %t and %d attempts, want %t and %d", c.name, s.breaker.open(), d.attempts, c.outage, c.attempts)
		}
	}
}

func TestReadAheadConfirmsOnlyWhatIsStoredNow(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const erased = 100
		reads := 0
		a := &readAhead{read: func(_ context.Context, from uint64) (stored []uint64, _ error) {
			reads++
			for seq := from; len(stored) < aheadMax; seq++ {
				if seq != erased {
					stored = append(stored, seq)
				}
			}
			return stored, nil
		}}
		var single []uint64
		for seq := uint64(1); seq <= 300; seq++ {
			if a.seen(t.Context(), seq).IsZero() {
				single = append(single, seq)
			}
		}
		if want := []uint64{1, 2, 3, 4, 5, 6, 7, erased}; reads != 2 || !slices.Equal(single, want) {
			t.Errorf("got %d ranges and single reads of %v, want 2 and %v", reads, single, want)
		}
		pass(freshFor)
		for seq := uint64(301); seq < 3000; seq += aheadSpread {
			if at := a.seen(t.Context(), seq); !at.IsZero() || reads != 2 {
				t.Fatalf("sequence %d, late and sparse: got %v and %d ranges, want a single read", seq, at, reads)
			}
		}
	})
}

func TestStuckNeedsAWindowOfRepeatedRedeliveries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name                         string
		window, pending, redelivered int
		deliveries                   uint64
		want                         bool
	}{
		{"one that always fails", 1, 1, 1, 30, true},
		{"one retry", 1, 1, 1, 2, false},
		{"a failover", 1000, 1000, 1000, 2000, false},
		{"others flow", 1000, 1000, 1, 90_000, false},
		{"no window", -1, 1, 1, 30, false},
	} {
		info := &jetstream.ConsumerInfo{NumAckPending: c.pending, NumRedelivered: c.redelivered}
		info.Config.MaxAckPending = c.window
		info.AckFloor.Consumer, info.Delivered.Consumer = 500, 500+c.deliveries
		if got := stuck(info); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
