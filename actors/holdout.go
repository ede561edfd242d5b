package actors

import "github.com/usher-audiences/usher/rules/membership"

// publishHeldOut publishes the transitions of a held-out user. They bypass the partition, so no membership
// record, checkpoint or destination sees them.
func (a *sessionActor) publishHeldOut(transitions []membership.Transition) {
	if a.home.heldOut == nil {
		return
	}
	for i := range transitions {
		a.home.heldOut(&transitions[i])
	}
}
