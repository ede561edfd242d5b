package main

import (
	"context"
	"time"
)

// withProgress runs work that can be slow with very many definitions, and reports periodically that it is
// still running. It returns as soon as ctx ends, without waiting for work. So work must have no side effects,
// or ctx must be one that no signal ends.
func patiently[T any](ctx context.Context, con *console, doing string, work func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := work()
		done <- result{value, err}
	}()
	still := time.NewTicker(progressEvery)
	defer still.Stop()
	for {
		select {
		case r := <-done:
			return r.value, r.err
		case <-still.C:
			con.say("still %s", doing)
		case <-ctx.Done():
			var none T
			return none, context.Cause(ctx)
		}
	}
}
