package actors

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/cluster/placement"
)

// Cluster is this process's membership in the cluster, implemented by package cluster. It assigns partitions
// and locates virtual actors, without knowing what they do.
type Cluster interface {
	// Join adds this process to the cluster as a node that hosts virtual actors of a kind. Each identity
	// resolves to the actor named supervisor on the node that owns its partition. Join returns once the other
	// nodes can see this one.
	Join(ctx context.Context, kind string, props *actor.Props, door string) error
	// Hold starts reporting this node's partition assignments to h. Call it once, after Join.
	Hold(h placement.Holder)
	// Retire makes the holder hand over every partition, and returns when it has none. If ctx ends first,
	// Retire returns its cause.
	Retire(ctx context.Context) error
	// Leave leaves the cluster, and returns when all of the membership's goroutines have stopped.
	Leave()
	// Leased reports whether this node's lease is valid now. If so, no other node has taken over, and
	// anything read from a partition before the call is current.
	Leased() bool
	// System returns the actor system. Its address is final once Join has returned.
	System() *actor.ActorSystem
	// Name returns this node's name.
	Name() string
	// Locate returns the address that receives messages for an identity's virtual actor.
	Locate(kind, identity string) (*actor.PID, error)
}
