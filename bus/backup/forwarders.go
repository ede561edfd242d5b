package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// Forwarder says from when a backup may lack the messages of one `usher forward`.
type Forwarder struct {
	Stream   string    `json:"stream"`
	Consumer string    `json:"consumer"`
	From     time.Time `json:"from"` // by the clock of the stream's server
}

// recordForwarders must run before the logs' ends are recorded. The backup's own copy of the positions is made after
// that, and may be ahead of the logs.
func (w *writer) recordForwarders(ctx context.Context, m *Manifest) error {
	if m.Partial { // it may lack their bucket
		return nil
	}
	if _, err := w.conn.Records(forwarding.RecordKind).GetJSON(ctx, forwarding.PositionsKey, &m.Forwarders); err != nil {
		return fmt.Errorf("back up the forwarders' positions: %w", err)
	}
	return nil
}
