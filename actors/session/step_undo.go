package session

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// begin starts a step of the evaluator over the state.
func (s *Session) begin(ev *rules.Evaluator) {
	ev.Begin(&s.state, s.key, s.set, s.idle)
	if since := s.links().droppedUntil; since > 0 {
		ev.SetLinksKnownFrom(since + 1)
	}
	ev.SetLedger(s.imported)
	ev.At(s.at)
}

// savepoint is what a step needs to roll back the [header].
type savepoint struct {
	header   header
	oldestID uint64 // the hash that a new messageId overwrites: the copied header shares the ring's memory
}

// rollBack undoes a step that has failed.
func (s *Session) rollBack(ev *rules.Evaluator, to *savepoint) {
	ev.Rollback()
	s.header = to.header
	s.messageIDs.undo(to.header.messageIDs, to.oldestID)
}

// panicRejection returns the rejection of an input that caused a panic. It must be called during recovery.
func panicRejection(cause any) *membership.Rejection {
	return &membership.Rejection{
		Reason: membership.ReasonPanic,
		Detail: fmt.Sprintf("%v at %s", cause, panicLocation()),
	}
}

// panicLocation returns the file and line that panicked. It must be called during recovery, when the panicking
// frame is the first after the runtime's own.
func panicLocation() string {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	panicking := false
	for {
		f, more := frames.Next()
		if strings.HasPrefix(f.Function, "runtime.") {
			panicking = panicking || f.Function == "runtime.gopanic"
		} else if panicking {
			return fmt.Sprintf("%s:%d", f.File[strings.LastIndexByte(f.File, '/')+1:], f.Line)
		}
		if !more {
			return "an unknown place"
		}
	}
}
