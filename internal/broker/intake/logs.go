package intake

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	// eventRoom is the free space in which any event fits.
	eventRoom = 40 << 10
	// checksMax bounds the concurrent checks of logs.
	checksMax = 16
)

var errRefuses = errors.New("the log refuses events")

// refusing reports whether a log is full, or its leader does not respond.
func (w *Watcher) refusing(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var checks errgroup.Group
	checks.SetLimit(checksMax)
	for p := range w.cfg.Partitions {
		checks.Go(func() error {
			log, err := natslink.Resend(ctx, func(ctx context.Context) (jetstream.Stream, error) {
				return w.js.Stream(ctx, subject.LogStream(p))
			})
			if err == nil && !accepts(log.CachedInfo()) {
				return errRefuses
			}
			return err
		})
	}
	return checks.Wait() != nil
}

func accepts(log *jetstream.StreamInfo) bool {
	if c := log.Cluster; c != nil && c.RaftGroup != "" && c.Leader == "" {
		return false
	}
	limit := log.Config.MaxBytes
	return limit <= 0 || limit-int64(log.State.Bytes) >= min(eventRoom, limit/16)
}

// silences returns the parts of a period in which no log stored an event. It reads about one event for each second.
func (w *Watcher) silences(ctx context.Context, period Gap) (found []Gap) {
	next := make([]time.Time, w.cfg.Partitions)               // each log's first event after an earlier step
	from := later(period.Began, period.Ended.Add(-2*WaitMax)) // nothing earlier can prolong a wait
	for period.Ended.Sub(from) >= gapMin {
		first := period.Ended
		for p := 0; p < len(next) && first.Sub(from) >= gapMin; p++ {
			if next[p].Before(from) {
				next[p] = w.firstEvent(ctx, p, Gap{Began: from, Ended: period.Ended})
			}
			first = earlier(first, next[p])
		}
		if first.Sub(from) >= gapMin {
			found = append(found, Gap{Began: from, Ended: first})
		}
		from = later(from, first).Add(gapMin)
	}
	return found
}

// firstEvent returns when a log stored its first event of a period. Without proof of one, it returns the period's end.
func (w *Watcher) firstEvent(ctx context.Context, p int, period Gap) time.Time {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := leader.Get(ctx, w.nc, subject.LogStream(p), leader.Query{Since: &period.Began, Next: subject.Log(p, subject.KindEvents)})
	if err != nil || m == nil {
		return period.Ended
	}
	return m.Time
}
