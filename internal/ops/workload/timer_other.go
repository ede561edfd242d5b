//go:build !linux

package workload

import "time"

// timer uses Go's timers, which have sub-millisecond resolution on macOS and Windows.
type timer struct{}

func newTimer() (*timer, error) { return &timer{}, nil }

func (*timer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (*timer) close() {}
