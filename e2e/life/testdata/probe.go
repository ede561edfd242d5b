// Package probe is added to a measured build. It lets the benchmark drive the node's periodic jobs.
package probe

import (
	"context"
	"math"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// The gates of the two background loops.
var (
	Purges   = make(Gate, 1)
	Rewrites = make(Gate, 1)
)

// Gate replaces the timer of a loop. While the loop waits, the gate holds the channel that releases it.
type Gate chan chan struct{}

// Next returns a channel that is closed when the loop's next pass is due.
func (g Gate) Next() <-chan struct{} {
	release := make(chan struct{})
	g <- release
	return release
}

// Sleep waits for the next pass, however long the loop meant to pause.
func (g Gate) Sleep(ctx context.Context, _ time.Duration) error {
	select {
	case <-g.Next():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Pass lets the loop run once, and returns when it waits again.
func (g Gate) Pass() {
	close(<-g)
	g <- <-g
}

var (
	mu        sync.Mutex
	checks    = map[int]check{} // by partition
	deadlines [16]atomic.Int64  // of the default number of partitions
)

// check is a partition's next check of its clock and checkpoint.
type check struct {
	timer *time.Timer
	done  chan struct{}
}

// Scheduled notes that a partition has finished a check, and set the timer for the next.
func Scheduled(partition int, timer *time.Timer) {
	mu.Lock()
	defer mu.Unlock()
	if last, ok := checks[partition]; ok {
		close(last.done)
	}
	checks[partition] = check{timer, make(chan struct{})}
}

// Wake makes each partition check its clock and checkpoint now, and returns when all have.
func Wake() {
	var pending []chan struct{}
	mu.Lock()
	for _, c := range checks {
		c.timer.Reset(0)
		pending = append(pending, c.done)
	}
	mu.Unlock()
	for _, done := range pending {
		<-done
	}
}

// SetDeadline notes a partition's earliest deadline. It is called after each input, so it must be cheap.
func SetDeadline(partition int, at int64) { deadlines[partition].Store(at) }

// Deadlines returns the earliest deadline of each partition, in Unix milliseconds.
func Deadlines() []int64 {
	all := make([]int64, len(deadlines))
	for p := range all {
		all[p] = deadlines[p].Load()
	}
	return all
}

// CPU returns the user and system time of the process.
func CPU() (time.Duration, error) {
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), err
}

// NodeHeap returns the live bytes that the node has allocated, without its NATS server.
func NodeHeap() float64 {
	return heap(func(stack []uintptr) bool { return !calls(stack, "nats-server") })
}

// ServerHeap returns those of the server. It leaves out the caches of its files, which come and go with timers.
func ServerHeap() float64 {
	return heap(func(stack []uintptr) bool { return calls(stack, "nats-server") && !calls(stack, "msgBlock") })
}

// heap estimates from the heap profile the live bytes that the selected stacks have allocated.
func heap(selected func(stack []uintptr) bool) (bytes float64) {
	for range 3 { // two empty the pools, and the profile lags by one
		runtime.GC()
	}
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, false)
	for !complete {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, complete = runtime.MemProfile(records, false)
	}
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && selected(r.Stack()) {
			size := float64(r.InUseBytes()) / float64(r.InUseObjects())
			sampled := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
			bytes += float64(r.InUseBytes()) / sampled
		}
	}
	return bytes
}

// calls reports whether a stack has a function whose name contains a text.
func calls(stack []uintptr, text string) bool {
	frames := runtime.CallersFrames(stack)
	for {
		frame, more := frames.Next()
		if strings.Contains(frame.Function, text) {
			return true
		}
		if !more {
			return false
		}
	}
}
