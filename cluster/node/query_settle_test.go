package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyACompletePassSettlesMerges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, results := newSettler(), make(chan bool)
		go m.run(t.Context(), func(context.Context) bool { return <-results })

		m.request()
		for range settleRounds - 1 {
			results <- true
		}
		results <- false
		synctest.Wait()
		if got := m.settledUntil(time.Now()); got != 0 {
			t.Errorf("settled until, after a failed last round: got %d, want 0", got)
		}

		m.request()
		results <- true
		began := time.Now()
		for range settleRounds - 1 {
			<-time.After(time.Minute) // of the bubble's clock
			results <- true
		}
		synctest.Wait()
		if got, want := m.settledUntil(time.Now()), began.UnixMilli(); got != want {
			t.Errorf("settled until: got %d, want the start of the pass, %d", got, want)
		}
		if got, want := m.settledUntil(time.Now().Add(-time.Hour)), began.Add(-time.Hour).UnixMilli(); got != want {
			t.Errorf("settled until, after the clock was set back: got %d, want %d", got, want)
		}
	})
}
