package actors

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"
)

// takeLog gives the machine what the log's reader has brought. Messages that were already
// requested when the machine paused are deferred: they take less memory than their users.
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
