package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/report/sizes"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// publishAll publishes n events and waits until they are stored.
func publishAll(t *testing.T, n *Node, count int, event func(i int) usher.Event) {
	t.Helper()
	client, err := usher.FromConn(connect(t, n))
	for i := 0; i < count && err == nil; i++ {
		err = client.PublishAsync(t.Context(), event(i))
	}
	if err == nil {
		err = client.Flush(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitEntries waits until a node reports that many entries and members of buyers.
func awaitEntries(t *testing.T, n *Node, want uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	nc, poll := connect(t, n), time.NewTicker(50*time.Millisecond)
	defer poll.Stop()
	for ; ; <-poll.C {
		h, err := Ask[sizes.History](ctx, nc, subject.AdminPrefix+"size-history", sizeHistoryRequest{Audience: "buyers"}, testutil.Timeout)
		if err != nil || h.Total.Entered > want {
			t.Fatalf("got %+v, %v; want %d entries", h, err, want)
		}
		if h.Total.Entered == want && h.Points[len(h.Points)-1].Size == want {
			return
		}
	}
}

func TestSizeHistorySurvivesMovesAndRestarts(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	first := startForTest(t, func(c *Config) { c.Server.Data, c.Audiences = data, definitions(t, buyersText) })
	order := func(n *Node, from int) {
		publishAll(t, n, 100, func(i int) usher.Event {
			return usher.Event{Event: "Order Completed", UserID: fmt.Sprintf("u_%d", from+i)}
		})
	}
	order(first, 0)
	second := startForTest(t, func(c *Config) { c.NATS = &bus.Config{URL: first.URL()} })
	order(first, 100)
	awaitEntries(t, second, 200)
	order(first, 200)
	for _, n := range []*Node{second, first} {
		if err := n.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	again := startForTest(t, func(c *Config) { c.Server.Data = data })
	awaitEntries(t, again, 300)
	if counts, err := again.RecordedCounts(t.Context()); err != nil || counts.Audiences["buyers"] != (actors.AudienceCounts{Members: 300, Entered: 300}) {
		t.Errorf("got %+v, %v", counts, err)
	}
	_, err := Ask[sizes.History](t.Context(), connect(t, again), subject.AdminPrefix+"size-history", sizeHistoryRequest{Audience: "missing"}, testutil.Timeout)
	if ErrorCode(err) != "audience_not_found" {
		t.Errorf("an unknown audience: %v", err)
	}
}

// Entries between an audience's creation and the next sample count in full.
func TestTrendOfNewAudience(t *testing.T) {
	t.Parallel()
	p, start := newTrend(), time.UnixMilli(1_000_000)
	p.add(start, &AllCounts{Audiences: map[membership.AudienceKey]actors.AudienceCounts{}}, 0)
	for i, entered := range []uint64{204, 2500} {
		now := start.Add(time.Duration(i+1) * time.Second)
		counts := &AllCounts{Audiences: map[membership.AudienceKey]actors.AudienceCounts{"new": {Entered: entered}}}
		moved, _ := p.Recent(now, counts)
		if got, _ := moved("new"); got != entered {
			t.Errorf("%d recent entries, want %d", got, entered)
		}
		p.add(now, counts, 0)
	}
	if got := p.Sizes("new").Audiences["new"].Entered; got[1]+got[2] != 2500 {
		t.Errorf("entries %v, want 2,500 in all", got)
	}
}
