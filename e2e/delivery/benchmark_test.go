package delivery

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	backlog = flag.Int("backlog", 2000, "transitions that wait in BenchmarkBatches and BenchmarkBacklogMemory")
	carried = flag.Int("carried", 0, "bytes of data in each transition of BenchmarkBacklogMemory")
	outages = flag.Int("outages", 1, "destinations of BenchmarkBacklogMemory")
	idlers  = flag.Int("idle", 20, "destinations of BenchmarkIdle")
	samples = flag.Int("samples", 200, "transitions of BenchmarkLatency")
	guests  = flag.Int("guests", 200, "open entries beside which BenchmarkLatency/guests measures")
)

// fill stores entries directly, which is much faster than deciding them. Each carries
// some bytes of data.
func fill(s *site, prefix string, n, carried int) {
	s.Helper()
	js, err := jetstream.New(s.client.Conn(), jetstream.WithPublishAsyncMaxPending(2000))
	testutil.Must(s, err)
	now := time.Now().UTC()
	for i := range n {
		_, err := js.PublishAsync(fmt.Sprint("transitions.cart.", prefix, i), fmt.Appendf(nil,
			`{"type":"entered","id":"%032[2]x","live":true,"audience":"cart","version":1,"key":"%[1]s%[2]d",`+
				`"userId":"%[1]s%[2]d","sessionId":"%[3]d","n":1,"position":"%[3]d-%[2]d-0",`+
				`"at":%[4]q,"cause":"event","event":{"messageId":"message-%[2]d","name":"Product Added"},"expiresAt":null,`+
				`"because":[{"condition":"event Product Added","observed":1,"needs":">= 1","true":true}],"data":{"cart":"%[5]s"}}`,
			prefix, i, now.UnixMilli(), now.Format(time.RFC3339), strings.Repeat("x", carried)), jetstream.WithStallWait(testutil.Timeout))
		testutil.Must(s, err)
	}
	<-js.PublishAsyncComplete()
}

// BenchmarkBatches drains a backlog into a local Segment receiver.
func BenchmarkBatches(b *testing.B) {
	s := startNode(b, b.TempDir())
	s.applyCart()
	left, done := 0, make(chan struct{}, 1)
	r := receive(b, nil)
	e := s.webhook(s.client, preset.Config{To: "segment", URL: r.URL, Credentials: "${KEY}"})
	rounds := 0
	for ; b.Loop(); rounds++ {
		b.StopTimer()
		fill(s, fmt.Sprint("r", rounds, "u"), *backlog, 0)
		left = *backlog
		r.set(func(c *call) int {
			if left -= len(c.Batch); left == 0 {
				done <- struct{}{}
			}
			return http.StatusAccepted
		})
		b.StartTimer()
		stop := s.background(e.Run)
		<-done
		stop()
	}
	b.ReportMetric(float64(rounds**backlog)/b.Elapsed().Seconds(), "deliveries/s")
}

const (
	eventsPerSecond = 200
	twoAWeek        = "limit: {count: 2, within: 7d}"
	// limitedCampaign takes the receiver's URL and the limit.
	limitedCampaign = channelRules + `- {audience: merged, when: {event: Page Viewed, within: 1d, count: {gte: 4}}}
- {destination: push, audience: cart, channel: email, map: {at: {formula: at}}}`
)

// BenchmarkLatency measures from an event's ingestion to a trigger's request, at 200 events
// a second. That includes the decision, so it bounds the time from the transition.
func BenchmarkLatency(b *testing.B) {
	known := func(id string) usher.Event { return usher.Event{Event: "Product Added", UserID: id} }
	b.Run("known", func(b *testing.B) { triggerLatency(b, false, 0, known) })
	b.Run("anonymous", func(b *testing.B) {
		triggerLatency(b, false, 0, func(id string) usher.Event { return usher.Event{Event: "Product Added", AnonymousID: id} })
	})
	b.Run("limit", func(b *testing.B) { triggerLatency(b, true, 0, known) })
	b.Run("guests", func(b *testing.B) { triggerLatency(b, true, *guests, known) })
}

// tuneRuntime sets the garbage collector as "usher serve" does. Its cycles decide the p99.
func tuneRuntime(ctx context.Context) error {
	tuner := tuning.Start(slog.New(slog.DiscardHandler), os.Getenv)
	defer tuner.Restore()
	for tick := time.Tick(tuning.Interval); ctx.Err() == nil; <-tick {
		tuner.Tune()
	}
	return nil
}

// enterUnreachable gives the campaign "push" open entries of guests, which it then checks at its full rate.
func enterUnreachable(s *site, n int) {
	s.Helper()
	const stepMax = 10_000 // so that no single wait is long
	entered := 0
	for some := range slices.Chunk(names("visitor-", n), stepMax) {
		for _, id := range some {
			testutil.Must(s, s.client.PublishAsync(s.Context(), usher.Event{Event: "Product Added", AnonymousID: id}))
		}
		testutil.Must(s, s.client.Flush(s.Context()))
		entered += len(some)
		s.await("push", func(s *destination.Status) bool { return s.SkippedTotal() >= uint64(entered) && s.Pending == 0 })
	}
	if got := s.funnel("cart").Open; got != n {
		s.Fatalf("open entries: got %d, want %d", got, n)
	}
}

// signUp makes users reachable, each with four merged devices, and waits for all merges.
func signUp(s *site, users ...string) {
	s.Helper()
	for _, user := range users {
		// A complete address has a record, which the sender reads and reserves too.
		s.send(user, `{"type":"identify","userId":%q,"traits":{"email":"%[1]s@example.com","newsletter":true}}`, user)
		for _, device := range names(user+"-device", 4) {
			s.send(device, `{"event":"Page Viewed","anonymousId":%q}`, device)
			s.signIn(device, user)
		}
	}
	for _, user := range users {
		s.until("the devices are merged", func() bool {
			member, err := s.client.IsMember(s.Context(), "merged", usher.UserKey(user))
			return err == nil && member
		})
	}
}

func triggerLatency(b *testing.B, limit bool, unreachable int, event func(id string) usher.Event) {
	b.Helper()
	s := startNode(b, b.TempDir(), func(c *node.Config) { c.Installation.Partitions = 16 })
	defer s.background(tuneRuntime)()
	s.applyCart()
	r, latencies := receiveLatencies(b)
	if limit {
		s.applyActive(limitedCampaign, r.URL, twoAWeek)
		signUp(s, "warm-up")
	} else {
		s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", r.URL)
	}
	s.add("warm-up")
	<-latencies
	if unreachable > 0 {
		enterUnreachable(s, unreachable)
	}
	var all []time.Duration
	for b.Loop() {
		users := names(fmt.Sprint("r", len(all), "u"), *samples)
		if limit {
			signUp(s, users...)
		}
		all = append(all, sendPaced(s, users, event, latencies)...)
	}
	reportLatency(b, "", all)
}

// BenchmarkPairedLatency compares a campaign with a plain trigger. They take turns on one node, a second each, so that
// they have the same users, the same heap and the same host.
//
// Garbage collection explains only part of the difference: with GOGC=off, the median p99 of three runs was 9.6 ms for
// the campaign and 4.0 ms for the trigger.
func BenchmarkPairedLatency(b *testing.B) {
	s := startNode(b, b.TempDir(), func(c *node.Config) { c.Installation.Partitions = 16 })
	defer s.background(tuneRuntime)()
	s.applyCart()
	r, latencies := receiveLatencies(b)
	s.applyActive(limitedCampaign+`
- {audience: wishes, when: {event: Product Saved, since: Order Completed}}
- {destination: plain, audience: wishes, mode: trigger, url: '%s'}`, r.URL, twoAWeek, r.URL)
	send := func(name string, users ...string) []time.Duration {
		return sendPaced(s, users, func(id string) usher.Event { return usher.Event{Event: name, UserID: id} }, latencies)
	}
	signUp(s, "warm-up")
	send("Product Saved", "warm-up")
	send("Product Added", "warm-up")
	var plain, campaign []time.Duration
	for b.Loop() {
		users := names(fmt.Sprint("r", len(plain), "u"), *samples)
		signUp(s, users...)
		for some := range slices.Chunk(users, eventsPerSecond) {
			plain = append(plain, send("Product Saved", some...)...)
			campaign = append(campaign, send("Product Added", some...)...)
		}
	}
	b.ReportMetric(reportLatency(b, "campaign-", campaign)/reportLatency(b, "plain-", plain), "p99-ratio")
}

func receiveLatencies(b *testing.B) (*receiver, <-chan time.Duration) {
	b.Helper()
	latencies := make(chan time.Duration, *samples)
	return receive(b, func(c *call) int {
		latencies <- time.Since(c.At)
		return http.StatusAccepted
	}), latencies
}

// sendPaced publishes an event for each user, and returns the latencies of their requests.
func sendPaced(s *site, users []string, event func(id string) usher.Event, latencies <-chan time.Duration) (all []time.Duration) {
	s.Helper()
	tick := time.NewTicker(time.Second / eventsPerSecond)
	defer tick.Stop()
	for _, user := range users {
		<-tick.C
		testutil.Must(s, s.client.PublishAsync(s.Context(), event(user)))
	}
	for range users {
		all = append(all, <-latencies)
	}
	return all
}

func reportLatency(b *testing.B, prefix string, all []time.Duration) (p99 float64) {
	b.Helper()
	slices.Sort(all)
	p99 = all[len(all)*99/100].Seconds() * 1000
	b.ReportMetric(all[len(all)/2].Seconds()*1000, prefix+"p50-ms")
	b.ReportMetric(p99, prefix+"p99-ms")
	return p99
}

// BenchmarkBacklogMemory measures the heap that destinations add while their receiver
// is down. It includes the embedded server's share for the consumers.
func BenchmarkBacklogMemory(b *testing.B) {
	s := startNode(b, b.TempDir())
	s.applyCart()
	r := receive(b, always(http.StatusServiceUnavailable))
	all := names("crm", *outages)
	for _, name := range all {
		s.apply("{destination: %s, audience: cart, url: '%s'}", name, r.URL)
		s.await(name, is(destination.StateRunning))
		testutil.Must(s, s.service.Pause(b.Context(), name))
	}
	s.until("they have stopped pulling", func() bool {
		return allConsumers(s, func(c *jetstream.ConsumerInfo) bool { return c.NumWaiting == 0 })
	})
	fill(s, "u", *backlog, *carried)
	before := heap()
	for b.Loop() {
		for _, name := range all {
			testutil.Must(s, s.service.Resume(b.Context(), name))
			s.await(name, func(s *destination.Status) bool {
				return s.State == destination.StateOutage && s.Pending == uint64(*backlog)
			})
		}
		s.until("their windows are full", func() bool {
			return allConsumers(s, func(c *jetstream.ConsumerInfo) bool { return c.NumAckPending == min(*backlog, c.Config.MaxAckPending) })
		})
	}
	b.ReportMetric((heap()-before)/1e6, "MB")
}

func allConsumers(s *site, holds func(*jetstream.ConsumerInfo) bool) bool {
	consumers, err := s.node.Conn().Durables(s.Context(), "TRANSITIONS")
	return err == nil && !slices.ContainsFunc(consumers, func(c *jetstream.ConsumerInfo) bool { return !holds(c) })
}

// BenchmarkIdle measures the processor time of a node and its embedded server, with idle
// destinations. An iteration is one second.
func BenchmarkIdle(b *testing.B) {
	s := startNode(b, b.TempDir())
	s.applyCart()
	r := receive(b, always(http.StatusOK))
	var documents strings.Builder
	for _, name := range names("crm", *idlers) {
		fmt.Fprintf(&documents, "---\n{destination: %s, audience: cart, url: '%s'}\n", name, r.URL)
	}
	s.apply("%s", documents.String())
	s.add("ann")
	s.until("all have delivered", func() bool { return r.count() >= *idlers })
	s.until("all are idle", func() bool { return s.idle(*idlers) })
	used := func() time.Duration {
		var usage syscall.Rusage
		testutil.Must(s, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	before, second := used(), time.NewTicker(time.Second)
	defer second.Stop()
	for b.Loop() { // an operation is one idle second
		<-second.C
	}
	b.ReportMetric(100*(used()-before).Seconds()/b.Elapsed().Seconds(), "%core")
}

func heap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the second empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}
