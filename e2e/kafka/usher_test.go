//go:build kafka && linux

package kafka

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

// root is the repository's directory.
const root = "../.."

// findUsher returns the binary that a path or a commit names. Without a name, it builds this source.
func findUsher(b *testing.B, name string) string {
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		return name
	}
	source := root
	if name != "" {
		source = b.TempDir()
		if err := program.CheckOut(root, name, source); err != nil {
			b.Fatalf("%s is neither the absolute path of a binary nor a commit of this clone: %v", name, err)
		}
	}
	binary := filepath.Join(b.TempDir(), "usher")
	testutil.Must(b, program.BuildSource(source, binary))
	return binary
}

// usherSystem is a node with its embedded server.
type usherSystem struct {
	b        *testing.B
	node     *program.Program
	nc       *nats.Conn // of the subscriber, and for the status
	producer workload.Producer

	mu       sync.Mutex
	received []message
}

// startUsher starts a node with default flags. Its events are sent by the SDK, or else as plain publishes.
func startUsher(b *testing.B, binary string, sdk bool) *usherSystem {
	flags := append([]string{"--audiences", "testdata/audiences.yaml"}, strings.Fields(*serveFlags)...)
	n := program.StartNode(b, program.NodeConfig{Binary: binary, Data: b.TempDir(), HTTP: program.AnyPort, Flags: flags})
	s := &usherSystem{b: b, node: n.Program}
	progress("%s serves %s, as process %d", binary, n.HTTP, n.Cmd.Process.Pid)

	s.nc = connect(b, n.NATS)
	_, err := s.nc.Subscribe(subject.AudiencesAll, s.onTransition)
	testutil.Must(b, err)
	if sdk {
		client, err := usher.FromConn(connect(b, n.NATS))
		testutil.Must(b, err)
		b.Cleanup(client.Close)
		s.producer = workload.Async(client)
	} else {
		s.producer, err = workload.Plain(connect(b, n.NATS))
		testutil.Must(b, err)
	}
	testutil.Must(b, settle(b.Context(), s))
	return s
}

func connect(b *testing.B, url string) *nats.Conn {
	nc, err := nats.Connect(url)
	testutil.Must(b, err)
	b.Cleanup(nc.Close)
	return nc
}

func (s *usherSystem) onTransition(m *nats.Msg) {
	received := message{at: time.Now(), data: m.Data}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, received)
}

func (s *usherSystem) send(ctx context.Context, t *traffic, rate int) (time.Time, error) {
	if rate == 0 {
		start := time.Now()
		return start, workload.Publish(ctx, s.producer, t.events)
	}
	schedule, err := workload.Pace(ctx, s.producer, t.events, rate)
	if err != nil {
		return time.Time{}, err
	}
	return schedule.Start, nil
}

func (s *usherSystem) take(context.Context) ([]message, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.received
	s.received = nil
	return taken, nil
}

func (s *usherSystem) stored(ctx context.Context) error {
	status, err := node.Status(ctx, s.nc)
	if err != nil {
		return err
	}
	var unsaved uint64
	for i := range status.Partitions {
		p := &status.Partitions[i]
		unsaved += max(p.End, p.Seq, p.CheckpointSeq) - p.CheckpointSeq
	}
	if unsaved > 0 {
		return fmt.Errorf("messages after the checkpoints: got %d, want 0", unsaved)
	}
	return aged.Evaluated(ctx, s.nc)
}

func (s *usherSystem) servers() []int { return []int{s.node.Cmd.Process.Pid} }

func (s *usherSystem) stop() {
	status, err := node.Status(s.b.Context(), s.nc)
	testutil.Must(s.b, err)
	if got, want := int(status.Total.Takeovers), len(status.Partitions); got != want {
		s.b.Errorf("takeovers: got %d, want %d; the machine is too busy to measure", got, want)
	}
	if line := regexp.MustCompile(`.*(ERROR|alarm=).*`).FindString(s.node.Err.String()); line != "" {
		s.b.Errorf("the node logged: %s", line)
	}
	s.node.Kill(s.b)
}
