package handover

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	users      = flag.Int("users", 400, "users with an active session")
	rate       = flag.Int("rate", 400, "events per second")
	partitions = flag.Int("partitions", 16, "partitions of the installation")
	calm       = flag.Duration("calm", 200*time.Millisecond, "how long to measure before and after each change")
	stormy     = flag.Bool("storm", false, "at the kill every user of the node sends an event at once, instead of some at the rate")
)

// usher builds the program once.
var usher = sync.OnceValues(func() (string, error) { return program.Build("../../cmd/usher") })

// site is one server with some nodes.
type site struct {
	t       *testing.T
	servers *servers.Cluster
	nc      *nats.Conn
	folder  string
	copies  string // has the local copy of each node
}

func newSite(t *testing.T) *site {
	t.Helper()
	return newEditedSite(t, nil)
}

// newEditedSite is newSite with an edit of the server's configuration.
func newEditedSite(t *testing.T, edit func(name, text string) string) *site {
	t.Helper()
	s := &site{t: t, servers: servers.Start(t, servers.Config{Servers: 1, Partitions: *partitions, Edit: edit}), folder: t.TempDir(), copies: t.TempDir()}
	s.nc = s.servers.Connect(t, "operator")
	if err := os.WriteFile(filepath.Join(s.folder, "lamp.yaml"), []byte(lamp), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

// start starts a node and waits until it is ready.
func (s *site) start(name string) *program.Program {
	s.t.Helper()
	path, err := usher()
	if err != nil {
		s.t.Fatal(err)
	}
	p := program.StartNode(s.t, program.NodeConfig{Binary: path, NATS: s.servers.URL(), Flags: []string{
		"--local-copy", filepath.Join(s.copies, name), "--name", name, "--partitions", strconv.Itoa(*partitions),
		"--audiences", s.folder, "--sessions-max", strconv.Itoa(2 * *users),
	}}).Program
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("node %s (running: %t) logged:\n%s", name, p.Running(), p.Err)
		}
	})
	return p
}

// logTotals logs the nodes' counters, which tell an event that was not evaluated from a transition that was missed.
func (s *site) logTotals() {
	var status struct{ Total json.RawMessage }
	m, err := s.nc.Request("usher.status", nil, 10*time.Second)
	if err == nil {
		err = json.Unmarshal(m.Data, &status)
	}
	s.t.Logf("the nodes' totals: %s, %v", status.Total, err)
}

// owners returns the node that serves each partition, and whether all are served.
func (s *site) owners() (owners []string, served bool) {
	m, err := s.nc.Request("usher.status", nil, 2*time.Second)
	if err != nil || m.Header.Get("Nats-Service-Error-Code") != "" {
		return nil, false
	}
	var answer struct {
		Ready      bool
		Partitions []struct {
			Owner, State string
			Revision     uint64
		}
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		s.t.Fatalf("status: %v\n%s", err, m.Data)
	}
	served = answer.Ready && len(answer.Partitions) == *partitions
	for _, p := range answer.Partitions {
		owners = append(owners, p.Owner)
		served = served && p.State == "serving" && p.Revision > 0
	}
	return owners, served
}

// behind describes how far a node's checkpoints lag behind its work.
func (s *site) behind(node string) string {
	s.t.Helper()
	m, err := s.nc.Request("usher.status", nil, testutil.Timeout)
	if err != nil {
		s.t.Fatal(err)
	}
	var answer struct {
		Partitions []struct {
			Owner           string
			Seq, Checkpoint uint64
			CheckpointAge   int64
		}
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		s.t.Fatal(err)
	}
	var messages uint64
	var age int64
	for _, p := range answer.Partitions {
		if p.Owner == node {
			messages += p.Seq - p.Checkpoint
			age = max(age, p.CheckpointAge)
		}
	}
	return fmt.Sprintf("%d messages above its checkpoints, the oldest %v old", messages, time.Duration(age)*time.Millisecond)
}

// await waits until all partitions are served and holds, if not nil, is true.
func (s *site) await(holds func(owners []string) bool) []string {
	s.t.Helper()
	deadline, tick := time.After(testutil.Timeout), time.NewTicker(20*time.Millisecond)
	defer tick.Stop()
	for {
		owners, served := s.owners()
		if served && (holds == nil || holds(owners)) {
			return owners
		}
		select {
		case <-tick.C:
		case <-deadline:
			s.t.Fatalf("not served after %v: %v", testutil.Timeout, owners)
		}
	}
}

// moved returns the partitions whose owner has changed.
func moved(before, after []string) map[int]bool {
	out := map[int]bool{}
	for p := range before {
		if before[p] != after[p] {
			out[p] = true
		}
	}
	return out
}

func (s *site) load() *load {
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.logTotals()
		}
	})
	return newLoad(s.t, func() *nats.Conn { return s.servers.Connect(s.t, "usher") }, *users)
}

// TestPlanned has a node join and leave again under load.
func TestPlanned(t *testing.T) {
	s := newSite(t)
	s.start("a")
	s.await(nil)
	l := s.load()
	l.warm()
	l.take()
	stop := l.flow()
	s.pause(*calm)
	before := s.await(nil)
	t.Logf("%d users, %d events/s, before: %s", *users, *rate, spread(l.take()))

	from := time.Now()
	b := s.start("b")
	after := s.await(func(owners []string) bool { return len(moved(before, owners)) > *partitions/4 })
	to := time.Now()
	s.pause(*calm)
	moves := moved(before, after)
	samples := l.take()
	t.Logf("join, %d partitions moved within %v: their users, %s; others, %s", len(moves), to.Sub(from).Round(time.Millisecond),
		spread(l.between(samples, from, to, moves)), spread(l.others(samples, from, to, moves)))

	from = time.Now()
	b.Signal(t, syscall.SIGTERM)
	if code := b.End(t); code != 0 {
		t.Errorf("the node that was asked to stop: exit code %d\n%s", code, b.Err)
	}
	s.await(func(owners []string) bool { return len(moved(before, owners)) == 0 })
	to = time.Now()
	s.pause(*calm)
	samples = l.take()
	t.Logf("leave, %d partitions moved within %v: their users, %s", len(moves), to.Sub(from).Round(time.Millisecond), spread(l.between(samples, from, to, moves)))
	stop()
	l.settle()
	l.check()
}

// TestKill kills one of two nodes.
func TestKill(t *testing.T) {
	s := newSite(t)
	s.start("a")
	b := s.start("b")
	owners := s.await(func(owners []string) bool { return len(moved(owners, make([]string, len(owners)))) == *partitions })
	theirs := map[int]bool{}
	for p, owner := range owners {
		theirs[p] = owner == "b"
	}
	l := s.load()
	l.warm()
	var bs []int
	for i, u := range l.users {
		if theirs[u.partition] {
			bs = append(bs, i)
		}
	}
	l.take()
	stop := func() {}
	if !*stormy {
		stop = l.flow()
		s.pause(*calm)
	}
	behind := s.behind("b")
	from := time.Now()
	b.Kill(t)
	if *stormy {
		l.storm(bs)
		l.settle()
	}
	s.await(func(owners []string) bool { return owners[0] == "a" })
	to := time.Now()
	s.pause(*calm)
	stop()
	l.settle()
	samples := l.take()
	t.Logf("killed a node with %d sessions, %s; all is served %v later: its users, %s; others, %s", len(bs), behind, to.Sub(from).Round(time.Millisecond),
		spread(l.between(samples, from, to, theirs)), spread(l.others(samples, from, to, theirs)))
	l.check()
}

// pause lets the load go on for a while.
func (s *site) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.t.Context().Done():
	}
}

// TestMain removes the program that was built.
func TestMain(m *testing.M) {
	flag.Parse()
	code := m.Run()
	if path, err := usher(); err == nil {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			code = 1
		}
	}
	os.Exit(code)
}
