package actors

import (
	"slices"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
)

// takeLog feeds the inbox to the machine. Messages that were already requested when the machine paused are
// deferred, because they take less memory than their users would.
func (a *partitionActor) takeLog(ctx actor.Context) {
	if a.over {
		return
	}
	arrived := a.inbox.take()
	defer clear(arrived)
	if len(a.deferred) == 0 {
		a.deferred = slices.Clone(a.takeUntilPaused(ctx, arrived))
	} else {
		a.deferred = a.takeUntilPaused(ctx, append(a.deferred, arrived...))
		a.resumeReader()
	}
	a.tellStatus()
}

// takeUntilPaused returns the arrivals that the machine has no capacity for, or nil.
func (a *partitionActor) takeUntilPaused(ctx actor.Context, arrived []arrival) []arrival {
	for i := 0; i < len(arrived) && !a.over; i++ {
		switch {
		case a.paused:
			return arrived[i:]
		case arrived[i].other != nil:
			a.feed(ctx, arrived[i].other)
		default:
			a.expect(&arrived[i].message)
			a.advance(ctx, &arrived[i].message)
		}
	}
	return nil
}

// resumeReader continues with the deferred messages, and with the log once there are none.
func (a *partitionActor) resumeReader() {
	switch {
	case a.paused || a.over:
	case len(a.deferred) > 0:
		a.root.Send(a.self, logDue{})
	default:
		a.reader.Resume()
	}
}

// scanBatchesMax is how many batches of snapshot scans may wait in a partition actor's mailbox.
const scanBatchesMax = 8

// scanThrottled starts a scan that proceeds no faster than the actor takes its batches.
func (a *partitionActor) scanThrottled(e partition.ScanSnapshots) {
	var started atomic.Bool // a bus that answers within the call may be on the actor's goroutine
	a.node.config.Bus.ScanSnapshots(a.number, e, func(in partition.SnapshotsScanned) {
		a.inbox.scanSent(started.Load())
		a.post(in)
	})
	started.Store(true)
}
