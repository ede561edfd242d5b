package bus

import (
	"testing"
	"time"
)

func TestComplaintsAreFew(t *testing.T) {
	t.Parallel()
	var c logThrottle
	now := time.Unix(1_795_428_000, 0)
	logged := 0
	for range 1000 {
		if c.allow("read a snapshot", now) {
			logged++
		}
	}
	if logged != 1 {
		t.Errorf("%d of 1,000 failures of one sort at one instant were logged, want 1", logged)
	}
	if !c.allow("read a log", now) {
		t.Error("a failure of another sort was not logged")
	}
	if !c.allow("read a snapshot", now.Add(logInterval)) {
		t.Errorf("a failure after %s was not logged", logInterval)
	}
}
