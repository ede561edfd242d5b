package sim

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestLostTailIsBefore checks that log time advances between lost messages and new ones. They share
// sequences, so a user state tells them apart by time (rule 8).
func TestLostTailIsBefore(t *testing.T) {
	w := newWorld(Config{Seed: 1, Loss: LoseLogTail})
	for range 2 * lossMax {
		w.bus.Append(0, partition.TickMessage, 0, []byte("{}"))
	}
	log := w.bus.Log(0)
	w.loseLog(0, 3)
	w.bus.Append(0, partition.TickMessage, 0, []byte("{}"))
	next := w.bus.Log(0)[len(log)-3]
	if lost := log[len(log)-3]; next.Seq != lost.Seq || next.Time/millisecond <= log[len(log)-1].Time/millisecond {
		t.Errorf("after the loss message %d came at %d, which had been lost with those until %d", next.Seq, next.Time, log[len(log)-1].Time)
	}
}
