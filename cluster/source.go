package cluster

import (
	"context"
	"time"
)

// Peer is a node's record, as the other nodes see it.
type Peer struct {
	Name    string    `json:"name"`    // the key for placement
	ID      string    `json:"id"`      // the actor system's ID, which changes when the process rejoins
	Address string    `json:"address"` // the actor system's host:port
	Started time.Time `json:"started"` // by the node's own clock
	// Leaving is set while the node hands over its partitions. It is assigned no new ones.
	Leaving bool `json:"leaving,omitempty"`
	// Starting is set until [Member.Serve]. The node is assigned partitions only if no other can take them.
	Starting bool `json:"starting,omitempty"`
	// Evaluation is the node's evaluation version.
	Evaluation int    `json:"evaluation"`
	Version    string `json:"version,omitempty"` // the program's version
	Machine    string `json:"machine,omitempty"` // identifies the host; empty if unknown
	// MaxLevel is the highest level that the node supports. The records of 0.8.0 and earlier have none.
	MaxLevel int `json:"maxLevel,omitempty"`
	// Beat counts the node's heartbeats.
	Beat uint64 `json:"beat"`
	// ServerID and ClientID identify the node's connection in the servers' disconnect events.
	ServerID string `json:"server,omitempty"`
	ClientID uint64 `json:"client,omitempty"`
}

// Source stores the node records and owner records. It is [Alone] or [NATS].
type Source interface {
	// lease returns how long a membership lasts without a heartbeat; 0 means forever.
	lease() time.Duration
	// join registers this node, and posts the result and all later changes to the loop, which has not started
	// yet.
	join(ctx context.Context, self Peer, l *loop) (store, error)
}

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

// Alone is the [Source] of a single-node cluster, whose node owns every partition from the start.
type Alone struct{}

func (Alone) lease() time.Duration { return 0 }

func (Alone) join(_ context.Context, self Peer, l *loop) (store, error) {
	l.post(func(d *coordinator, now time.Duration) {
		d.membership.onPeersListed(now, []peerEntry{{name: self.Name, peer: &self, revision: 1}}, 1)
		records := make([]ownerRecord, len(d.partitions))
		for p := range records {
			records[p] = ownerRecord{p, Ownership{Owner: self.Name, ID: self.ID, Epoch: 1, Since: self.Started, Cause: First}, 1}
		}
		d.onOwnersListed(now, records, 1)
	})
	return memoryStore{l}, nil
}

// memoryStore is the store of a single-node cluster. Every write succeeds, and nothing is persisted.
type memoryStore struct{ loop *loop }

func (m memoryStore) claim(c claim) {
	m.loop.post(func(d *coordinator, now time.Duration) { d.onClaimStored(now, c, c.expected+1) })
}

// The remaining methods are needed only with a lease, or after a conflict.
func (memoryStore) heartbeat(heartbeat) {}
func (memoryStore) readSelf()           {}
func (memoryStore) evict(evict)         {}
func (memoryStore) readRecord(int)      {}
func (memoryStore) rewatch()            {}
func (memoryStore) connected() bool     { return true }
func (memoryStore) leave(uint64) error  { return nil }
