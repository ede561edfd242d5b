package bus_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
)

// TestRangeAsksForNoMore reads a part of a log, as an edit does, and checks that the server sends nothing
// beyond it.
func TestRangeAsksForNoMore(t *testing.T) {
	t.Parallel()
	const stored, wanted = 1000, 200
	s := newSite(t, 1)
	for range stored {
		if _, err := s.js.Publish(t.Context(), subject.Log(0, subject.KindEvents), []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	before := s.conn.NATS().Stats().InMsgs
	read := make(chan partition.RangeRead, 1)
	s.bus.ReadRange(0, partition.ReadRange{After: 1, Below: stored, Max: wanted}, func(in partition.RangeRead) { read <- in })
	if got := len((<-read).Messages); got != wanted {
		t.Fatalf("got %d messages, want %d", got, wanted)
	}
	if err := s.conn.NATS().Flush(); err != nil { // everything sent earlier has then arrived
		t.Fatal(err)
	}
	const others = wanted / 4 // responses to requests
	if got := s.conn.NATS().Stats().InMsgs - before; got > wanted+others {
		t.Errorf("%d messages were sent, want %d", got, wanted)
	}
}
