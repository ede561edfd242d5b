package bus

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
)

// repairDelay is the time that an older build has to finish its changes, so that it does not overwrite the repair.
const repairDelay = 5 * time.Second

// Repair reverts what an older build changes before it is refused: the replicas, the storage limit, and the
// subject that erasures need. known has the caller's latest valid settings, and is kept up to date.
func (c *Conn) Repair(ctx context.Context, known *Installation) error {
	m, err := c.getLast(ctx, subject.BucketInstallation, installationKey)
	if err != nil || m == nil {
		return err
	}
	var stored installationRecord
	if err := json.Unmarshal(m.Data, &stored); err != nil {
		return fmt.Errorf("read the installation: %w", err)
	}
	if stored.Checked {
		*known = stored.Installation
	}
	changed := stored.Replicas != known.Replicas || stored.StorageBytesMax != known.StorageBytesMax
	if changed && c.Now().Sub(m.Time) > repairDelay {
		_, err := c.Install(ctx, Installation{Replicas: known.Replicas, StorageBytesMax: cmp.Or(known.StorageBytesMax, -1)})
		c.log.Warn("reverting an older build's --replicas or --max-storage; stop that build", "err", err)
		return err
	}
	s, err := c.js.Stream(ctx, subject.StreamTransitions)
	if err != nil || slices.Contains(s.CachedInfo().Config.Subjects, subject.RemovalsAll) {
		return err
	}
	stored.Replicas = s.CachedInfo().Config.Replicas
	c.log.Warn("repairing a stream that an older build has changed; stop that build", "stream", subject.StreamTransitions)
	return c.ensureStreams(ctx, stored.limited(transitionsConfig(&stored.Installation)))
}
