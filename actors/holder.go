package actors

import "fmt"

// holder implements placement.Holder by forwarding the cluster's decisions to the supervisor. Take updates
// the status at once, so that a node does not look ready before its partition actor has started.
type holder struct{ node *Node }

func (h holder) tell(message any) {
	h.node.config.Cluster.System().Root.Send(h.node.door, message)
}

func (h holder) Take(number int) {
	h.node.gauges[number].take()
	h.tell(take{number})
}

func (h holder) HandOver(number int, released func()) { h.tell(handOver{number, released}) }

func (h holder) Drop(number int) { h.tell(drop{number}) }

func (h holder) Fenced(cause error) {
	h.node.over.Store(true)
	h.tell(stopAll{})
	h.node.fail(fmt.Errorf("%w: %w", ErrFenced, cause))
}

// The supervisor's control messages, from the cluster, the node, partition actors and restart timers.
type (
	take     struct{ number int }
	handOver struct {
		number   int
		released func()
	}
	drop             struct{ number int }
	stopAll          struct{}
	partitionDrained struct{ id string } // id is the actor's
	partitionFailed  struct{ id, reason string }
	restartDue       struct{ number int }
)
