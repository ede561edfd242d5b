package doctor

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// examineErasures says when the old copies of erased data leave the disk, if there are any.
func examineErasures(ctx context.Context, conn *bus.Conn) []bus.Finding {
	const waiting = "old copies of erased data are still in NATS's files; their removal "
	c, err := conn.PendingCompaction(ctx)
	f := bus.Finding{Severity: bus.Note, Check: "erasures"}
	switch due := c.Due.UTC().Format(time.RFC3339); {
	case err != nil:
		f.Found = "not checked: " + err.Error()
	case c.Due.IsZero():
		return nil
	case c.Overdue:
		f.Severity = bus.Warning
		f.Found = waiting + "was due at " + due
		f.Remedy = "start a node, or see the log of partition 0's owner"
	default:
		f.Found = waiting + "is due at " + due
		f.Remedy = "`usher erasures compact` removes them now"
	}
	return []bus.Finding{f}
}
