package bench_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// build is a usher binary and the folder of its NATS configuration files. An empty folder is deploy/nats.
type build struct{ name, binary, files string }

// installation is one build's node and gateway as processes, on three NATS servers or an embedded one.
type installation struct {
	build
	cluster       *servers.Cluster // nil if embedded
	url           string
	node, gateway *program.Program
	batchURL      string
	operator      *nats.Conn
	producer      *nats.Conn
	profilers     map[string]string // HTTP address by process name
}

func install(b *testing.B, of build) *installation {
	b.Helper()
	address := testnet.FreeAddress(b)
	in := &installation{build: of, profilers: map[string]string{"node": address}}
	c := program.NodeConfig{Binary: in.binary, HTTP: address, Flags: []string{
		"--audiences", "../../internal/ops/workload/audiences.yaml", "--pprof", "--partitions", strconv.Itoa(*ingestPartitions),
	}}
	if *ingestEmbedded {
		c.Data = b.TempDir()
	} else {
		in.startServers(b)
		c.NATS = in.url
		c.Flags = append(c.Flags, "--lease", "10s") // a saturated machine must not cost the node its partitions
	}
	started := program.StartNode(b, c)
	in.node, in.url = started.Program, cmp.Or(in.url, started.NATS)
	address = testnet.FreeAddress(b)
	in.gateway = program.Start(b, in.command("gateway", "gateway", "--any-key", "--listen", address))
	in.gateway.Await(b, in.gateway.Err, "gateway is ready")
	in.batchURL = "http://" + address + "/v1/batch"
	in.operator, in.producer = in.connect(b, "operator"), in.connect(b, "producer")
	awaitCluster(b, in.operator, func(s *clusterStatus) error { return s.shared(1) })
	_, err := node.AwaitRevision(b.Context(), in.operator, 1)
	testutil.Must(b, err)
	return in
}

func (in *installation) startServers(b *testing.B) {
	b.Helper()
	in.cluster = servers.Start(b, servers.Config{Servers: 3, Partitions: *ingestPartitions, Edit: func(name, text string) string {
		if in.files != "" && name != "mapping.conf" {
			other, err := os.ReadFile(filepath.Join(in.files, name))
			testutil.Must(b, err)
			text = string(other)
		}
		if name == "storage.conf" {
			text += "\nprof_port: -1\n"
		}
		return text
	}})
	in.url = in.cluster.URL()
	for i := range in.cluster.Len() {
		s := in.cluster.Server(i)
		port := regexp.MustCompile(`profiling port: (\d+)`).FindStringSubmatch(s.Log())
		if port == nil {
			b.Fatalf("%s logged no profiling port", s.Name)
		}
		in.profilers[s.Name] = "127.0.0.1:" + port[1]
	}
}

// command is a usher command that connects as the user.
func (in *installation) command(user string, args ...string) *exec.Cmd {
	args = append(args, "--nats", in.url)
	if in.cluster != nil {
		args = append(args, "--user", user, "--password", user)
	}
	return exec.Command(in.binary, args...)
}

func (in *installation) connect(b *testing.B, user string) *nats.Conn {
	b.Helper()
	if in.cluster != nil {
		return in.cluster.Connect(b, user)
	}
	nc, err := nats.Connect(in.url)
	testutil.Must(b, err)
	b.Cleanup(nc.Close)
	return nc
}

func (in *installation) stop(b *testing.B) {
	b.Helper()
	in.operator.Close()
	in.producer.Close()
	in.gateway.Kill(b)
	in.node.Kill(b)
	if in.cluster != nil {
		in.cluster.KillAll()
	}
}

// await waits until at least that many events are evaluated and none is left, and returns their number.
func (in *installation) await(b *testing.B, messages uint64) (read uint64) {
	b.Helper()
	awaitCluster(b, in.operator, func(s *clusterStatus) error {
		t := s.Total
		if read = t.Messages; read < messages || t.Lag > 0 || t.Held > 0 || t.Unacknowledged > 0 {
			return fmt.Errorf("%+v, want %d messages", t, messages)
		}
		return nil
	})
	return read
}

// cpu is the CPU time used so far in seconds, by role.
func (in *installation) cpu(b *testing.B) ingestResult {
	b.Helper()
	of := func(pid int) float64 {
		p, err := procfs.NewProc(pid)
		testutil.Must(b, err)
		stat, err := p.Stat()
		testutil.Must(b, err)
		return stat.CPUTime()
	}
	used := ingestResult{"node": of(in.node.Cmd.Process.Pid), "gateway": of(in.gateway.Cmd.Process.Pid), "producer": processorTime(b).Seconds()}
	for i := 0; in.cluster != nil && i < in.cluster.Len(); i++ {
		used["servers"] += of(in.cluster.Server(i).Pid())
	}
	return used
}

// machineTime is the time of all CPUs since boot in seconds: used by any program, taken by the host of a virtual
// machine, and in total.
func machineTime(b *testing.B) (busy, stolen, all float64) {
	b.Helper()
	fs, err := procfs.NewDefaultFS()
	testutil.Must(b, err)
	stat, err := fs.Stat()
	testutil.Must(b, err)
	t := stat.CPUTotal
	busy = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ
	return busy, t.Steal, busy + t.Steal + t.Idle + t.Iowait
}

// snapshotWrites is how many snapshots have been stored so far.
func (in *installation) snapshotWrites(b *testing.B) (writes float64) {
	b.Helper()
	js, err := jetstream.New(in.operator)
	testutil.Must(b, err)
	streams := js.ListStreams(b.Context())
	for s := range streams.Info() {
		if slices.ContainsFunc(s.Config.Subjects, func(subject string) bool { return strings.Contains(subject, "snapshots") }) {
			writes += float64(s.State.LastSeq)
		}
	}
	testutil.Must(b, streams.Err())
	return writes
}

// profile starts a CPU profile of each server and the node if -ingest.profile is set. The result waits for them.
func (in *installation) profile(b *testing.B, phase string) (wait func()) {
	b.Helper()
	var taking sync.WaitGroup
	if *ingestProfile == "" {
		return taking.Wait
	}
	for process, address := range in.profilers {
		taking.Go(func() {
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", address, *ingestProfileFor/time.Second)
			if err := download(b, url, filepath.Join(*ingestProfile, in.name+"-"+phase+"-"+process+".pprof")); err != nil {
				b.Error(err)
			}
		})
	}
	return taking.Wait
}

func download(b *testing.B, url, path string) error {
	request, err := http.NewRequestWithContext(b.Context(), http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", url, response.Status, data)
	}
	return os.WriteFile(path, data, 0o600)
}
