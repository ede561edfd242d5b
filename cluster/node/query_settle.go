package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// The look-up of a trigger's recipient asks whether a merge has settled. For example, Ann signs in while the partition
// of her device is down, and the device's history has the order that would cancel her reminder.
//
// A user whose identity merge timed out was evaluated without the other id's history, so their triggers wait. Usually
// the response arrives and ends that. It never does if the id was erased, so the wait also ends once the merge has
// settled: every transfer that it can still cause is in the user's log.
//
// A round succeeds when each partition has stored the transfers of all that its log held at the round's start. So each
// of several consecutive rounds moves every transfer on by at least one step, and together they settle all merges that
// timed out before the first. One such pass serves all users, and it runs in the background, so that a partition
// which is down occupies none of a destination's requests.

const (
	// settleRounds is the length of a pass. A merge takes two steps, its link and the response. Each id that its
	// history passes adds up to three, so this settles a chain of three merges.
	settleRounds = 8
	// settleRest is the pause after a pass, which bounds the load on a cluster that is recovering.
	settleRest = time.Second
)

// settler remembers which timed-out merges have settled.
type settler struct {
	wanted chan struct{}             // has a value while a pass is requested
	began  atomic.Pointer[time.Time] // of the last complete pass; nil before the first
}

func newSettler() *settler { return &settler{wanted: make(chan struct{}, 1)} }

// settledUntil returns the ingestion time before which all timeouts have settled, or 0. It counts back from now, so
// that a correction of the clock cannot leave it in the future.
func (m *settler) settledUntil(now time.Time) int64 {
	began := m.began.Load()
	if began == nil {
		return 0
	}
	return now.Add(-time.Since(*began)).UnixMilli()
}

// request asks for a pass, and does not wait for it.
func (m *settler) request() {
	select {
	case m.wanted <- struct{}{}:
	default:
	}
}

// run makes the requested passes until ctx ends. A pass ends at its first failed round; waiting triggers ask again.
func (m *settler) run(ctx context.Context, round func(context.Context) bool) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wanted:
		}
		began, done := time.Now(), 0
		for done < settleRounds && round(ctx) {
			done++
		}
		if done == settleRounds {
			m.began.Store(&began)
		}
		if retry.Sleep(ctx, settleRest) != nil {
			return
		}
	}
}
