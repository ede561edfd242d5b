package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/journal"
)

func TestCatalogCountsRareNames(t *testing.T) {
	t.Parallel()
	n := startForTest(t, nil)
	nc := connect(t, n)
	catalog := func() (*journal.Catalog, map[string]journal.Named) {
		t.Helper()
		c, err := Ask[journal.Catalog](t.Context(), nc, "usher.catalog", struct{}{}, 4*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		byName := map[string]journal.Named{}
		for _, named := range c.Events {
			byName[named.Type+" "+named.Name] = named
		}
		return c, byName
	}
	publishAll(t, n, 15_000, func(i int) usher.Event {
		ev := usher.Event{Event: "Noise", UserID: fmt.Sprintf("u_%d", i%7)}
		switch i % 750 {
		case 0:
			ev.Event, ev.Properties = "Refund", map[string]any{"reason": "late"}
		case 1:
			ev.Type, ev.Event, ev.Properties = usher.Page, "", map[string]any{"url": "https://shop.example/pricing?from=mail"}
		}
		return ev
	})
	c, names := catalog()
	refund, noise := names["track Refund"], names["track Noise"]
	if c.Estimated || c.Messages != 15_000 || len(names) != 3 || noise.Count != 14_960 || names["page /pricing"].Count != 20 {
		t.Errorf("%d events, estimated %v: %+v", c.Messages, c.Estimated, names)
	}
	if refund.Count != 20 || refund.Sampled != 20 || refund.People != 7 || len(refund.Properties) != 1 || noise.Sampled >= 14_960 {
		t.Errorf("got %+v, and %d sampled of Noise", refund, noise.Sampled)
	}

	// Paths beyond the limit displace no named event, and large bodies do not break the response.
	publishAll(t, n, 2201, func(i int) usher.Event {
		if i == 0 {
			return usher.Event{Event: "Once", UserID: "u_0"}
		}
		return usher.Event{Type: usher.Page, UserID: "u_0", Properties: map[string]any{"path": fmt.Sprintf("/p/%d", i%1100), "text": strings.Repeat("x", 600)}}
	})
	c, names = catalog()
	if c.Estimated || len(names) != 1000 || c.Omitted != 104 || names["track Once"].Count != 1 || names["track Refund"].Count != 20 {
		t.Errorf("%d names, %d omitted, estimated %v, Once %+v", len(names), c.Omitted, c.Estimated, names["track Once"])
	}
}
