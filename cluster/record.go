package cluster

import "time"

// Cause is the reason for a partition's change of owner.
type Cause string

// The values of Cause.
const (
	First   Cause = "first"   // it had no owner before
	Join    Cause = "join"    // a rebalance: another node has joined or is now preferred
	Leave   Cause = "leave"   // its owner left
	Evicted Cause = "evicted" // a failover: its owner was dead
	Forced  Cause = "forced"  // its owner did not hand it over in time
)

// Ownership is a partition's owner record. Each change increments Epoch.
type Ownership struct {
	Owner string    `json:"owner"`          // the node's name; empty if unowned
	ID    string    `json:"id"`             // the owner's membership ID
	Epoch uint64    `json:"epoch"`          // the number of changes
	Since time.Time `json:"since"`          // by the clock of the node that stored the record
	From  string    `json:"from,omitempty"` // the previous owner
	Cause Cause     `json:"cause"`
}

// HandOver is an ownership change that this node stored.
type HandOver struct {
	Partition int
	From, To  string // node names; empty for no owner
	Cause     Cause
	At        time.Time
	// Took estimates how long the partition was out of service before the change was stored: since the owner
	// began the handover, or since the last heartbeat of a dead owner.
	Took time.Duration
}
