package cluster

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/cluster"

	"github.com/usher-audiences/usher/rules"
)

// provider implements protoactor's ClusterProvider.
type provider struct {
	listening func() // releases grpcLogger once the listener has accepted a connection
	member    *Member
	ctx       context.Context // of Join
	told      chan error      // receives the result of joining; capacity 1
}

// StartMember registers this node and waits until it has seen the others.
func (p *provider) StartMember(c *cluster.Cluster) error {
	if err := greeted(p.member.system.Address()); err != nil {
		p.member.config.Logger.Warn("the actor library's listener did not start; Usher does not use it", "err", err)
	}
	p.listening()
	self, err := p.member.join(p.ctx)
	if err == nil {
		c.MemberList.UpdateClusterTopology(members([]Peer{self}, c.GetClusterKinds()))
	}
	p.tell(err)
	return nil // the library panics on an error
}

// join registers this node with the source and starts the loop.
func (m *Member) join(ctx context.Context) (Peer, error) {
	self := Peer{
		Name: m.name, ID: m.system.ID, Address: m.system.Address(), Started: time.Now().UTC(),
		Evaluation: rules.EvaluationVersion, Version: m.config.Version, Machine: m.config.Machine,
	}
	l, err := join(ctx, m.config.Source, self, m.config.Partitions, m.config.Logger, m.show)
	if l != nil {
		m.loop.Store(l)
	}
	return self, err
}

// finishJoin makes Join return err. Only the first call counts.
func (p *provider) tell(err error) {
	select {
	case p.told <- err:
	default:
	}
}

// StartClient is not used: every process of a cluster is a member.
func (p *provider) StartClient(*cluster.Cluster) error { return nil }

// Shutdown has nothing to do: Leave withdraws the member.
func (p *provider) Shutdown(bool) error { return nil }

func members(peers []Peer, kinds []string) cluster.Members {
	ms := make(cluster.Members, 0, len(peers))
	for _, p := range peers {
		host, port, err := net.SplitHostPort(p.Address)
		if err != nil {
			continue // not reachable by the library's remote
		}
		n, _ := strconv.ParseInt(port, 10, 32) // 0 is not reachable either
		ms = append(ms, &cluster.Member{Id: p.ID, Host: host, Port: int32(n), Kinds: kinds})
	}
	return ms
}
