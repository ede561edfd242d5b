package actors

import (
	"fmt"

	"github.com/asynkron/protoactor-go/actor"
)

// syncMailbox is a user actor's synchronous mailbox: the actor handles each message on the sender's goroutine,
// before the send returns. The only sender is the partition actor, because all others are given the
// supervisor's address. So it needs neither the lock nor the queue on which the library's mailbox spends 380
// bytes, even with the synchronized dispatcher.
//
// A panic propagates to the sender.
type syncMailbox struct {
	invoker actor.MessageInvoker
	waiting []any // system messages that arrived while the actor was busy
	busy    bool
}

// userProps returns the props of user actors, each of which is the result of produce.
func userProps(produce func() *userActor) *actor.Props {
	mailbox := actor.WithMailbox(func() actor.Mailbox { return new(syncMailbox) })
	return actor.PropsFromProducer(func() actor.Actor { return produce() }, mailbox)
}

// RegisterHandlers implements [actor.Mailbox]. The dispatcher is not used.
func (m *syncMailbox) RegisterHandlers(invoker actor.MessageInvoker, _ actor.Dispatcher) {
	m.invoker = invoker
}

// Start implements [actor.Mailbox].
func (m *syncMailbox) Start() {}

// UserMessageCount returns 0, because user messages are never queued.
func (m *syncMailbox) UserMessageCount() int { return 0 }

// PostUserMessage invokes the actor at once.
func (m *syncMailbox) PostUserMessage(message any) {
	if m.busy {
		panic(fmt.Sprintf("a user actor received %T while handling another message", message))
	}
	m.invoke(actor.MessageInvoker.InvokeUserMessage, message)
}

// PostSystemMessage invokes the actor, or queues the message if the actor is busy. That happens if the
// actor stops itself while it handles a message.
func (m *syncMailbox) PostSystemMessage(message any) {
	if m.busy {
		m.waiting = append(m.waiting, message)
		return
	}
	m.invoke(actor.MessageInvoker.InvokeSystemMessage, message)
}

// invoke has the actor handle a message, and then the system messages that arrived meanwhile.
func (m *syncMailbox) invoke(handle func(actor.MessageInvoker, any), message any) {
	m.busy = true
	defer func() { m.busy = false }() // so that an actor that panicked can still be stopped
	handle(m.invoker, message)
	for i := 0; i < len(m.waiting); i++ {
		m.invoker.InvokeSystemMessage(m.waiting[i])
	}
	m.waiting = nil
}
