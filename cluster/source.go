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
	// Evaluation is the node's evaluation version.
	Evaluation int    `json:"evaluation"`
	Version    string `json:"version,omitempty"` // the program's version
	Machine    string `json:"machine,omitempty"` // identifies the host; empty if unknown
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
