// Package worker runs short tasks on reused goroutines. A new goroutine would grow its stack again for each task.
package worker

import "time"

// linger is how long an idle goroutine waits for another task.
const linger = 20 * time.Millisecond

// Pool has as many goroutines as there are tasks. It needs no closing.
type Pool struct{ idle chan func() }

// NewPool returns a pool without goroutines.
func NewPool() Pool { return Pool{make(chan func())} }

// Go runs a task concurrently, like a go statement.
func (p Pool) Go(task func()) {
	select {
	case p.idle <- task:
	default:
		go p.work(task)
	}
}

func (p Pool) work(task func()) {
	timeout := time.NewTimer(linger)
	for {
		task()
		timeout.Reset(linger)
		select {
		case task = <-p.idle:
		case <-timeout.C:
			return
		}
	}
}
