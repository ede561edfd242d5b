package bus

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
)

const (
	// sessionsTimeout is how long a change of definitions waits for the bounds of the open sessions.
	sessionsTimeout = 3 * time.Second
	// sessionsSlack covers that time, and the differences between the clocks of the logs.
	sessionsSlack = time.Minute
)

// OpenSessions bounds the starts of the sessions that are open now or later, from the stored checkpoints. If it
// cannot read them, it bounds nothing: an unavailable log must not prevent a change of definitions.
func (c *Conn) OpenSessions(ctx context.Context) rules.OpenSessions {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	open, err := c.readOpenSessions(ctx)
	if err != nil {
		c.log.Warn("could not find the open sessions; new conditions on them will read the whole log", "err", err)
	}
	return open
}

func (c *Conn) readOpenSessions(ctx context.Context) (rules.OpenSessions, error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return rules.OpenSessions{}, err
	}
	all := make([]partition.LongSessions, inst.Partitions)
	// The timestamps of the last message that a checkpoint covers, and of the first that none does.
	covered, uncovered := int64(0), int64(math.MaxInt64)
	for p := range all {
		stored, err := c.Checkpoint(ctx, p)
		if err != nil {
			return rules.OpenSessions{}, err
		}
		if stored != nil && stored.Evaluation != rules.EvaluationVersion {
			return rules.OpenSessions{}, nil
		}
		stored = cmp.Or(stored, &partition.Checkpoint{})
		all[p], covered = stored.Sessions, max(covered, stored.Time)
		next, err := c.client.Get(ctx, subject.LogStream(p), jsclient.Query{Seq: stored.Seq + 1, Next: ">"})
		if err != nil {
			return rules.OpenSessions{}, fmt.Errorf("read %s: %w", subject.LogStream(p), err)
		}
		if next != nil {
			uncovered = min(uncovered, next.Time.UnixNano())
		}
	}
	at := time.Unix(0, min(covered, uncovered)).Add(-sessionsSlack)
	return partition.OpenSessions(all, at.UnixMilli(), inst.Idle), nil
}
