package actors

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Tracer records a span for each step that applies a traced message. Few messages are traced. Step is called
// from any partition's goroutine and must not block.
type Tracer interface{ Step(s TracedStep) }

// TracedStep describes the application of one traced message to a user's state.
type TracedStep struct {
	Partition   int
	Key         membership.UserKey
	Seq         uint64
	Trace       *partition.Trace
	Begin, End  time.Time
	Skipped     bool
	Rejected    bool
	Transitions int
}

// tracedMax bounds a partition's traced messages that await their step. Beyond it the oldest is dropped: it
// was probably rejected, or has waited too long for its trace to be useful.
const tracedMax = 256

// pendingTraces holds the traces of messages that have not reached their user's actor yet, in log order.
type pendingTraces struct{ waiting []tracedMessage }

type tracedMessage struct {
	seq   uint64
	trace *partition.Trace
}

// rememberTrace remembers a message's trace, if it has one.
func (a *partitionActor) rememberTrace(m *partition.Message) {
	if m.Trace == nil || a.node.config.Tracer == nil {
		return
	}
	if w := a.traced.waiting; len(w) == tracedMax {
		a.traced.waiting = w[:copy(w, w[1:])]
	}
	a.traced.waiting = append(a.traced.waiting, tracedMessage{m.Seq, m.Trace})
}

// take removes and returns the trace of an input's message, or nil if it has none.
func (t *pendingTraces) take(in rules.Input) *partition.Trace {
	traceable := in.Event != nil || in.Traits != nil
	if len(t.waiting) == 0 || !traceable {
		return nil
	}
	for i, w := range t.waiting {
		if w.seq == in.Seq {
			t.waiting = slices.Delete(t.waiting, i, i+1)
			return w.trace
		}
	}
	return nil
}

// stepTraced sends a step to a user's actor, and reports it to the tracer.
func (a *partitionActor) stepTraced(ctx actor.Context, e *partition.Deliver, trace *partition.Trace) {
	s := TracedStep{Partition: a.number, Key: e.Key, Seq: e.Input.Seq, Trace: trace, Begin: time.Now()}
	a.sendToUser(ctx, e.Key, e)
	s.End = time.Now()
	if n := len(a.shared.results); n > 0 {
		if stepped, ok := a.shared.results[n-1].(*partition.Stepped); ok {
			s.Skipped = stepped.Skipped
			s.Rejected = stepped.Rejection != nil
			s.Transitions = len(stepped.Transitions)
		}
	}
	a.node.config.Tracer.Step(s)
}
