//go:build life

package life

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	partitions = 16 // the default
	// checkpointEvery is the longest interval between a partition's checkpoints.
	checkpointEvery = 30 * time.Second
	// jobTimeout bounds a command or a probe, whose work may grow with the installation.
	jobTimeout = time.Hour

	// The bytes between two samples of the heap profile. A dense one takes CPU time.
	sparseProfile, denseProfile = 64 << 10, 1 << 10
)

// process is a node with an embedded server and a clock of its own.
type process struct {
	b            *testing.B
	name         string
	binary, data string
	clock        *program.Clock
	ahead        time.Duration

	program *program.Program
	nc      *nats.Conn
	js      jetstream.JetStream
	client  *usher.Client
}

func (p *process) must(err error) {
	p.b.Helper()
	if err != nil {
		p.b.Fatalf("%s: %v", p.name, err)
	}
}

func (p *process) await(check func() error) {
	p.b.Helper()
	testutil.Eventually(p.b, func() error {
		if err := check(); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		return nil
	})
}

func (p *process) command(variable string, args ...string) *program.Program {
	cmd := exec.Command(p.binary, args...)
	cmd.Env = []string{variable, p.clock.Variable()}
	started := program.Start(p.b, cmd)
	started.Timeout = jobTimeout
	return started
}

// run runs a command that must succeed, and returns its output and CPU time.
func (p *process) run(args ...string) (string, time.Duration) {
	cmd := p.command("USHER_NATS="+p.nc.ConnectedUrl(), args...)
	if code := cmd.End(p.b); code != 0 {
		p.b.Fatalf("%s: usher %v: got exit code %d, want 0\n%s%s", p.name, args, code, cmd.Out, cmd.Err)
	}
	return cmd.Out.String(), cmd.CPU(p.b)
}

// start starts the node, and waits until it has evaluated its logs.
func (p *process) start(profileRate int) {
	n := program.StartNode(p.b, program.NodeConfig{
		Binary: p.binary, Data: p.data, HTTP: program.AnyPort, Timeout: jobTimeout,
		Env: []string{fmt.Sprint("GODEBUG=memprofilerate=", profileRate), p.clock.Variable()},
	})
	p.program = n.Program
	var err error
	p.nc, err = nats.Connect(n.NATS)
	p.must(err)
	p.b.Cleanup(p.nc.Close)
	p.js, err = jetstream.New(p.nc, jetstream.WithDefaultTimeout(testutil.Timeout))
	p.must(err)
	p.client, err = usher.FromConn(p.nc)
	p.must(err)
	p.b.Cleanup(p.client.Close)
	p.awaitEvaluated()
	p.await(func() error {
		_, err := p.nc.Request("life.cpu", nil, jobTimeout)
		return err
	})
}

// stop ends the node, which must have run undisturbed.
func (p *process) stop(signal syscall.Signal) {
	if got := p.status().Total.Takeovers; got != partitions {
		p.b.Errorf("%s: takeovers: got %d, want %d; the machine is too busy to measure", p.name, got, partitions)
	}
	p.nc.Close()
	p.program.Signal(p.b, signal)
	if code := p.program.End(p.b); code != 0 && signal != syscall.SIGKILL {
		p.b.Fatalf("%s: the stopped node: got exit code %d, want 0\n%s", p.name, code, p.program.Err)
	}
	if lines := regexp.MustCompile(`.*(ERROR|alarm=).*`).FindAllString(p.program.Err.String(), 10); lines != nil {
		p.b.Errorf("%s logged:\n%s", p.name, strings.Join(lines, "\n"))
	}
}

// probe runs one of the probes in testdata/bus.go, and decodes its result into value.
func (p *process) probe(name string, value any) {
	response, err := p.nc.Request("life."+name, nil, jobTimeout)
	p.must(err)
	if value != nil {
		p.must(json.Unmarshal(response.Data, value))
	}
}

// cpu returns the node's CPU time since its start.
func (p *process) cpu() (d time.Duration) {
	p.probe("cpu", &d)
	return d
}

func (p *process) status() *node.ClusterStatus {
	status, err := node.Status(p.b.Context(), p.nc)
	p.must(err)
	return status
}

// now returns the node's time, without a monotonic reading.
func (p *process) now() time.Time { return time.Now().Round(0).Add(p.ahead) }

// skip moves the clock forward, and makes the partitions notice.
func (p *process) skip(d time.Duration) {
	p.ahead += d.Truncate(time.Second)
	p.clock.Set(p.b, p.ahead)
	p.probe("wake", nil)
}

func (p *process) skipTo(at time.Time) {
	if late := p.now().Sub(at); late > 0 {
		p.b.Fatalf("%s: the last phase ended %v too late for the day's schedule; use fewer visitors", p.name, late)
	}
	p.skip(at.Sub(p.now()))
}

func (p *process) awaitEvaluated() {
	p.await(func() error {
		if lag := p.status().Total.Lag; lag > 0 { // cheaper for the node than the whole check
			return fmt.Errorf("unread messages: got %d, want 0", lag)
		}
		return aged.Evaluated(p.b.Context(), p.nc)
	})
}

// awaitDeadlines waits until every deadline that is due now has fired.
func (p *process) awaitDeadlines() {
	now := p.now().UnixMilli()
	p.await(func() error {
		var deadlines []int64
		p.probe("deadlines", &deadlines)
		if earliest := slices.Min(deadlines); earliest <= now {
			return fmt.Errorf("the earliest deadline: got %d, want one after %d", earliest, now)
		}
		return nil
	})
}

// checkpoint waits until all messages are evaluated, and their users saved.
func (p *process) checkpoint() {
	p.awaitEvaluated()
	var skipped time.Time
	p.await(func() error {
		if time.Since(skipped) > 3*time.Second { // again, if a round was already under way
			p.skip(checkpointEvery)     // which begins a round
			p.skip(checkpointEvery / 2) // over which its saves are spread
			skipped = time.Now()
		}
		for _, s := range p.status().Partitions {
			if s.CheckpointSeq < s.Seq {
				return fmt.Errorf("checkpoint %d: got %d, want %d", s.Partition, s.CheckpointSeq, s.Seq)
			}
		}
		return nil
	})
}
