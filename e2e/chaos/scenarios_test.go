package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/rules"
)

// lease is the default of `usher serve --lease`.
const lease = time.Second

// scenarios is the whole matrix.
func scenarios() map[string]plan {
	return map[string]plan{
		"kill-node":       {short: 3, long: 200, each: (*installation).killNode},
		"kill-server":     {short: 2, long: 10, each: (*installation).killServer},
		"freeze-node":     {short: 2, long: 20, each: (*installation).freezeNode},
		"rolling-restart": {short: 1, long: 5, each: (*installation).rollingRestart},
		"cut-node":        {short: 2, long: 10, each: (*installation).cutNode},
		"cut-servers":     {short: 2, long: 8, each: (*installation).cutServers, needs: needs{routes: true}},
		"step-down":       {short: 2, long: 10, each: (*installation).stepDowns},
		"lost-acks":       {short: 2, long: 10, each: (*installation).loseAcknowledgements},
		"full-disk":       {short: 1, long: 3, each: (*installation).fillDisk, needs: needs{smallDisk: true}},
		"rule-change":     {short: 2, long: 10, each: (*installation).changeRulesDuringFailover},
		"retries":         {short: 2, long: 5, each: (*installation).killNode, needs: needs{retries: true}},
		"loads":           {short: nodes + 2, long: 20, each: (*installation).loadThroughFault, needs: needs{model: true}},
		"slow-server":     {short: 2, long: 5, each: (*installation).slowServer},
		"burst":           {short: 1, long: 3, each: (*installation).burst},
	}
}

// killNode kills a node and starts it again at a random moment: sometimes
// while the others take its partitions over, sometimes long after.
func (in *installation) killNode() { in.restartKilled(in.anyNode()) }

func (in *installation) restartKilled(n *node) {
	in.say("kill %s", n.name)
	n.die()
	in.pause(in.between(0, 3*time.Second))
	n.start()
	in.awaitServing()
}

func (in *installation) killServer() {
	i := in.anyServer()
	in.say("kill server %d", i+1)
	in.servers.Server(i).Kill()
	in.pause(in.between(0, 5*time.Second))
	in.servers.Server(i).Start()
	in.servers.AwaitReady(in.t)
	in.awaitServing()
}

// freezeNode stops a node for longer than its lease: the others take its
// partitions over, and then both owners are alive at once.
func (in *installation) freezeNode() {
	n := in.anyNode()
	d := in.between(2*lease, 5*lease)
	in.say("freeze %s for %v", n.name, d.Round(time.Millisecond))
	n.freeze(d)
	in.awaitServing()
}

// rollingRestart stops and starts every node, one after the other.
func (in *installation) rollingRestart() {
	for _, n := range in.nodes {
		in.say("restart %s", n.name)
		n.Signal(in.t, syscall.SIGTERM)
		if code := n.End(in.t); code != 0 {
			in.t.Fatalf("%s: exit code %d\n%s", n.name, code, tail(n.Err.String()))
		}
		n.start()
		in.awaitServing()
	}
}

// cutNode pulls the cable between a node and all servers, or closes its
// connections again and again.
func (in *installation) cutNode() {
	n := in.anyNode()
	d := in.between(lease/2, 4*lease)
	switch in.random.IntN(3) {
	case 0:
		in.say("cut %s off for %v", n.name, d.Round(time.Millisecond))
		n.link.Cut()
		in.pause(d)
	case 1:
		in.say("refuse %s for %v", n.name, d.Round(time.Millisecond))
		n.link.Refuse()
		in.pause(d)
	default:
		in.say("reset %s for %v", n.name, d.Round(time.Millisecond))
		for end := time.Now().Add(d); time.Now().Before(end); {
			n.link.Reset()
			in.pause(100 * time.Millisecond)
		}
	}
	n.link.Heal()
	in.awaitServing()
}

// cutServers isolates one server from the two others; its clients still reach
// it.
func (in *installation) cutServers() {
	i := in.anyServer()
	d := in.between(time.Second, 8*time.Second)
	in.say("isolate server %d for %v", i+1, d.Round(time.Millisecond))
	in.servers.Isolate(i)
	in.pause(d)
	in.servers.Rejoin(i)
	in.servers.AwaitReady(in.t)
	in.awaitServing()
}

// stepDowns has stream after stream, and the cluster itself, change its
// leader.
func (in *installation) stepDowns() {
	in.say("leaders step down")
	for range 12 {
		switch in.random.IntN(5) {
		case 0:
			in.servers.MetaStepDown(in.t)
		case 1, 2:
			in.servers.StepDown(in.t, subject.StreamTransitions)
		default:
			in.servers.StepDown(in.t, subject.LogStream(in.random.IntN(*partition)))
		}
		in.pause(in.between(0, 500*time.Millisecond))
	}
	in.servers.AwaitReady(in.t)
	in.awaitServing()
}

// loseAcknowledgements drops a share of all responses to a node for a while: to publishes, reads and writes.
func (in *installation) loseAcknowledgements() {
	n := in.anyNode()
	d := in.between(3*time.Second, 6*time.Second)
	share := 0.05 + 0.45*in.random.Float64()
	in.say("lose %.0f %% of the answers to %s for %v", 100*share, n.name, d.Round(time.Millisecond))
	lost := loss{random: rand.New(rand.NewPCG(in.random.Uint64(), 2)), share: share}
	n.link.Set(servers.Downstream, servers.Fault{Lose: lost.loses})
	in.pause(d)
	n.link.Heal()
	in.say("%d answers were lost", lost.count.Load())
	if lost.count.Load() == 0 {
		in.t.Error("no answer was lost: the fault is none")
	}
	in.awaitServing()
}

type loss struct {
	mu     sync.Mutex
	random *rand.Rand
	share  float64
	count  atomic.Int64
}

func (l *loss) loses(m *servers.Message) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !strings.HasPrefix(m.Subject, "_") || l.random.Float64() >= l.share {
		return false
	}
	l.count.Add(1)
	return true
}

func (in *installation) slowServer() {
	i := in.anyServer()
	d := in.between(2*time.Second, 6*time.Second)
	in.say("server %d answers slowly for %v", i+1, d.Round(time.Millisecond))
	for _, n := range in.nodes {
		n.link.Server(i).Set(servers.Downstream, servers.Fault{Delay: 300 * time.Millisecond})
	}
	in.pause(d)
	for _, n := range in.nodes {
		n.link.Heal()
	}
	in.awaitServing()
}

// changeRulesDuringFailover applies other definitions right after a node was
// killed.
func (in *installation) changeRulesDuringFailover() {
	n := in.anyNode()
	in.say("kill %s and change the rules", n.name)
	n.die()
	in.pause(in.between(0, time.Second))
	least := 2 + in.edits%3
	definition := fmt.Sprintf(`audience: repeat-viewers
when: {event: Product Viewed, count: {gte: %d}, within: 3s}
---
audience: change-%d
when: {event: Product Viewed, where: {price: {gte: %d}}, within: lifetime}
`, least, in.edits, 100*in.edits)
	parsed, err := rules.Parse("change.yaml", []byte(definition))
	if err != nil {
		in.t.Fatal(err)
	}
	in.apply(parsed)
	in.pause(in.between(0, time.Second))
	n.start()
	in.awaitServing()
}

// burstFactor is how much faster than usual the producers are in a burst.
const burstFactor = 10

// burst has the producers send ten times as fast, for a while or to the end.
func (in *installation) burst() {
	in.say("a burst of %d events a second", burstFactor**rate)
	in.producers.speed.Store(int64(burstFactor * *rate))
	in.pause(in.between(2*time.Second, 5*time.Second))
	in.producers.speed.Store(int64(*rate))
}

// diskSize is that of the disk that can be filled.
const diskSize = "256m"

// shrinkDisk moves one server to a small tmpfs. It recovers its data from the other replicas.
func (in *installation) shrinkDisk() {
	in.t.Helper()
	s := in.servers.Server(0)
	s.Stop()
	if err := os.RemoveAll(s.Store); err != nil {
		in.t.Fatal(err)
	}
	if err := os.MkdirAll(s.Store, 0o750); err != nil {
		in.t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", s.Store, "tmpfs", 0, "size="+diskSize); err != nil {
		in.t.Fatalf("mount a small disk: %v; this scenario needs to be root", err)
	}
	in.t.Cleanup(func() {
		s.Kill()
		if err := syscall.Unmount(s.Store, 0); err != nil {
			in.t.Errorf("unmount the small disk: %v", err)
		}
	})
	s.Start()
	in.servers.AwaitReady(in.t)
}

// fillDisk fills the small disk for a while. The server stops storing until it is restarted.
func (in *installation) fillDisk() {
	s := in.servers.Server(0)
	ballast := filepath.Join(s.Store, "ballast")
	in.say("fill the disk of server 1")
	f, err := os.Create(ballast)
	if err != nil {
		in.t.Fatal(err)
	}
	block := make([]byte, 1<<16)
	for err == nil {
		_, err = f.Write(block)
	}
	if !strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
		in.t.Fatalf("fill the disk: %v", err)
	}
	_ = f.Close() // it is full
	in.pause(in.between(3*time.Second, 8*time.Second))
	if err := os.Remove(ballast); err != nil {
		in.t.Fatal(err)
	}
	s.Stop()
	s.Start()
	in.servers.AwaitReady(in.t)
	in.awaitServing()
}
