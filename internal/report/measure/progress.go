package measure

import (
	"sync"
	"sync/atomic"
	"time"
)

// Progress is how far a report has come, in snapshots.
type Progress struct {
	Scanned uint64 `json:"scanned"`
	Total   uint64 `json:"total" doc:"An estimate, never below scanned."`
}

// progressEvery is the time between two calls of a progress function.
const progressEvery = 250 * time.Millisecond

// meter reports progress from its own goroutine, so that a slow reader does not stall the scan.
type meter struct {
	scanned atomic.Uint64
	done    chan struct{}
	running sync.WaitGroup
}

// startMeter reports at once, and then periodically until it is stopped. Progress may be nil.
func startMeter(total uint64, progress func(Progress)) *meter {
	m := &meter{done: make(chan struct{})}
	if progress == nil {
		return m
	}
	m.running.Go(func() {
		ticker := time.NewTicker(progressEvery)
		defer ticker.Stop()
		for {
			scanned := m.scanned.Load()
			progress(Progress{scanned, max(scanned, total)})
			select {
			case <-ticker.C:
			case <-m.done:
				return
			}
		}
	})
	return m
}

func (m *meter) stop() {
	close(m.done)
	m.running.Wait()
}
