package bus

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// A lost server or route shows in many checks, and in every stream. They record it here, and it is reported once.

const checkNetwork = "network"

// network is what an examination knows about the servers' connections.
type network struct {
	connected   map[string]string // the URLs that accepted a connection, by server name
	unreachable []int             // the indexes of the findings about the other URLs
	unlinked    map[string]bool   // the servers at either end of a broken route
	absent      map[string]int    // by server name, the number of streams that miss their replica there
}

func newNetwork() network {
	return network{connected: make(map[string]string), unlinked: make(map[string]bool), absent: make(map[string]int)}
}

// keepWidest keeps the connection through which the most servers respond, and closes the others. From a server
// that is cut off, everything else would look broken.
func (e *examination) keepWidest(conns []*nats.Conn) {
	views := make([]int, len(conns))
	var asking sync.WaitGroup
	for i, nc := range conns {
		if len(conns) > 1 {
			asking.Go(func() { views[i] = len((&examination{nc: nc}).queryServers(subject.Servers)) })
		}
	}
	asking.Wait()
	e.nc = conns[slices.Index(views, slices.Max(views))]
	for _, nc := range conns {
		if nc != e.nc {
			nc.Close()
		}
	}
}

// routes reports each pair of servers without a route, of which a third server reaches both.
func (e *examination) routes() {
	routes := make(map[string][]string) // of the responding servers of this cluster
	known := make(map[string]bool)
	for i := range e.statistics {
		s := &e.statistics[i]
		if s.Server.Cluster != e.nc.ConnectedClusterName() {
			continue
		}
		known[s.Server.Name] = true
		routes[s.Server.Name] = []string{s.Server.Name}
		for _, r := range s.Statistics.Routes {
			known[r.Name] = true
			routes[s.Server.Name] = append(routes[s.Server.Name], r.Name)
		}
	}
	delete(known, "") // a route that is still being set up
	lacks := func(from, to string) bool { return routes[from] != nil && !slices.Contains(routes[from], to) }
	names := slices.Sorted(maps.Keys(known))
	for i, a := range names {
		for _, b := range names[i+1:] {
			if !lacks(a, b) && !lacks(b, a) {
				continue
			}
			e.network.unlinked[a], e.network.unlinked[b] = true, true
			e.add(Failure, checkNetwork, a+" and "+b, "there is no route between these servers, so the clients of one get no responses from those of the other",
				"let each reach the other's route port, and compare their `routes` (docs/operations.md#a-network-fault)")
		}
	}
}

// absentServers reports each server whose replicas are missing, unless another finding has the cause.
func (e *examination) absentServers() {
	for _, name := range slices.Sorted(maps.Keys(e.network.absent)) {
		effect := fmt.Sprintf("%d streams lack their replica on %s", e.network.absent[name], name)
		remedy := "start " + name + ", or check its network and its disk; if it was replaced under a new name, remove it from the cluster " +
			"(docs/operations.md#a-lost-server). One more failure may stop those streams"
		switch {
		case e.network.unlinked[name]:
		case e.network.connected[name] != "" && len(e.statistics) > 0 && !e.responds(name):
			e.add(Failure, checkReplicas, name, "the server accepts clients, but is cut off from the others: "+effect,
				"let it and the others reach each other's route port (docs/operations.md#a-network-fault). One more failure may stop those streams")
		case e.isTheUnreachable(name):
			f := &e.findings[e.network.unreachable[0]]
			f.Found += "; " + effect
			f.Remedy = remedy
		default:
			e.add(Failure, checkReplicas, name, "the server is offline or silent: "+effect, remedy)
		}
	}
}

// isTheUnreachable reports whether a server must be the one behind the only URL that could not be reached.
func (e *examination) isTheUnreachable(name string) bool {
	n := &e.network
	unconnected := slices.ContainsFunc(e.statistics, func(s serverStatistics) bool { return n.connected[s.Server.Name] == "" })
	return len(n.unreachable) == 1 && len(n.absent) == 1 && n.connected[name] == "" && !unconnected
}

// responds reports whether a server has sent its statistics.
func (e *examination) responds(name string) bool {
	return slices.ContainsFunc(e.statistics, func(s serverStatistics) bool { return s.Server.Name == name })
}

// observePings watches the pings of a cluster's servers while the other checks run, because that takes seconds.
// The returned function waits for the result, and reports the servers that ping too rarely.
func (e *examination) observePings(ctx context.Context) (report func()) {
	if e.nc.ConnectedClusterName() == "" {
		return func() {}
	}
	names := slices.Sorted(maps.Keys(e.network.connected))
	rare := make([]string, len(names))
	var observing sync.WaitGroup
	for i, name := range names {
		url, options := e.network.connected[name], e.options()
		observing.Go(func() {
			if often, err := natslink.ServerPings(ctx, url, options...); err == nil && !often {
				rare[i] = name
			}
		})
	}
	return func() {
		observing.Wait()
		rare = slices.DeleteFunc(rare, func(name string) bool { return name == "" })
		if len(rare) > 0 {
			e.add(Warning, checkNetwork, strings.Join(rare, ", "), "pings are rare, so a host that loses its network keeps getting requests for minutes",
				fmt.Sprintf("add `ping_interval: \"%v\"` and `ping_max: %d` to each server's configuration, "+
					"and `ping_max: %d` to its cluster block, and restart one at a time",
					natslink.PingInterval, natslink.ClientPingsMax, natslink.PingsMax))
		}
	}
}
