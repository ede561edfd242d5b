package cluster_test

import (
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
)

const partitions = 16

// echo responds with the request.
type echo struct{}

func (echo) Receive(ctx actor.Context) {
	if s, ok := ctx.Message().(string); ok {
		ctx.Respond("echo " + s)
	}
}

func props() *actor.Props { return actor.PropsFromProducer(func() actor.Actor { return echo{} }) }

func join(t *testing.T, c cluster.Config) *cluster.Member {
	t.Helper()
	c.Partitions = partitions
	m, err := cluster.New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Join(t.Context(), "session", props(), "door"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Leave)
	return m
}

func TestAloneOwnsAll(t *testing.T) {
	t.Parallel()
	m := join(t, cluster.Config{Name: "one"})
	want := slices.Repeat([]string{"one"}, partitions)
	if got := m.Owners(); !slices.Equal(got, want) {
		t.Errorf("owners: got %v, want %v", got, want)
	}
	if _, err := m.System().Root.SpawnNamed(props(), "door"); err != nil {
		t.Fatal(err)
	}
	pid, err := m.Locate("session", "user 1")
	if err != nil {
		t.Fatal(err)
	}
	got, err := m.System().Root.RequestFuture(pid, "hello", 10*time.Second).Result()
	if err != nil || got != "echo hello" {
		t.Errorf("ask the located actor: got %v, %v, want echo hello", got, err)
	}
	for _, q := range [][2]string{{"other", "user"}, {"session", ""}} {
		if pid, err := m.Locate(q[0], q[1]); !errors.Is(err, cluster.ErrNotLocated) {
			t.Errorf("locate %q %q: got %v, %v, want ErrNotLocated", q[0], q[1], pid, err)
		}
	}
}

func TestListensOnLoopbackUntilItLeaves(t *testing.T) {
	t.Parallel()
	m := join(t, cluster.Config{})
	address := m.System().Address()
	host, _, err := net.SplitHostPort(address)
	if err != nil || host != "127.0.0.1" {
		t.Fatalf("address: got %q, %v, want one of 127.0.0.1", address, err)
	}
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("dial before leaving: %v", err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	if err := m.Join(t.Context(), "session", props(), "door"); !errors.Is(err, cluster.ErrJoined) {
		t.Errorf("join again: got %v, want ErrJoined", err)
	}
	m.Leave()
	if c, err := net.Dial("tcp", address); err == nil {
		c.Close()
		t.Error("it still listens after it has left")
	}
	if pid, err := m.Locate("session", "user"); !errors.Is(err, cluster.ErrNotLocated) {
		t.Errorf("locate after leaving: got %v, %v, want ErrNotLocated", pid, err)
	}
	m.Leave()
}

// promptHolder takes every partition, and releases it as soon as it is asked to.
type promptHolder struct {
	mu   sync.Mutex
	held map[int]bool
	full chan struct{} // closed when it holds everything
}

func newPromptHolder() *promptHolder {
	return &promptHolder{held: make(map[int]bool), full: make(chan struct{})}
}

func (h *promptHolder) Take(p int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held[p] = true
	if len(h.held) == partitions {
		close(h.full)
	}
}

func (h *promptHolder) HandOver(p int, released func()) {
	h.Drop(p)
	go released()
}

func (h *promptHolder) Drop(p int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.held, p)
}

func (h *promptHolder) Fenced(error) {}

func TestAloneHoldsAllUntilItRetires(t *testing.T) {
	t.Parallel()
	m := join(t, cluster.Config{Name: "one"})
	if !m.Leased() {
		t.Error("alone it has no lease")
	}
	h := newPromptHolder()
	m.Hold(h)
	<-h.full
	if err := m.Retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(h.held) != 0 {
		t.Errorf("retired it holds %v", h.held)
	}
	if got := m.Owner(3); got.Owner != "" || got.From != "one" || got.Cause != cluster.Leave || got.Epoch != 2 {
		t.Errorf("retired, partition 3 has %+v", got)
	}
	m.Leave()
	if m.Leased() {
		t.Error("it has left and is leased")
	}
}

func TestConfigRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []cluster.Config{{}, {Partitions: -1}, {Partitions: subject.PartitionsMax + 1}} {
		if m, err := cluster.New(c); err == nil {
			t.Errorf("new %+v: got %v, want an error", c, m)
		}
	}
}

// TestLeaseLeft: a single node needs no heartbeats, and has no lease before it joins or after it leaves.
func TestLeaseLeft(t *testing.T) {
	t.Parallel()
	m, err := cluster.New(cluster.Config{Partitions: partitions})
	if err != nil {
		t.Fatal(err)
	}
	if got := m.LeaseLeft(); got != 0 {
		t.Errorf("before joining: got %v, want 0", got)
	}
	m = join(t, cluster.Config{})
	if got := m.LeaseLeft(); got < 365*24*time.Hour {
		t.Errorf("alone: got %v, want years", got)
	}
	m.Leave()
	if got := m.LeaseLeft(); got != 0 {
		t.Errorf("after leaving: got %v, want 0", got)
	}
}

// TestRefusesEveryCall calls the services that protoactor would expose on its listener. ListProcesses would
// end the process, and a stream could deliver messages to any actor.
func TestRefusesEveryCall(t *testing.T) {
	// Not parallel: its gRPC client reads the logger that starting members replace.
	m := join(t, cluster.Config{})
	conn, err := grpc.NewClient(m.System().Address(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, client := t.Context(), remote.NewRemotingClient(conn)
	_, list := client.ListProcesses(ctx, &remote.ListProcessesRequest{})
	_, diagnostics := client.GetProcessDiagnostics(ctx, &remote.GetProcessDiagnosticsRequest{})
	stream, receive := client.Receive(ctx)
	if receive == nil {
		_, receive = stream.Recv()
	}
	for call, err := range map[string]error{"ListProcesses": list, "GetProcessDiagnostics": diagnostics, "Receive": receive} {
		if status.Code(err) != codes.Unavailable {
			t.Errorf("%s: got %v, want the connection ended", call, err)
		}
	}
}
