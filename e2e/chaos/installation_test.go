package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/feed"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	nodes = 3
	// idle ends sessions soon enough for the tests to wait for them.
	idle = 6 * time.Second
	// waitMax is the timeout of every wait. It allows for the recovery from a fault.
	waitMax = testutil.Timeout + time.Minute
	// step is the polling interval.
	step = 50 * time.Millisecond
)

// binary is the usher program, built once.
var binary = sync.OnceValues(func() (string, error) { return program.Build("../../cmd/usher") })

// installation is one cluster of servers and nodes under test.
type installation struct {
	t       *testing.T
	random  *rand.Rand
	began   time.Time
	servers *servers.Cluster
	nodes   []*node
	nc      *nats.Conn // of an operator, bypassing the proxies
	conn    *bus.Conn  // of a node's user, bypassing the proxies
	faults  int
	needs   needs

	producers *producers
	consumer  *consumer
	feed      *feed.Feed // nil without needs.model
	edits     int
}

// node is one usher process, running or ended.
type node struct {
	in   *installation
	name string
	dir  string // of its local copy
	link *servers.Link
	down bool // it was killed and is not to run
	*program.Program
}

// install starts three servers and three nodes and waits until they serve.
func install(t *testing.T, random *rand.Rand, needs needs) *installation {
	t.Helper()
	config := servers.Config{Servers: 3, Partitions: *partition, ProxyRoutes: needs.routes}
	in := &installation{
		t: t, random: random, began: time.Now(), needs: needs,
		servers: servers.Start(t, config),
	}
	if needs.model {
		in.feed = feed.New(t, random)
	}
	if needs.smallDisk {
		in.shrinkDisk()
	}
	in.nc = in.servers.Connect(t, "operator")
	for i := range nodes {
		n := &node{in: in, name: "node" + strconv.Itoa(i+1), dir: t.TempDir(), link: in.servers.NewLink(t)}
		in.nodes = append(in.nodes, n)
		n.start()
		if i == 0 {
			in.awaitServing() // it installs, the others find it installed
			in.connect()
			in.apply(definitions(t))
		}
	}
	in.awaitServing()
	if needs.model {
		in.command("operator", "apply", in.feed.Definitions())
	}
	in.say("three servers and three nodes serve %d partitions", *partition)
	return in
}

func (in *installation) connect() {
	in.t.Helper()
	var err error
	in.conn, err = bus.Connect(in.t.Context(), bus.Config{URL: in.servers.URL(), User: "usher", Password: "usher"})
	if err != nil {
		in.t.Fatal(err)
	}
	in.t.Cleanup(in.conn.Close)
}

// drainMax is long: the machine of a long run is at its limit.
const drainMax = 5 * time.Minute

func (n *node) start() {
	n.in.t.Helper()
	path, err := binary()
	if err != nil {
		n.in.t.Fatal(err)
	}
	n.down = false
	flags := []string{
		"--name", n.name, "--partitions", strconv.Itoa(*partition), "--replicas", "3",
		"--idle", idle.String(), "--drain-timeout", drainMax.String(),
		"--local-copy", n.dir, "--sessions-max", strconv.Itoa(max(100, *users/20)),
	}
	if n.in.feed != nil {
		flags = append(flags, n.in.feed.Flags()...)
	}
	n.Program = program.LaunchNode(n.in.t, program.NodeConfig{Binary: path, NATS: n.link.URL(), Timeout: 2 * drainMax, Flags: flags})
}

// die kills the process.
func (n *node) die() {
	n.down = true
	n.Kill(n.in.t)
}

// freeze suspends the process for a while, without its noticing.
func (n *node) freeze(d time.Duration) {
	n.Signal(n.in.t, syscall.SIGSTOP)
	n.in.pause(d)
	n.Signal(n.in.t, syscall.SIGCONT)
}

// mustRun fails the test if the process has ended by itself.
func (n *node) mustRun() {
	n.in.t.Helper()
	if !n.down && !n.Running() {
		n.in.t.Fatalf("%s ended by itself (%v):\n%s", n.name, n.Cmd.ProcessState, tail(n.Err.String()))
	}
}

// tail is the end of a long text.
func tail(text string) string {
	const most = 8000
	return text[max(0, len(text)-most):]
}

// pause lets the faults of a scenario last.
func (in *installation) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-in.t.Context().Done():
	}
}

// between is a random duration.
func (in *installation) between(least, most time.Duration) time.Duration {
	return least + time.Duration(in.random.Int64N(int64(most-least)))
}

// anyNode is a random node.
func (in *installation) anyNode() *node { return in.nodes[in.random.IntN(len(in.nodes))] }

// anyServer is the index of a random server.
func (in *installation) anyServer() int { return in.random.IntN(in.servers.Len()) }

// heal ends every remaining fault, and starts the processes that are down.
func (in *installation) heal() {
	in.t.Helper()
	for i := range in.servers.Len() {
		if !in.servers.Server(i).Running() {
			in.servers.Server(i).Start()
		}
		if in.needs.routes {
			in.servers.Rejoin(i)
		}
	}
	in.servers.AwaitReady(in.t)
	for _, n := range in.nodes {
		n.link.Heal()
		if !n.Running() {
			n.start()
		}
	}
	in.awaitServing()
}

// status is the part of the cluster's status that these tests read.
type status struct {
	Ready      bool
	Members    []struct{ Name string }
	Partitions []struct {
		Partition int
		Owner     string
		State     string
		End       uint64
	}
	Total struct{ Lag, Unacknowledged uint64 }
}

func (in *installation) status() (*status, error) {
	ctx, cancel := context.WithTimeout(in.t.Context(), 3*time.Second)
	defer cancel()
	m, err := in.nc.RequestWithContext(ctx, "usher.status", nil)
	if err != nil {
		return nil, err
	}
	if code := m.Header.Get("Nats-Service-Error-Code"); code != "" {
		return nil, fmt.Errorf("status: %s %s", code, m.Header.Get("Nats-Service-Error"))
	}
	var s status
	return &s, json.Unmarshal(m.Data, &s)
}

// serving returns an error unless every partition is served.
func (in *installation) serving() error {
	s, err := in.status()
	if err != nil {
		return err
	}
	running := 0
	for _, n := range in.nodes {
		if n.Program != nil && n.Running() {
			running++
		}
	}
	if len(s.Members) != running {
		return fmt.Errorf("%d members of %d", len(s.Members), running)
	}
	served := 0
	for _, p := range s.Partitions {
		if p.State != "serving" {
			return fmt.Errorf("partition %d is %s at %q", p.Partition, p.State, p.Owner)
		}
		served++
	}
	if served != *partition || !s.Ready {
		return fmt.Errorf("%d partitions of %d are served, ready: %t", served, *partition, s.Ready)
	}
	return nil
}

// awaitServing waits until every running node has joined and every partition is served.
func (in *installation) awaitServing() {
	in.t.Helper()
	in.await("all is served", in.serving)
}

func (in *installation) await(what string, check func() error) {
	in.t.Helper()
	deadline := time.After(waitMax)
	tick := time.NewTicker(step)
	defer tick.Stop()
	for {
		for _, n := range in.nodes {
			n.mustRun()
		}
		err := check()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			in.t.Fatalf("waited %v until %s: %v\n%s", waitMax, what, err, in.lastWords())
		}
	}
}

func (in *installation) lastWords() string {
	text := ""
	for _, n := range in.nodes {
		if n.Program != nil {
			text += "== " + n.name + "\n" + tail(n.Err.String()) + "\n"
		}
	}
	return text
}

// awaitQuiet waits until the logs are read and no deadline is left: they have not grown for longer than the
// longest deadline.
func (in *installation) awaitQuiet() {
	in.t.Helper()
	var end uint64
	since := time.Now()
	in.await("all is quiet", func() error {
		if err := in.serving(); err != nil {
			since = time.Now()
			return err
		}
		s, err := in.status()
		if err != nil {
			since = time.Now()
			return err
		}
		var sum uint64
		for _, p := range s.Partitions {
			sum += p.End
		}
		if sum != end || s.Total.Lag > 0 || s.Total.Unacknowledged > 0 {
			since, end = time.Now(), sum
		}
		if time.Since(since) < idle+2*time.Second {
			return fmt.Errorf("%d messages, lag %d, %d unacknowledged", sum, s.Total.Lag, s.Total.Unacknowledged)
		}
		return nil
	})
}

// apply applies definitions, which may take some attempts.
func (in *installation) apply(definitions []*audience.Definition) {
	in.t.Helper()
	in.await("the definitions are applied", func() error {
		ctx, cancel := context.WithTimeout(in.t.Context(), attemptMax)
		defer cancel()
		_, err := in.conn.Definitions().Apply(ctx, definitions, bus.ApplyOptions{})
		return err
	})
	in.edits++
}

// audit audits the stored results. event is as in [stored.Installation].
func (in *installation) audit(event func(payload []byte)) *stored.Report {
	in.t.Helper()
	audited := stored.Installation{Partitions: *partition, Idle: audience.Millis(idle.Milliseconds()), Event: event}
	testutil.Must(in.t, audited.ReadRevisions(in.t.Context(), in.conn.Definitions()))
	report, err := stored.Judge(in.t.Context(), in.conn.NATS(), audited)
	testutil.Must(in.t, err)
	in.t.Logf("%d messages, %d transitions, %d of them by time alone and %d by signing in, of %d the auditor is not certain; from storage to transition p50 %v p99 %v; slowest: %s",
		report.Messages, report.Transitions, report.ByTime, report.Merged, report.Uncertain,
		report.Quantile(0.5).Round(time.Microsecond), report.Quantile(0.99).Round(time.Microsecond), report.Slowest)
	if in.feed != nil {
		in.t.Logf("%d loads, with %d transitions as news and %d silent ones", report.Loads, report.ByNews, report.BySilentLoad)
	}
	in.t.Log(report)
	fmt.Printf("%s: %s\n", in.t.Name(), report)
	if len(report.Shown) > 0 {
		in.t.Errorf("%v; the first:\n%s", report.Differences, join(report.Shown))
	}
	return report
}

// judge audits the stored results, and compares them with what the producers have sent and the consumer has got.
func (in *installation) judge() *stored.Report {
	in.t.Helper()
	p := in.producers
	seen := make([]bool, p.total)
	report := in.audit(func(payload []byte) { note(seen, payload) })
	missing := 0
	for _, ok := range seen {
		if !ok {
			missing++
		}
	}
	if missing > 0 {
		in.t.Errorf("%d of %d acknowledged events are in no log", missing, p.total)
	}
	if got := in.consumer.finish(); got != report.Transitions {
		in.t.Errorf("the durable consumer got %d of %d transitions", got, report.Transitions)
	}
	if report.Transitions < p.total/4 || report.ByTime < p.total/20 || report.Merged < p.total/50 {
		in.t.Errorf("too tame: %d transitions, %d by time and %d by signing in, of %d events", report.Transitions, report.ByTime, report.Merged, p.total)
	}
	return report
}

// TestMain runs the tests, and removes the binary at the end.
func TestMain(m *testing.M) {
	code := m.Run()
	if path, err := binary(); err == nil {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(code)
}
