package delivery

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

var workBacklog = flag.Int("work-backlog", 50_000, "transitions in each round of BenchmarkWorkersAgainstPull")

const benchmarkWorkers = 16

// groupBench is a node with one worker group.
type groupBench struct {
	*site
	fills int
}

func startGroupBench(b *testing.B) *groupBench {
	g := &groupBench{site: startNode(b, b.TempDir())}
	g.applyFirst(cart + "---\n{destination: bench, audience: cart, to: workers}")
	g.await("bench", is(destination.StateRunning))
	g.drain(1, 1, 0) // the first transition pins the node
	return g
}

// timeCalls runs workers until they have called handled n times, and returns how long that took.
func (g *groupBench) timeCalls(n int, run func(ctx context.Context, handled func()) error) time.Duration {
	ctx, cancel := context.WithTimeout(g.Context(), testutil.Timeout)
	defer cancel()
	var calls atomic.Int64
	var took time.Duration
	began := time.Now()
	testutil.Must(g, run(ctx, func() {
		if calls.Add(1) == int64(n) {
			took = time.Since(began)
			cancel()
		}
	}))
	if got := calls.Load(); got != int64(n) {
		g.Fatalf("got %d transitions, want %d", got, n)
	}
	return took
}

// drain stores a backlog, and returns how long the group's workers take for it.
func (g *groupBench) drain(n, workers int, handling time.Duration) time.Duration {
	g.fills++
	fill(g.site, fmt.Sprint("r", g.fills, "u"), n, 0)
	defer g.await("bench", func(s *destination.Status) bool { return s.Pending == 0 })
	return g.timeCalls(n, func(ctx context.Context, handled func()) error {
		return g.client.Work(ctx, "bench", func(ctx context.Context, _ usher.Transition) error {
			defer handled()
			return retry.Sleep(ctx, handling)
		}, usher.WithWorkers(workers))
	})
}

// BenchmarkWorkersScale compares sixteen workers with one, on a handler of 50 ms.
func BenchmarkWorkersScale(b *testing.B) {
	const each, handling = 60, 50 * time.Millisecond
	g := startGroupBench(b)
	var one, many time.Duration
	for b.Loop() {
		one += g.drain(each, 1, handling)
		many += g.drain(each*benchmarkWorkers, benchmarkWorkers, handling)
	}
	b.ReportMetric(float64(b.N*each)/one.Seconds(), "one/s")
	b.ReportMetric(float64(b.N*each*benchmarkWorkers)/many.Seconds(), "sixteen/s")
	b.ReportMetric(benchmarkWorkers*one.Seconds()/many.Seconds(), "ratio")
}

// BenchmarkWorkersAgainstPull compares a group with a plain pull consumer, on the same backlog. Both have sixteen
// workers, which fetch one transition at a time, decode it, and acknowledge it without a confirmation.
func BenchmarkWorkersAgainstPull(b *testing.B) {
	g := startGroupBench(b)
	js, err := jetstream.New(g.client.Conn())
	testutil.Must(g, err)
	consumer, err := js.CreateConsumer(b.Context(), subject.StreamTransitions, jetstream.ConsumerConfig{
		Durable: "plain", FilterSubject: subject.Transitions("cart"), AckPolicy: jetstream.AckExplicitPolicy,
		DeliverPolicy: jetstream.DeliverNewPolicy,
	})
	testutil.Must(g, err)
	var grouped, plain time.Duration
	for b.Loop() {
		grouped += g.drain(*workBacklog, benchmarkWorkers, 0)
		plain += g.timeCalls(*workBacklog, func(ctx context.Context, handled func()) error {
			var running sync.WaitGroup
			failures := make([]error, benchmarkWorkers)
			for i := range failures {
				running.Go(func() { failures[i] = pullSingly(ctx, consumer, handled) })
			}
			running.Wait()
			return errors.Join(failures...)
		})
	}
	b.ReportMetric(float64(b.N**workBacklog)/grouped.Seconds(), "group/s")
	b.ReportMetric(float64(b.N**workBacklog)/plain.Seconds(), "pull/s")
	b.ReportMetric(plain.Seconds()/grouped.Seconds(), "ratio")
}

func pullSingly(ctx context.Context, consumer jetstream.Consumer, handled func()) error {
	for ctx.Err() == nil {
		m, err := consumer.Next(jetstream.FetchMaxWait(time.Second))
		if errors.Is(err, nats.ErrTimeout) {
			continue
		}
		if err != nil {
			return err
		}
		if err := errors.Join(new(usher.Transition).UnmarshalJSON(m.Data()), m.Ack()); err != nil {
			return err
		}
		handled()
	}
	return nil
}
