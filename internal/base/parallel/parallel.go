// Package parallel runs independent requests concurrently.
package parallel

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Each calls do with 0 to n-1, at most limit at a time, and waits for all calls. It joins their errors. Requests
// often fail alike, so it omits an error that repeats the previous one, and every timeout after the first.
func Each(n, limit int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(limit)
	errs := make([]error, n)
	for i := range n {
		group.Go(func() error {
			errs[i] = do(i)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	timedOut := false
	errs = slices.DeleteFunc(errs, func(err error) bool {
		isTimeout := errors.Is(err, context.DeadlineExceeded)
		repeated := isTimeout && timedOut
		timedOut = timedOut || isTimeout
		return repeated
	})
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })...)
}

// Map is [Each] for calls with a result. It returns all results in order, also after an error.
func Map[T any](n, limit int, do func(i int) (T, error)) ([]T, error) {
	results := make([]T, n)
	return results, Each(n, limit, func(i int) (err error) {
		results[i], err = do(i)
		return err
	})
}
