//go:build life

package life

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// livePrefix begins the ids of live visitors.
	livePrefix = "live-"
	// liveInterval is the time between two live events.
	liveInterval = 5 * time.Millisecond
	// baselineEvents is the number of live events a day that meet no other work.
	baselineEvents = 200
)

// latencies holds the times from sending live events to receiving their transitions.
type latencies struct{ baseline, purges, rewrites []time.Duration }

// measureLatency runs the next day with live events during its purge and rewrite. It returns the members after
// the day's visits.
func (in *installation) measureLatency(t *traffic, l *latencies) memberships {
	in.beginDay()
	members := in.visit(t)
	l.baseline = append(l.baseline, in.sendLive(baselineEvents, func() {})...)
	l.purges = append(l.purges, in.sendLive(1, in.purge)...)
	if during := in.sendLive(1, in.rewrite); in.today().rewritten {
		l.rewrites = append(l.rewrites, during...)
	}
	in.checkpoint()
	return members
}

// sendLive has new visitors enter an audience until work has returned, and at least so many. It returns their latencies.
func (in *installation) sendLive(least int, work func()) []time.Duration {
	nc, err := nats.Connect(in.nc.ConnectedUrl())
	in.must(err)
	defer nc.Close()
	subscriber, err := workload.Subscribe(nc)
	in.must(err)

	sent := map[string]time.Time{} // by messageId
	working, finish := context.WithCancel(in.b.Context())
	var sender errgroup.Group
	defer sender.Wait() //nolint:errcheck // only for a failure of work; otherwise it is checked below
	defer finish()
	sender.Go(func() error {
		tick := time.NewTicker(liveInterval)
		defer tick.Stop()
		for ; len(sent) < least || working.Err() == nil; <-tick.C {
			id := livePrefix + rand.Text()
			payload := fmt.Appendf(nil, `{"type":"track","event":"Product Added","anonymousId":%q,"messageId":%[1]q}`, id)
			sent[id] = time.Now()
			if err := in.client.PublishRawAsync(in.b.Context(), usher.UserKey(id), payload); err != nil {
				return err
			}
		}
		return in.client.Flush(in.b.Context())
	})
	work()
	finish()
	in.must(sender.Wait())

	var took []time.Duration
	in.await(func() error {
		arrivals, err := subscriber.Arrivals()
		took = nil
		for _, a := range arrivals {
			if at, live := sent[a.EventID]; live {
				took = append(took, a.At.Sub(at))
			}
		}
		if err == nil && len(took) != len(sent) {
			return fmt.Errorf("transitions of live events: got %d, want %d", len(took), len(sent))
		}
		return err
	})
	return took
}
