//go:build network && linux

package network

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	lasting  = flag.Duration("lasting", 0, "keep each fault for at least this long")
	showLogs = flag.Bool("logs", false, "print the logs of the nodes and servers, also after a success")
)

// The tests share one router, so they do not run in parallel.

// workingShop returns a shop in which everything has worked once.
func workingShop(t *testing.T) *shop {
	t.Helper()
	s := openShop(t)
	t.Logf("the victim is %s; before the fault:", s.victim.address)
	s.awaitWorking(time.Now(), s.hosts)
	return s
}

// isolate cuts a host off from everything, except for the probes of a load balancer.
func (s *shop) isolate() (since time.Time) {
	filter(s.t, "tcp dport 8081 accept", "tcp sport 8081 accept", "ip saddr "+s.victim.address+" drop", "ip daddr "+s.victim.address+" drop")
	return time.Now()
}

// survive requires that the two healthy hosts take over, while the fault lasts. The processes at the stranded
// URLs reach no healthy server.
func (s *shop) survive(since time.Time, stranded ...string) {
	s.t.Helper()
	stop := s.watchReadiness(since)
	s.awaitWorking(since, s.healthy)
	s.awaitSteady(since, s.healthy)
	s.awaitOK(roamingGateway + "/readyz")
	for _, url := range stranded {
		s.awaitUnready(since, url)
	}
	s.outlast(since, *lasting, s.healthy)
	stop()
}

func TestHealthyHostsWorkWhileOneIsIsolated(t *testing.T) {
	s := workingShop(t)
	since := s.isolate()
	s.survive(since, pinnedGateway, s.victim.url(""))
	s.awaitOK(s.victim.url("/healthz"))
	s.awaitDiagnosis(s.victim.address)
	filter(t)
	s.judge()
}

// TestClientsLeaveServerBehindOneWayCut: the other hosts get nothing from the victim. Its clients still reach
// it, so their pings succeed.
func TestClientsLeaveServerBehindOneWayCut(t *testing.T) {
	s := workingShop(t)
	filter(t, drop(s.victim, s.healthy[0]), drop(s.victim, s.healthy[1]))
	s.survive(time.Now(), pinnedGateway)
	s.awaitOK(pinnedGateway + "/healthz")
	for range 6 { // each command starts on a random server
		s.operate("keys", "list")
		var status node.ClusterStatus
		testutil.Must(t, json.Unmarshal([]byte(s.operate("status", "--json")), &status))
		if status.Node == s.victim.address {
			t.Errorf("got the status of the cut-off node, want a healthy one's: %+v", status)
		}
	}
	s.awaitDiagnosis(s.victim.address)
	filter(t)
	s.judge()
}

// TestAllNodesAnswerAcrossBridge: two hosts do not reach each other, but both reach the third.
func TestAllNodesAnswerAcrossBridge(t *testing.T) {
	s := workingShop(t)
	far := s.healthy[1]
	filter(t, drop(s.victim, far), drop(far, s.victim))
	since := time.Now()
	s.awaitWorking(since, s.hosts)
	s.awaitSteady(since, s.hosts)
	s.outlast(since, *lasting, s.hosts)
	s.awaitDiagnosis(s.victim.address, far.address)
	filter(t)
	s.judge()
}

// TestClusterWorksWithPacketLoss: a tenth of the packets to and from the victim are lost.
func TestClusterWorksWithPacketLoss(t *testing.T) {
	s := workingShop(t)
	const lose = " numgen random mod 10 0 drop"
	filter(t, "ip saddr "+s.victim.address+lose, "ip daddr "+s.victim.address+lose)
	since := time.Now()
	s.awaitWorking(since, s.hosts)
	s.outlast(since, max(*lasting, 30*time.Second), s.hosts) // long enough for bursts of loss to cost a lease
	filter(t)
	s.judge()
}

// TestNodeLeavesFrozenServer: the victim's kernel still accepts connections and data, but nothing responds.
func TestNodeLeavesFrozenServer(t *testing.T) {
	s := workingShop(t)
	s.victim.server.Signal(t, syscall.SIGSTOP)
	testutil.Must(t, program.AwaitStopped(s.victim.server.Cmd.Process.Pid))
	since := time.Now()
	s.survive(since, pinnedGateway)
	s.awaitServing(s.bystander.Conn())
	s.awaitDiagnosis(s.victim.address)
	s.victim.server.Signal(t, syscall.SIGCONT)
	s.awaitOwnServers()
	s.judge()
}

// TestClientsRetryPastFrozenNode: the victim's server is healthy, and keeps sending requests to its frozen node.
func TestClientsRetryPastFrozenNode(t *testing.T) {
	s := workingShop(t)
	s.victim.node.Signal(t, syscall.SIGSTOP)
	testutil.Must(t, program.AwaitStopped(s.victim.node.Cmd.Process.Pid))
	since := time.Now()
	s.awaitWorking(since, s.healthy)
	for _, key := range s.newKeys() {
		_, err := s.subscriber.Profile(t.Context(), usher.UserKey(key))
		testutil.Must(t, err)
		_, err = s.subscriber.Memberships(t.Context(), usher.UserKey(key))
		testutil.Must(t, err)
		s.operate("inspect", key)
	}
	t.Logf("the SDK and the CLI had answered for every partition by %.1f s", time.Since(since).Seconds())
	s.awaitSteady(since, s.healthy)
	s.outlast(since, *lasting, s.healthy)
	s.victim.node.Signal(t, syscall.SIGCONT)
	s.judge()
}

// TestEditDuringCutReachesStoredUsers: the isolated node misses a new audience with a backfill, and then returns.
func TestEditDuringCutReachesStoredUsers(t *testing.T) {
	s := workingShop(t)
	earlier := s.model.members()
	since := s.isolate()
	file := s.write("new.yaml", "audience: checked-out\nwhen: {event: Checkout Started, within: 1h}\n")
	s.await("the edit is applied", func(context.Context) error {
		p := s.start(nil, "apply", "--yes", file, "--config", s.folder("operator"))
		if code := p.End(t); code != 0 {
			t.Logf("after %.1f s: %s", time.Since(since).Seconds(), p.Err)
			return fmt.Errorf("exit code %d: %s", code, p.Err)
		}
		return nil
	})
	t.Logf("the edit was applied after %.1f s", time.Since(since).Seconds())
	testutil.Must(t, s.pollEach(earlier, isMemberOn("checked-out", s.healthy)))
	s.survive(since)
	filter(t)
	s.judge()
	testutil.Must(t, s.pollEach(earlier, isMemberOn("checked-out", s.hosts)))
}
