package intake

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/subject"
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
