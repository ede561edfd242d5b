package parallel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestMapReturnsEveryResultAndOmitsRepeatedErrors(t *testing.T) {
	t.Parallel()
	errs := []error{errors.New("slow"), nil, errors.New("slow"), io.EOF}
	got, err := Map(len(errs), 2, func(i int) (int, error) { return i * i, errs[i] })
	if want := []int{0, 1, 4, 9}; !slices.Equal(got, want) {
		t.Errorf("results: got %v, want %v", got, want)
	}
	if want := "slow\nEOF"; !errors.Is(err, io.EOF) || err.Error() != want {
		t.Errorf("error: got %q, want %q", err, want)
	}
}

func TestEachLimitsConcurrentCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int32
		release, ended := make(chan struct{}), make(chan error)
		go func() {
			ended <- Each(10, 3, func(int) error {
				started.Add(1)
				<-release
				return nil
			})
		}()
		synctest.Wait()
		if got := started.Load(); got != 3 {
			t.Errorf("concurrent calls: got %d, want 3", got)
		}
		close(release)
		if err := <-ended; err != nil || started.Load() != 10 {
			t.Errorf("got %d calls and %v, want 10 and no error", started.Load(), err)
		}
	})
}

func TestEachReportsOneTimeout(t *testing.T) {
	t.Parallel()
	err := Each(3, 2, func(i int) error { return fmt.Errorf("log %d: %w", i, context.DeadlineExceeded) })
	if got, want := err.Error(), "log 0: context deadline exceeded"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
