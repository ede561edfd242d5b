package testutil

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// recorder keeps a fatal failure instead of failing the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestEventuallyStopsAtFirstSuccess(t *testing.T) {
	t.Parallel()
	calls := 0
	Eventually(t, func() error {
		calls++
		if calls < 3 {
			return fmt.Errorf("call %d", calls)
		}
		return nil
	})
	if calls != 3 {
		t.Errorf("calls: got %d, want 3", calls)
	}
}

func TestEventuallyReportsLastError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		began := time.Now()
		calls := 0
		var waiting sync.WaitGroup
		waiting.Go(func() {
			Eventually(r, func() error {
				calls++
				return fmt.Errorf("call %d", calls)
			})
		})
		waiting.Wait()
		if want := fmt.Sprintf("after %v: call %d", Timeout, calls); r.failure != want {
			t.Errorf("failure: got %q, want %q", r.failure, want)
		}
		if got := time.Since(began).Truncate(time.Second); got != Timeout {
			t.Errorf("waited %v, want %v", got, Timeout)
		}
	})
}
