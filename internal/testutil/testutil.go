// Package testutil has the waits and checks that tests share. It imports only the standard library, so any
// test can use it. Its subpackages testserver and testnode start a NATS server and a node.
package testutil

import (
	"testing"
	"time"
)

// Timeout bounds every wait of a test. Only a failing test reaches it.
const Timeout = 2 * time.Minute

// pollIntervalMax bounds the pause between two checks, which doubles from a millisecond.
const pollIntervalMax = 100 * time.Millisecond

// Eventually calls check until it returns nil. After [Timeout] it fails the test with the last error, which
// should give got and want. Call it only from the test's goroutine.
func Eventually(tb testing.TB, check func() error) {
	tb.Helper()
	deadline := time.Now().Add(Timeout)
	for interval := time.Millisecond; ; interval = min(2*interval, pollIntervalMax) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatalf("after %v: %v", Timeout, err)
		}
		time.Sleep(interval)
	}
}

// Must ends the test if err is not nil.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
