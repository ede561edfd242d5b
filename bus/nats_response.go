package bus

import (
	"fmt"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// Answer sends the response to a request. The error wraps [ErrNoInbox] if the reply subject is not an inbox:
// the requester chooses that subject and a node may publish almost anywhere, so a response could otherwise be
// directed into a stream. Nodes must send every response through Answer.
func Answer(request, response *nats.Msg) error {
	if !subject.IsInbox(request.Reply) {
		return fmt.Errorf("%w: %q", ErrNoInbox, request.Reply)
	}
	return request.RespondMsg(response)
}
