package node

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/recorded"
)

// TestPreviewBesideFrozen: an impact preview finishes although a frozen node receives some of its requests.
func TestPreviewBesideFrozen(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	nc := connect(t, n)
	for i := range 9 {
		if _, err := nc.Request(fmt.Sprintf("events.u%d", i), fmt.Appendf(nil, `{"userId": "u%d", "event": "Product Added"}`, i), waitMax); err != nil {
			t.Fatal(err)
		}
	}
	var silent atomic.Int32
	if _, err := connect(t, n).QueueSubscribe(subject.RequestPreview, subject.Queue, func(*nats.Msg) { silent.Add(1) }); err != nil {
		t.Fatal(err)
	}
	for silent.Load() == 0 {
		var all *recorded.Forecast
		err := Preview(t.Context(), nc, Draft{Definitions: carts}, func(f *recorded.Forecast) { all = f })
		if err != nil || all.Done != all.Of || all.Moves("carts") != (recorded.Moves{Enter: 9}) {
			t.Fatalf("got %+v, %v; want that 9 enter", all, err)
		}
	}
	if err := Preview(t.Context(), nc, Draft{Definitions: "audience: carts\nwhen: {evnt: x}"}, func(*recorded.Forecast) {}); err == nil {
		t.Error("definitions that are wrong can be counted")
	}
}

// TestJobOwner: all nodes choose the same owner, another when that one is gone, and never one that is
// leaving.
func TestCounter(t *testing.T) {
	t.Parallel()
	peers := []cluster.Peer{{ID: "a"}, {ID: "b"}, {ID: "c", Leaving: true}}
	found := make(map[string]int)
	for i := range 100 {
		name := fmt.Sprint(i)
		by := counter(peers, name)
		found[by.ID]++
		if again := counter([]cluster.Peer{peers[2], peers[1], peers[0]}, name); again.ID != by.ID {
			t.Errorf("%s: %s and %s", name, by.ID, again.ID)
		}
	}
	if found["a"] < 20 || found["b"] < 20 || len(found) != 2 {
		t.Errorf("got %v, want a and b about as often", found)
	}
	if by := counter(nil, "x"); by.ID != "" {
		t.Errorf("got %v of nobody", by)
	}
}
