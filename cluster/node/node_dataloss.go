package node

import (
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher/bus"
)

const (
	// streamCheckEvery is how often the node checks the streams.
	wholePause = time.Second
	// missedMax is how many consecutive checks must miss a stream, because the servers of a starting cluster
	// may not know every stream yet.
	missedMax = 3
)

// watchStreams fails the node when the installation has lost a stream. Writers would otherwise retry forever,
// and only a restart recreates the streams for which that is safe.
func (n *Node) keepWhole(ctx context.Context) {
	look := time.NewTicker(wholePause)
	defer look.Stop()
	for missed := 0; missed < missedMax; {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		err := n.conn.CheckWhole(ctx, n.installation)
		if !errors.Is(err, bus.ErrIncomplete) { // other users of the connection report the other errors
			missed = 0
			continue
		}
		if missed++; missed == missedMax {
			n.fail(err)
		}
	}
}
