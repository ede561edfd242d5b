package worker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The bubble also fails the test if a goroutine outlives it.
func TestTasksDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool()
		for tasks := range int32(4) {
			var started atomic.Int32
			release := make(chan struct{})
			for range tasks {
				pool.Go(func() {
					started.Add(1)
					<-release
				})
			}
			synctest.Wait()
			if got := started.Load(); got != tasks {
				t.Errorf("running tasks: got %d, want %d", got, tasks)
			}
			close(release)
			synctest.Wait()
		}
		<-time.After(2 * linger)
	})
}
