package forward

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/intake"
)

// startAnnouncing tells the nodes regularly that forwarding works. When no forwarder of the consumer does, triggers
// wait for the events that may be missing.
func (f *Forwarder) startAnnouncing(ctx context.Context) (stop func()) {
	name := []byte(f.cfg.Stream + "/" + f.cfg.Consumer)
	var handled int64
	return retry.Every(intake.AnnounceEvery, func(time.Time) {
		permitted := f.usher.known.Load() != nil // a node has responded on a subject with the same prefix
		if permitted && f.works(ctx, &handled) {
			_ = f.usher.nc.Publish(intake.SubjectForwarding, name) // a failure is what the silence reports
		}
	})
}

// works reports whether this forwarder has handled messages since the last call, or none is waiting. So a standby does
// not hide that the active one has failed.
func (f *Forwarder) works(ctx context.Context, handled *int64) bool {
	before := *handled
	*handled = f.forwarded.Load() + f.skipped.Load()
	if *handled > before {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 2*intake.AnnounceEvery)
	defer cancel()
	found, err := f.consumer.js.Consumer(ctx, f.consumer.stream, f.consumer.name)
	return err == nil && found.CachedInfo().NumPending == 0 && found.CachedInfo().NumAckPending == 0
}
