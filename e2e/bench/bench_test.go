package bench_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const users = 20_000

// throughput publishes b.N events at full speed and waits until all are evaluated.
func throughput(b *testing.B, defs []*audience.Definition) {
	n := start(b, defs, 0, 0)
	seen := n.transitions(b)
	events := workload.NewLoad(1, users).Draw(b.N)
	b.ReportAllocs()
	b.ResetTimer()
	used := processorTime(b)
	publishAll(b, n.client, events)
	b.ReportMetric(b.Elapsed().Seconds(), "s-publishing")
	n.await(b, func() bool { return n.done(b.N) })
	b.StopTimer()
	used = processorTime(b) - used
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
	b.ReportMetric(float64(used.Nanoseconds())/1000/float64(b.N), "cpu-us/event")
	total := n.Status().Total
	b.ReportMetric(float64(total.Transitions)/float64(b.N), "transitions/event")
	b.ReportMetric(float64(seen.audiences()), "audiences-changed")
	if total.Rejected > 0 {
		b.Errorf("%d events were rejected", total.Rejected)
	}
}

// processorTime returns this process's CPU time.
func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	testutil.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// publishAll publishes events at full speed and waits for their acknowledgements.
func publishAll(b *testing.B, nc *nats.Conn, events []workload.Event) {
	b.Helper()
	p, err := workload.Plain(nc)
	testutil.Must(b, err)
	testutil.Must(b, workload.Publish(b.Context(), p, events))
}

// done reports whether count events have been read and all their transitions are acknowledged.
func (n *site) done(count int) bool {
	t := n.Status().Total
	return t.Messages >= uint64(count) && t.Held == 0 && t.Unacknowledged == 0
}

// received collects the transitions of a core subscriber on audiences.>.
type received struct {
	mu     sync.Mutex
	counts map[string]int
	each   func(membership.Published, time.Time)
}

func (n *site) transitions(b *testing.B) *received {
	b.Helper()
	r := &received{counts: make(map[string]int)}
	_, err := n.client.Subscribe(subject.AudiencesAll, func(m *nats.Msg) {
		now := time.Now()
		audience, _, ok := subject.ParseTransition(m.Subject)
		r.mu.Lock()
		defer r.mu.Unlock()
		if ok {
			r.counts[audience]++
		}
		if r.each == nil {
			return
		}
		var t membership.Published
		if err := json.Unmarshal(m.Data, &t); err != nil {
			b.Errorf("transition: %v", err)
		}
		r.each(t, now)
	})
	testutil.Must(b, err)
	testutil.Must(b, n.client.Flush())
	return r
}

func (r *received) audiences() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.counts)
}

// report reports the p50 and p99 of durations, in milliseconds.
func report(b *testing.B, took []time.Duration, what string) {
	b.Helper()
	if len(took) == 0 {
		return
	}
	slices.Sort(took)
	for _, percent := range []int{50, 99} {
		b.ReportMetric(workload.Percentile(took, percent).Seconds()*1000, fmt.Sprintf("p%d-%s-ms", percent, what))
	}
}

// BenchmarkWindowExit has b.N users enter for two seconds on an otherwise idle node, and measures the delay
// from each exact deadline until a core subscriber receives the exit.
func BenchmarkWindowExit(b *testing.B) {
	defs, err := rules.Parse("window.yaml", []byte("audience: lately\nwhen: {event: Product Viewed, within: 2s}\n"))
	testutil.Must(b, err)
	n := start(b, defs, 0, 0)
	seen := n.transitions(b)
	var late []time.Duration
	exits := make(chan struct{}, b.N)
	seen.each = func(t membership.Published, at time.Time) {
		if t.Kind == membership.Exited {
			late = append(late, at.Sub(time.UnixMilli(t.Position.At)))
			exits <- struct{}{}
		}
	}
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	b.ResetTimer()
	for i := range b.N {
		<-pace.C
		testutil.Must(b, n.client.Publish(subject.Events(subject.Token(fmt.Sprintf("u%d", i))), fmt.Appendf(nil,
			`{"type":"track","event":"Product Viewed","userId":"u%d","messageId":"m%d"}`, i, i)))
	}
	testutil.Must(b, n.client.Flush())
	for range b.N {
		<-exits
	}
	b.StopTimer()
	seen.mu.Lock()
	defer seen.mu.Unlock()
	report(b, late, "late")
}
