package partition

import (
	"fmt"
	"testing"
	"time"
)

func TestTombstoneDropsEarlierEventsAndBlockedTraits(t *testing.T) {
	t.Parallel()
	const erasedSeq, openedSeq = 10, 20
	erased := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	earlier, later := erased.Add(-time.Second), erased.Add(time.Second)
	list := NewErasureList([][]byte{[]byte("secret")}, nil)
	list.add(Tombstone{Hash: list.hash("ann"), Seq: erasedSeq, Time: erased.UnixMilli()})
	list.add(Tombstone{Hash: list.hash("ann"), Seq: openedSeq, Time: erased.UnixMilli(), Open: true})
	fields := map[MessageKind]string{EventMessage: `"event": "Paid"`, TraitsMessage: `"traits": {"plan": "pro"}`}
	for _, c := range []struct {
		name  string
		user  string
		kind  MessageKind
		seq   uint64
		dated time.Time
		want  bool
	}{
		{"earlier event", "ann", EventMessage, erasedSeq + 1, earlier, true},
		{"event at the instant of the erasure", "ann", EventMessage, erasedSeq + 1, erased, true},
		{"later event", "ann", EventMessage, erasedSeq + 1, later, false},
		{"event logged before the erasure", "ann", EventMessage, erasedSeq - 1, earlier, false},
		{"event of another user", "ben", EventMessage, erasedSeq + 1, earlier, false},
		{"later traits during the block", "ann", TraitsMessage, erasedSeq + 1, later, true},
		{"later traits after the block", "ann", TraitsMessage, openedSeq, later, false},
		{"earlier traits after the block", "ann", TraitsMessage, openedSeq, earlier, true},
	} {
		timestamp := c.dated.Format(time.RFC3339)
		payload := fmt.Appendf(nil, `{"userId": %q, "timestamp": %q, %s}`, c.user, timestamp, fields[c.kind])
		if got := list.Drops(&Message{Seq: c.seq, Kind: c.kind, Payload: payload}); got != c.want {
			t.Errorf("%s is dropped: got %t, want %t", c.name, got, c.want)
		}
	}
}
