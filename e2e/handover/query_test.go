package handover

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
)

// inspection is the part of a response that these tests read.
type inspection struct {
	Partition   int
	Key         string
	Session     struct{ Events int }
	Memberships []struct{ Audience string }
}

// ask sends a query about a key. code is set for an error response.
func ask(nc *nats.Conn, on, key string) (in inspection, code string, err error) {
	m, err := nc.Request(on, fmt.Appendf(nil, `{"key":%q,"audience":"lit"}`, key), 20*time.Second)
	if err != nil {
		return in, "", err
	}
	if code := m.Header.Get("Nats-Service-Error-Code"); code != "" {
		return in, code + " " + m.Header.Get("Nats-Service-Error"), nil
	}
	if strings.HasSuffix(on, "explain") {
		return in, "", nil
	}
	return in, "", json.Unmarshal(m.Data, &in)
}

// asking queries users continuously, and checks that no response is older than the state known before its
// query. A query that is refused because of a timeout does not count.
func (l *load) asking(nc *nats.Conn) (stop func() int) {
	end := make(chan struct{})
	var running sync.WaitGroup
	asked := 0
	running.Go(func() {
		for i := 0; ; i = (i + 7) % len(l.users) {
			select {
			case <-end:
				return
			default:
			}
			least := l.seen(i)
			in, code, err := ask(nc, "usher.session", l.users[i].key)
			if err == nil && strings.HasPrefix(code, "503") {
				continue
			}
			asked++
			if err != nil || code != "" || in.Partition != l.users[i].partition || in.Key != l.users[i].key || in.Session.Events < least {
				l.t.Errorf("asked about %s after %d events: %+v %s %v", l.users[i].key, least, in, code, err)
				return
			}
		}
	})
	return func() int {
		close(end)
		running.Wait()
		return asked
	}
}

// TestQuestions queries all users through any node, while partitions move.
func TestQuestions(t *testing.T) {
	s := newSite(t)
	s.start("a")
	s.await(nil)
	l := s.load()
	l.warm()
	stop := l.flow()
	stopAsking := l.asking(s.nc)
	for range 2 {
		b := s.start("b")
		s.await(func(owners []string) bool { return strings.Contains(strings.Join(owners, " "), "b") })
		b.Signal(t, syscall.SIGTERM)
		if code := b.End(t); code != 0 {
			t.Errorf("the node that was asked to stop: exit code %d\n%s", code, b.Err)
		}
	}
	asked := stopAsking()
	stop()
	l.settle()
	l.check()
	if asked < 10 {
		t.Errorf("only %d questions were asked", asked)
	}
	t.Logf("%d questions while partitions moved", asked)
}

// TestQuestionsFromAnywhere checks how two nodes route queries to each other.
func TestQuestionsFromAnywhere(t *testing.T) {
	s := newSite(t)
	s.start("a")
	b := s.start("b")
	evenly := func(owners []string) bool {
		return strings.Count(strings.Join(owners, " "), "a") == *partitions/2 && !slices.Contains(owners, "")
	}
	owners := s.await(evenly)
	l := s.load()
	l.warm()
	ids := s.members()
	node := s.servers.Connect(t, "usher")
	for i := range 20 {
		key, owner := l.users[i].key, owners[l.users[i].partition]
		for range 4 { // whichever node takes it
			if in, code, err := ask(s.nc, "usher.session", key); err != nil || code != "" || len(in.Memberships) != 1 {
				t.Errorf("%s: %+v %s %v, want a member of one audience", key, in, code, err)
			}
			if _, code, err := ask(s.nc, "usher.explain", key); err != nil || code != "" {
				t.Errorf("explain %s: %s %v", key, code, err)
			}
		}
		for name, id := range ids {
			_, code, err := ask(node, subject.NodeRequest(id, "session"), key)
			if err != nil || (code == "") != (name == owner) || code != "" && !strings.HasPrefix(code, "503") {
				t.Errorf("node %s about %s, which %s owns: %s %v", name, key, owner, code, err)
			}
		}
	}
	s.run("explain", "lit", l.users[0].key)
	s.run("forget", l.users[1].key)
	if out := s.run("inspect", l.users[1].key); !strings.Contains(out, "unknown user") {
		t.Errorf("inspect after forget: %s", out)
	}

	b.Signal(t, syscall.SIGSTOP)
	s.await(func(owners []string) bool { return !slices.Contains(owners, "b") })
	for i := 2; i < 6; i++ {
		if out := s.run("inspect", l.users[i].key); !strings.Contains(out, "member of lit") {
			t.Errorf("inspect while a node is frozen: %s", out)
		}
	}
	b.Signal(t, syscall.SIGCONT)
	s.await(func(now []string) bool { return slices.Equal(now, owners) }) // the same nodes give the same placement
	if got := s.members()["b"]; got == ids["b"] {
		t.Errorf("the node that was frozen came back with its old identity %s", got)
	}
	b.Await(t, b.Err, "rejoined the cluster")
	if out := s.run("status"); !strings.Contains(out, "2 nodes: ready") {
		t.Errorf("status:\n%s", out)
	}
}

// members returns the nodes' ids by name.
func (s *site) members() map[string]string {
	s.t.Helper()
	m, err := s.nc.Request("usher.status", nil, 10*time.Second)
	if err != nil {
		s.t.Fatal(err)
	}
	var answer struct{ Members []struct{ Name, ID string } }
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		s.t.Fatal(err)
	}
	ids := map[string]string{}
	for _, m := range answer.Members {
		ids[m.Name] = m.ID
	}
	return ids
}

// run runs a command to its end and returns its output.
func (s *site) run(args ...string) string {
	s.t.Helper()
	p := s.command(args...)
	if code := p.End(s.t); code != 0 {
		s.t.Errorf("usher %s: exit code %d\n%s", strings.Join(args, " "), code, p.Err)
	}
	return p.Out.String()
}

// command starts a command as an operator.
func (s *site) command(args ...string) *program.Program {
	s.t.Helper()
	path, err := usher()
	if err != nil {
		s.t.Fatal(err)
	}
	return program.Start(s.t, exec.Command(path, append(args, "--nats", s.servers.URL(), "--user", "operator", "--password", "operator")...))
}

// TestEmbedded has a node join one with an embedded server.
func TestEmbedded(t *testing.T) {
	path, err := usher()
	if err != nil {
		t.Fatal(err)
	}
	serve := func(args ...string) *program.Program {
		return program.LaunchNode(t, program.NodeConfig{Binary: path, Flags: args})
	}
	folder := t.TempDir()
	first := serve("--listen", "127.0.0.1:0", "--data", folder, "--partitions", "4", "--name", "first")
	url := first.AwaitReady(t).NATS
	second := serve("--nats", url, "--name", "second")
	second.Await(t, second.Err, "second, one of 2")
	second.Kill(t)

	// The first node is killed and restarts at once. It does not wait for the nodes that its server still has
	// records of.
	first.Signal(t, syscall.SIGKILL)
	<-first.Ended
	again := serve("--listen", "127.0.0.1:0", "--data", folder, "--name", "first")
	again.Await(t, again.Err, "first, one of 1")
}

// TestEditBesideFrozen changes definitions while one of two nodes is frozen, whose partitions
// go to the other, and while both are, until one is back. The server pings rarely, or it would
// soon disconnect them, and they would count as stopped.
func TestEditBesideFrozen(t *testing.T) {
	s := newEditedSite(t, func(_, text string) string {
		return strings.Replace(text, `ping_interval: "2s"`, `ping_interval: "2m"`, 1)
	})
	a, b := s.start("a"), s.start("b")
	s.await(func(owners []string) bool { return slices.Contains(owners, "a") && slices.Contains(owners, "b") })
	l := s.load()
	l.warm()
	apply := func(least int, args ...string) *program.Program {
		file := filepath.Join(t.TempDir(), "edit.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "audience: busy\nwhen: {type: identify, count: {gte: %d}, within: lifetime}\n", least), 0o600); err != nil {
			t.Fatal(err)
		}
		return s.command(append([]string{"apply", file}, args...)...)
	}
	ends := func(p *program.Program, words string) {
		t.Helper()
		if code := p.End(t); code != 0 || !strings.Contains(p.Err.String(), words) {
			t.Errorf("apply: exit code %d, want %q\n%s%s", code, words, p.Out, p.Err)
		}
	}
	everybody := fmt.Sprintf("busy: 0 members; %d enter, 0 leave", *users)
	b.Signal(t, syscall.SIGSTOP)
	ends(apply(1, "--dry-run"), everybody)
	b.Signal(t, syscall.SIGCONT)
	b.Await(t, b.Err, "rejoined the cluster")
	b.Signal(t, syscall.SIGSTOP)
	ends(apply(1), everybody)

	a.Signal(t, syscall.SIGSTOP)
	waiting := apply(2, "--yes", "--count=false")
	waiting.Await(t, waiting.Err, "is stored, but no node responds")
	a.Signal(t, syscall.SIGCONT)
	ends(waiting, "revision 3 active on ")
	b.Signal(t, syscall.SIGCONT)
}
