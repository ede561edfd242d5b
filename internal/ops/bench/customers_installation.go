package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// installation is the scratch installation of [RunCustomers].
type installation struct {
	*system
	CustomerSettings
	nodes     []*measured
	processes []*measured // the nodes, then the servers
	build     node.Build

	operator *nats.Conn
	traffic  traffic
	members  map[membership.AudienceKey]int // expected

	saleStart, saleEnd time.Time // of [RowSchedule]
	burstCustomers     int       // who have returned in a burst
	keepsNoIndex       bool      // for the nodes that start next

	compacted   atomic.Bool   // a node has logged compactedMessage
	commandCPU  time.Duration // of the current row's commands
	commandPID  atomic.Int64  // of the running command, or 0
	restartTime time.Duration // of the row restart
	idleCores   float64       // used with only the visitors on the site; 0 until measured
}

// prepareProcesses names the nodes, and starts the separate servers if there are any.
func (in *installation) prepareProcesses() error {
	if in.measuresModels() {
		if err := os.Mkdir(in.exportsDir(), 0o700); err != nil {
			return err
		}
	}
	for i := range max(in.Nodes, 1) {
		name := fmt.Sprintf("node-%d", i+1)
		in.nodes = append(in.nodes, &measured{name: name, dir: filepath.Join(in.dir, name)})
	}
	in.processes = append(in.processes, in.nodes...)
	if in.Nodes > 0 {
		if err := in.startServers(in.Replicas, in.Partitions); err != nil {
			return err
		}
	}
	for i, p := range in.servers {
		in.processes = append(in.processes, &measured{name: fmt.Sprintf("server-%d", i+1), dir: filepath.Join(in.dir, serverName(i)), pid: p.pid})
	}
	return nil
}

// open starts the servers and nodes, applies the audiences, and brings the visitors onto the site.
func (in *installation) open() error {
	if err := inOrder(in.prepareProcesses, in.startNodes); err != nil {
		return err
	}
	if in.History > 0 {
		return inOrder(func() error { return in.operate("apply", in.definitions(historyAudiences)) }, in.awaitBalance)
	}
	in.members = map[membership.AudienceKey]int{promotion: visitors}
	audiences := shopAudiences
	if in.measuresExits() {
		audiences += accountAudience
	}
	if in.measuresExits() || in.measuresSchedule() {
		audiences += offerAudience
	}
	if in.measuresSchedule() {
		audiences += in.planSale()
	}
	if in.measuresPages() {
		audiences += pageAudiences
	}
	if in.measuresSubscribers() {
		audiences += subscriberAudiences
	}
	if in.HasBursts() {
		audiences += burstAudiences
	}
	apply := func() error { return in.operate("apply", in.definitions(audiences)) }
	return inOrder(apply, in.awaitBalance, in.traffic.showCoupon, in.until(in.hasMembers), in.warmUp)
}

// startNodes starts all nodes, and connects to them: an embedded server has a new port each time.
func (in *installation) startNodes() (err error) {
	if err := in.eachNode(in.startNode); err != nil {
		return err
	}
	if in.operator, err = in.connect("operator", 0); err != nil {
		return err
	}
	return in.traffic.connect(in.system)
}

// stopNodes disconnects, and waits while all nodes drain and end.
func (in *installation) stopNodes() error {
	in.disconnect()
	return in.eachNode(in.stopNode)
}

// definitions writes a file for `usher apply` and returns its name. If it cannot, the run ends.
func (in *installation) definitions(text string) string {
	file := filepath.Join(in.dir, "audiences.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		in.cancel(err)
	}
	return file
}

// applying returns a step that stores a definition, and does not wait for its effect.
func (in *installation) applying(text string) func() error {
	return func() error {
		return in.operate("apply", "--yes", "--wait", "0", in.definitions(text))
	}
}

// deploying returns a step that applies definitions without a preview, and waits for their effect.
func (in *installation) deploying(text string) func() error {
	return func() error {
		return in.operate("apply", "--count=false", "--yes", "--wait", "24h", in.definitions(text))
	}
}

// awaitStatus is [installation.await] for a condition on the nodes' status.
func (in *installation) awaitStatus(condition func(*node.ClusterStatus) error) error {
	return in.await(func() error {
		s, err := node.Status(in.ctx, in.operator)
		if err != nil {
			return err
		}
		return condition(s)
	})
}

// awaitBalance waits until every node serves its share of the partitions.
func (in *installation) awaitBalance() error {
	return in.awaitStatus(func(s *node.ClusterStatus) error {
		in.build = s.Build
		if !s.Ready || len(s.Members) != len(in.nodes) {
			return errors.New("not all nodes are ready")
		}
		for i := range s.Members {
			if m := &s.Members[i]; m.Partitions < in.Partitions/len(in.nodes) {
				return fmt.Errorf("%s has only %d partitions", m.Name, m.Partitions)
			}
		}
		return nil
	})
}

// hasMembers returns nil if the audiences have their expected sizes.
func (in *installation) hasMembers() error {
	counts, err := node.Counts(in.ctx, in.operator)
	if err != nil {
		return err
	}
	for audience, want := range in.members {
		if got := counts.Audiences[audience].Members; got != want {
			return fmt.Errorf("%s has %d members, expected %d", audience, got, want)
		}
	}
	return nil
}

// applied returns nil if no partition is working on a change of the definitions.
func applied(s *node.ClusterStatus) error {
	for i := range s.Partitions {
		if p := &s.Partitions[i]; p.Replay != nil || p.Revision != s.Applied() {
			return fmt.Errorf("partition %d is applying a change", p.Partition)
		}
	}
	return nil
}

const (
	// quietTime is how long the processes must be quiet for an operation's background work to count as finished.
	quietTime = 2 * time.Second
	// They are quiet below quietFactor times their idle use of the CPU, plus quietCores.
	quietFactor, quietCores = 1.5, 0.05
	// pollMax bounds the interval between the checks of a condition, which grows so that they cost little.
	pollMax = 500 * time.Millisecond
)

// processCPU returns the CPU time that the nodes and servers have used so far.
func (in *installation) processCPU() (cpu time.Duration) {
	for _, p := range in.processes {
		used, _ := p.usage()
		cpu += used
	}
	return cpu
}

// busyClock tracks when the nodes and servers were last busy.
type busyClock struct {
	in    *installation
	since time.Time
	cpu   time.Duration // at since
}

// quietFor returns for how long the processes have been quiet. It must be called regularly.
func (c *busyClock) quietFor() time.Duration {
	cpu := c.in.processCPU()
	// A second's allowance at least, so that a node's periodic tasks do not count as work.
	allowed := max(time.Since(c.since), time.Second).Seconds() * (quietFactor*c.in.idleCores + quietCores)
	if c.since.IsZero() || (cpu-c.cpu).Seconds() > allowed {
		c.since, c.cpu = time.Now(), cpu
	}
	return time.Since(c.since)
}

// await waits until a condition returns nil. Operations may take hours, so it gives up only when the processes
// have been quiet for stallMax without a new error: on a busy machine, background work yields the CPU.
func (in *installation) await(condition func() error) error {
	busy, seen := busyClock{in: in}, make(map[string]bool)
	for began := time.Now(); ; {
		err := condition()
		if err == nil {
			return nil
		}
		if !seen[err.Error()] {
			busy, seen[err.Error()] = busyClock{in: in}, true
		}
		if busy.quietFor() > stallMax {
			return fmt.Errorf("%w: %w", errInvalid, err)
		}
		if err := retry.Sleep(in.ctx, min(2*pollInterval+time.Since(began)/50, pollMax)); err != nil {
			return err
		}
	}
}

// settle waits until an operation's background work has ended, and checks the members.
func (in *installation) settle() error {
	if err := inOrder(in.until(in.hasMembers), func() error { return in.awaitStatus(applied) }); err != nil {
		return err
	}
	for busy := (busyClock{in: in}); busy.quietFor() < quietTime; {
		if err := retry.Sleep(in.ctx, sampleInterval); err != nil {
			return err
		}
	}
	return in.await(in.hasMembers)
}
