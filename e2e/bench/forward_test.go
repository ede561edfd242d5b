package bench_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/forward"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// forwardRound is the number of events that each side sends in one iteration, and forwardUsers that of their users.
const forwardRound, forwardUsers = 20_000, 5000

// BenchmarkForward compares a forwarder, which maps a backlog of a shop's own JSON, with the SDK's PublishAsync of
// the same events. They take turns on one node, and a turn ends when its events are evaluated.
func BenchmarkForward(b *testing.B) {
	n := testnode.Start(b, node.Config{Installation: bus.Installation{Partitions: 16}})
	n.Apply(`{audience: buyers, when: {event: Paid, where: {total: {gte: 50}}, within: 1h}}`)
	client, err := usher.Connect(n.URL())
	testutil.Must(b, err)
	defer client.Close()
	from, err := nats.Connect(n.URL())
	testutil.Must(b, err)
	defer from.Close()
	js, err := jetstream.New(from)
	testutil.Must(b, err)
	_, err = js.CreateStream(b.Context(), jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.*"}})
	testutil.Must(b, err)
	timed := func(send func()) float64 {
		began := time.Now()
		send()
		pollClosely(b, func() error { return aged.Evaluated(b.Context(), from) })
		return time.Since(began).Seconds()
	}
	timed(func() { publishOrders(b, client) }) // creates the users
	var direct, forwarded float64
	for b.Loop() {
		direct += timed(func() { publishOrders(b, client) })
		config := forward.Config{Stream: "SHOP", Columns: source.EventColumns{UserID: "token.2", Name: "Paid"}}
		f, err := forward.New(b.Context(), from, client.Conn(), config)
		testutil.Must(b, err)
		for i := range forwardRound {
			body := fmt.Appendf(nil, `{"order":%d,"total":%d,"currency":"EUR"}`, i, i%100)
			_, err := js.PublishAsync(fmt.Sprint("shop.u", i%forwardUsers), body, jetstream.WithStallWait(testutil.Timeout))
			testutil.Must(b, err)
		}
		<-js.PublishAsyncComplete()
		forwarded += timed(func() { forwardOrders(b, f) })
	}
	events := float64(b.N * forwardRound)
	b.ReportMetric(events/direct, "sdk-events/s")
	b.ReportMetric(events/forwarded, "forward-events/s")
	b.ReportMetric(direct/forwarded, "forward/sdk")
}

func publishOrders(b *testing.B, client *usher.Client) {
	for i := range forwardRound {
		event := usher.Event{Event: "Paid", UserID: fmt.Sprint("u", i%forwardUsers), Timestamp: time.Now()}
		event.Properties = map[string]any{"order": i, "total": i % 100, "currency": "EUR"}
		if err := client.PublishAsync(b.Context(), event); err != nil {
			b.Fatal(err)
		}
	}
	testutil.Must(b, client.Flush(b.Context()))
}

func forwardOrders(b *testing.B, f *forward.Forwarder) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	running.Go(func() {
		if err := f.Run(ctx); ctx.Err() == nil {
			b.Error(err)
		}
	})
	pollClosely(b, func() error {
		if got, skipped := f.Totals(); got != forwardRound {
			return fmt.Errorf("got %d forwarded and %d skipped, want %d forwarded", got, skipped, forwardRound)
		}
		return nil
	})
}

// pollClosely is [testutil.Eventually] without the backoff, which would add to a measured time.
func pollClosely(b *testing.B, check func() error) {
	deadline, tick := time.Now().Add(testutil.Timeout), time.Tick(5*time.Millisecond)
	for err := check(); err != nil; err = check() {
		if now := <-tick; now.After(deadline) {
			b.Fatal(err)
		}
	}
}
