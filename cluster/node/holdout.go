package node

import (
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// publishHeldOut publishes a transition of a held-out user. It is not stored, and a lost one
// is not retried: reports read the user's state.
func (n *Node) publishHeldOut(t *membership.Transition) {
	token, err := subject.Encode(string(t.Key))
	if err == nil {
		published := membership.Published{Transition: *t}
		err = n.conn.NATS().Publish(subject.HeldOut(string(t.Audience), token), published.AppendJSON(nil))
	}
	if err != nil {
		n.log.Debug("could not publish a held-out transition", "err", err)
	}
}
