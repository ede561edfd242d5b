package bus

import (
	"context"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// To enforce a limit per subject, the server searches every file between a record's two oldest messages, and stores
// nothing meanwhile. A regular visitor's are days apart. So owners trim the records before they reach that limit.

// trimsMax bounds the records that wait for a trim. Any other waits until its next one is due.
const trimsMax = 4096

// trimIfDue queues a membership record whenever it has grown by gap.Kept, given its last transition's n.
func (b *Bus) trimIfDue(record string, n uint64) {
	if n <= gap.Kept || n%gap.Kept != 0 {
		return
	}
	select {
	case b.trims <- record:
	default:
	}
}

func (b *Bus) runTrims() {
	for {
		select {
		case record := <-b.trims:
			err := b.retry(b.ctx, b.cfg.Patience, "trim a membership record", func() error { return b.trim(b.ctx, record) })
			if err != nil && b.ctx.Err() == nil {
				b.log.Warn("could not trim a membership record", "err", err)
			}
		case <-b.ctx.Done():
			return
		}
	}
}

// trim deletes the oldest transitions first, so that an interruption leaves the others connected.
func (b *Bus) trim(ctx context.Context, record string) error {
	history, err := leader.History(ctx, b.nc, subject.StreamTransitions, record)
	for i := 0; i < len(history)-gap.Kept && err == nil; i++ {
		err = b.client.DeleteMessage(ctx, subject.StreamTransitions, history[i].Seq, false)
	}
	return err
}
