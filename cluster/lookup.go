package cluster

import (
	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	"github.com/usher-audiences/usher/bus/subject"
)

// identityLookup implements protoactor's IdentityLookup: it maps an identity to its partition, and then to
// the owner's supervisor. It reads the Member's own view, because reading protoactor's member list during a
// topology change would deadlock.
type lookup struct {
	member     *Member
	kind, door string
}

// Get returns the identity's address, or nil if it has none.
func (l *lookup) Get(ci *cluster.ClusterIdentity) *actor.PID {
	token, err := subject.Encode(ci.Identity)
	if err != nil || ci.Kind != l.kind {
		return nil
	}
	v := l.member.view.Load()
	owner := v.owners[subject.Partition(token, len(v.owners))]
	address, ok := v.addresses[owner]
	if !ok {
		return nil
	}
	return actor.NewPID(address, l.door)
}

// RemovePid does nothing, because addresses are computed and not cached.
func (l *lookup) RemovePid(*cluster.ClusterIdentity, *actor.PID) {}

// Setup does nothing.
func (l *lookup) Setup(*cluster.Cluster, []string, bool) {}

// Shutdown does nothing.
func (l *lookup) Shutdown() {}
