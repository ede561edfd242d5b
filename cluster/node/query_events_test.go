package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestRecorded: a user's events and their effects are found, page by page, among other users' events, and
// each incoming event is reported once.
func TestRecorded(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	nc := connect(t, n)
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := client.Watch(t.Context(), "buyers", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	const rounds = 700 // more than are read at once
	var want []string  // of ann, the latest first
	for i := range rounds {
		// One at a time, so that the messages are interleaved as evenly as in production.
		if err := client.Publish(t.Context(), usher.Event{Event: "Noise", UserID: fmt.Sprintf("u_%d", i%9)}); err != nil {
			t.Fatal(err)
		}
		for p := range n.Installation().Partitions { // the logs also hold messages other than events
			if err := nc.Publish(subject.Log(p, subject.KindTick), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		if i%70 == 0 {
			want = slices.Insert(want, 0, fmt.Sprintf("Viewed %d", i))
			if err := client.Publish(t.Context(), usher.Event{Event: want[0], UserID: "ann"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	// "ann" as MessagePack: {userId: ann, event: Order Completed}
	packed := []byte("\x82\xa6userId\xa3ann\xa5event\xafOrder Completed")
	m := &nats.Msg{Subject: "events.ann", Data: packed, Header: nats.Header{"Content-Type": {"application/msgpack"}}}
	if _, err := nc.RequestMsgWithContext(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	want = slices.Insert(want, 0, "Order Completed")
	if _, err := watcher.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantTimeline(t, nc, "ann", want)

	wantCatalog(t, nc, rounds)
	latest, err := Events(t.Context(), nc, journal.Wanted{Limit: 5, Event: "Viewed *"})
	if err != nil || len(latest.Events) != 5 || latest.Events[4].Name != want[1] {
		t.Fatalf("got %+v, %v; want 5 that end with %s", latest, err, want[1])
	}
	if said, err := Events(t.Context(), nc, journal.Wanted{Text: "viewed 70"}); err != nil || len(said.Events) != 1 || said.Events[0].Name != "Viewed 70" {
		t.Errorf("got %+v, %v; want the one that says it", said, err)
	}
	if hers, err := Events(t.Context(), nc, journal.Wanted{Text: "ANN", Limit: 1}); err != nil || len(hers.Events) != 1 || hers.Events[0].Key != "ann" {
		t.Errorf("got %+v, %v; want one of hers", hers, err)
	}
	if err := client.Publish(t.Context(), usher.Event{Event: "New", UserID: "ann"}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		more, err := Events(t.Context(), nc, journal.Wanted{After: latest.Next, Key: "ann"})
		if err != nil || len(more.Events) != 1 || more.Events[0].Name != "New" || more.Passed != 0 {
			t.Fatalf("got %+v, %v; want what is new", more, err)
		}
		if more, err = Events(t.Context(), nc, journal.Wanted{After: more.Next}); err != nil || len(more.Events) != 0 {
			t.Fatalf("got %+v, %v; want nothing", more, err)
		}
	}
}

// wantCatalog checks the summary of incoming events, which reads only a part of them.
func wantCatalog(t *testing.T, nc *nats.Conn, noise int) {
	t.Helper()
	if _, err := nc.Request("events.bob", []byte(`{"userId": "bob", "event": "Late", "timestamp": "yesterday"}`), testutil.Timeout); err != nil {
		t.Fatal(err)
	}
	var c *journal.Catalog
	testutil.Eventually(t, func() (err error) {
		if c, err = Catalog(t.Context(), nc, time.Hour); err == nil && len(c.Rejected) == 0 {
			return errors.New("got no rejection, want one") // it follows shortly after the event was stored
		}
		return err
	})
	first := c.Events[0]
	if first.Name != "Noise" || int(first.Count) < noise/2 || int(first.Count) > noise*2 || c.Rejected[0].Reason != membership.ReasonBadTimestamp || !strings.Contains(c.Rejected[0].Body, "yesterday") {
		t.Errorf("got %+v, want about %d of Noise, and one that cannot be used", c, noise)
	}
}

// TestRepeatedTransferIsListedOnce stores an entity's copies again, as their sender does after a lost acknowledgement.
func TestRepeatedTransferIsListedOnce(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) {
		c.Installation.Partitions = 1
		c.Audiences = definitions(t, "{entity: order, id: order_id, events: [Paid]}\n---\n{audience: paid, scope: order, when: {event: Paid, within: 1d}}")
	})
	nc := connect(t, n)
	const payments = 2
	for range payments {
		_, err := nc.Request("events.ann", []byte(`{"userId": "ann", "event": "Paid", "properties": {"order_id": "1"}}`), testutil.Timeout)
		testutil.Must(t, err)
	}
	var copies [][]byte
	testutil.Eventually(t, func() error {
		copies = nil
		err := n.Conn().Transfers(t.Context(), 0, func(_ uint64, sent *partition.Transfer) { copies = append(copies, partition.EncodeTransfer(sent)) })
		if err == nil && len(copies) < payments {
			return fmt.Errorf("got %d transfers, want %d", len(copies), payments)
		}
		return err
	})
	for _, body := range copies {
		_, err := nc.Request(subject.Log(0, subject.KindTransfers), body, testutil.Timeout)
		testutil.Must(t, err)
	}

	latest, err := Events(t.Context(), nc, journal.Wanted{Key: "order:1"})
	testutil.Must(t, err)
	if len(latest.Events) != payments {
		t.Errorf("events: got %d, want %d", len(latest.Events), payments)
	}
	for _, before := range []uint64{0, latest.Next[0] + 1} { // from the key's trail, and by a search
		timeline, err := Timeline(t.Context(), nc, "order:1", before, 0)
		testutil.Must(t, err)
		if len(timeline.Events) != payments {
			t.Errorf("timeline before %d: got %d events, want %d", before, len(timeline.Events), payments)
		}
	}
}

// TestNobody queries an unknown user, also in a log that has never had a message.
func TestNobody(t *testing.T) {
	t.Parallel()
	nc := connect(t, startForTest(t, func(*Config) {}))
	if line, err := Timeline(t.Context(), nc, "nobody", 0, 3); err != nil || len(line.Events) > 0 || line.Next > 0 {
		t.Errorf("got %+v, %v", line, err)
	}
}

// wantTimeline reads all pages, three events at a time.
func wantTimeline(t *testing.T, nc *nats.Conn, key membership.UserKey, want []string) {
	t.Helper()
	var got []string
	for before, part := uint64(0), 0; ; part++ {
		line, err := Timeline(t.Context(), nc, key, before, 3)
		if err != nil {
			t.Fatal(err)
		}
		if changes := len(line.Changes); changes != map[bool]int{true: 1}[part == 0] {
			t.Errorf("part %d has %d changes", part, changes)
		}
		for _, ev := range line.Events {
			got = append(got, ev.Name)
		}
		if before = line.Next; before == 0 {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// publishOnce stores each event once. The SDK would resend one whose acknowledgement is late, and the catalog counts
// every stored copy.
func publishOnce(t *testing.T, nc *nats.Conn, count int, event func(i int) (user, fields string)) {
	t.Helper()
	testutil.Must(t, parallel.Each(count, 64, func(i int) error {
		user, fields := event(i)
		_, err := nc.Request("events."+user, fmt.Appendf(nil, `{"userId": %q, %s}`, user, fields), testutil.Timeout)
		return err
	}))
}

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
	publishOnce(t, nc, 15_000, func(i int) (user, fields string) {
		user = fmt.Sprintf("u_%d", i%7)
		switch i % 750 {
		case 0:
			return user, `"event": "Refund", "properties": {"reason": "late"}`
		case 1:
			return user, `"type": "page", "properties": {"url": "https://shop.example/pricing?from=mail"}`
		}
		return user, `"event": "Noise"`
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
	publishOnce(t, nc, 2201, func(i int) (user, fields string) {
		if i == 0 {
			return "u_0", `"event": "Once"`
		}
		return "u_0", fmt.Sprintf(`"type": "page", "properties": {"path": "/p/%d", "text": %q}`, i%1100, strings.Repeat("x", 600))
	})
	c, names = catalog()
	if c.Estimated || len(names) != 1000 || c.Omitted != 104 || names["track Once"].Count != 1 || names["track Refund"].Count != 20 {
		t.Errorf("%d names, %d omitted, estimated %v, Once %+v", len(names), c.Omitted, c.Estimated, names["track Once"])
	}
}
