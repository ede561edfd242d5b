package actors

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// changes counts an observer's calls, by partition.
type changes struct {
	mu         sync.Mutex
	took, gave map[int]int
	least      time.Duration
}

func (c *changes) TookOver(p int, took time.Duration) { c.count(c.took, p, took) }
func (c *changes) HandedOver(p int, took, stood time.Duration) {
	c.count(c.gave, p, min(took-stood, stood))
}

func (c *changes) count(told map[int]int, p int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	told[p]++
	c.least = min(c.least, took)
}

// TestChangesAreObserved takes two partitions over and hands them over again.
func TestChangesAreObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &changes{took: map[int]int{}, gave: map[int]int{}}
		c := config(newTestBus(t, 2, toggle), 2)
		c.Observer = seen
		n := begin(t, c)
		for p := range 2 {
			if seen.took[p] != 1 || seen.gave[p] != 0 {
				t.Errorf("partition %d: told of %d takeovers and %d hand-overs, want 1 and none yet", p, seen.took[p], seen.gave[p])
			}
		}
		drain(t, n)
		for p := range 2 {
			if seen.took[p] != 1 || seen.gave[p] != 1 || seen.least < 0 {
				t.Errorf("partition %d: told of %d takeovers and %d hand-overs, the shortest %v, want one each", p, seen.took[p], seen.gave[p], seen.least)
			}
		}
	})
}
