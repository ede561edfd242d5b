package bench

import (
	"os"
	"testing"
	"time"
)

func TestUsageAgreesWithGetrusage(t *testing.T) {
	t.Parallel()
	before, _ := cpuTime()
	cpu, resident, err := usageOf(os.Getpid())
	after, _ := cpuTime()
	const tick = 50 * time.Millisecond // the two clocks may be updated at different moments
	if err != nil || cpu <= 0 || cpu < before-tick || cpu > after+tick || resident < 1<<20 || resident > 1<<32 {
		t.Errorf("got %v, %d bytes, %v; want between %v and %v, and some megabytes", cpu, resident, err, before, after)
	}
}
