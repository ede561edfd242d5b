package actors

import (
	"fmt"

	"github.com/asynkron/protoactor-go/actor"
)

// mailbox is a user actor's synchronous mailbox: the actor handles each message on the sender's goroutine,
// before the send returns. The only sender is the partition actor, because all others are given the
// supervisor's address. So it needs neither the lock nor the queue on which the library's mailbox spends 380
// bytes, even with the synchronized dispatcher.
//
// A panic propagates to the sender.
type mailbox struct {
	invoker actor.MessageInvoker
	waiting []any // system messages that arrived while the actor was busy
	busy    bool
}

func newMailbox() actor.Mailbox { return new(mailbox) }

// RegisterHandlers implements [actor.Mailbox]. The dispatcher is not used.
func (m *mailbox) RegisterHandlers(invoker actor.MessageInvoker, _ actor.Dispatcher) {
	m.invoker = invoker
}

// Start implements [actor.Mailbox].
func (m *mailbox) Start() {}

// UserMessageCount returns 0, because user messages are never queued.
func (m *mailbox) UserMessageCount() int { return 0 }

// PostUserMessage invokes the actor at once.
func (m *mailbox) PostUserMessage(message any) {
	if m.busy {
		panic(fmt.Sprintf("a session is sent %T while it takes another message", message))
	}
	m.busy = true
	defer m.rest()
	m.invoker.InvokeUserMessage(message)
	m.takeWaiting()
}

// PostSystemMessage invokes the actor, or queues the message if the actor is busy. That happens when the
// actor stops itself while it handles a poison pill.
func (m *mailbox) PostSystemMessage(message any) {
	if m.busy {
		m.waiting = append(m.waiting, message)
		return
	}
	m.busy = true
	defer m.rest()
	m.invoker.InvokeSystemMessage(message)
	m.takeWaiting()
}

func (m *mailbox) takeWaiting() {
	for i := 0; i < len(m.waiting); i++ {
		m.invoker.InvokeSystemMessage(m.waiting[i])
	}
	m.waiting = nil
}

// rest clears the busy flag. It is deferred, so that an actor that panicked can still be stopped.
func (m *mailbox) rest() { m.busy = false }
