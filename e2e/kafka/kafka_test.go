//go:build kafka && linux

package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// classPath is where `make bin/installed/kafka` puts the compiled sources of testdata and their libraries.
const classPath = root + "/bin/kafka/classes:" + root + "/bin/kafka/lib/*"

// guarantee is a processing guarantee of Kafka Streams, and the settings that go with it.
type guarantee struct {
	name      string
	isolation string // of the subscriber
	tuned     string // the application's further settings for latency
}

const (
	// tunedApplication sends each record at once. The consumers need nothing: by default, a fetch returns with the first byte.
	tunedApplication = "producer.linger.ms=0"
	// tunedCommits shortens transactions, because a subscriber sees a transition only after its commit.
	tunedCommits = "commit.interval.ms=5,poll.ms=5,statestore.cache.max.bytes=0,producer.retry.backoff.ms=1"

	// The producer's linger.ms: Kafka's default, and that for latency.
	defaultLinger, tunedLinger = 5, 0
)

var (
	exactlyOnce = guarantee{name: "exactly_once_v2", isolation: "read_committed", tuned: tunedApplication + "," + tunedCommits}
	atLeastOnce = guarantee{name: "at_least_once", isolation: "read_uncommitted", tuned: tunedApplication}
)

// brokerConfig takes the broker's address, the controller's, and the data directory. The last setting shortens a
// transaction's wait for the end of the one before.
const brokerConfig = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
log.dirs=%s
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
add.partitions.to.txn.retry.backoff.ms=1
`

// kafkaSystem is a broker, the application and its load generator, each in a JVM of its own.
type kafkaSystem struct {
	b                 *testing.B
	guarantee         guarantee
	dir               string
	broker, app, load *program.Program
	brokerAddress     string
	appURL, loadURL   string
	linger            int
}

func startKafka(b *testing.B, g guarantee) *kafkaSystem {
	s := &kafkaSystem{b: b, guarantee: g, dir: b.TempDir(), linger: defaultLinger}
	s.startBroker()
	s.app = s.java("versus.Application", s.brokerAddress, filepath.Join(s.dir, "state"), g.name)
	s.appURL = s.app.Await(b, s.app.Out, `(http://\S+)\n`)[1]
	testutil.Must(b, s.startTopology(b.Context(), *streamsSettings))
	s.load = s.java("versus.Load", s.brokerAddress, g.isolation)
	s.loadURL = s.load.Await(b, s.load.Out, `(http://\S+)\n`)[1]
	progress("Kafka runs with %s, as processes %v", g.name, s.servers())
	return s
}

func (s *kafkaSystem) startBroker() {
	addresses := freeAddresses(s.b, 2)
	s.brokerAddress = addresses[0]
	config := filepath.Join(s.dir, "server.properties")
	testutil.Must(s.b, os.WriteFile(config, fmt.Appendf(nil, brokerConfig, addresses[0], addresses[1], filepath.Join(s.dir, "log")), 0o600))
	const clusterID = "dXNoZXItdmVyc3VzLWthZg" // any 16 bytes
	format := s.java("kafka.tools.StorageTool", "format", "--cluster-id", clusterID, "--config", config)
	if code := format.End(s.b); code != 0 {
		s.b.Fatalf("format Kafka's storage: got exit code %d, want 0; `make versus-kafka` installs Kafka\n%s%s", code, format.Out, format.Err)
	}
	s.broker = s.java("kafka.Kafka", config)
}

func freeAddresses(b *testing.B, count int) (addresses []string) {
	var listeners []net.Listener // open together, so that their ports differ
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		testutil.Must(b, err)
		listeners = append(listeners, listener)
		addresses = append(addresses, listener.Addr().String())
	}
	for _, listener := range listeners {
		testutil.Must(b, listener.Close())
	}
	return addresses
}

// java starts a class with the heap and the collector of Kafka's own start script.
func (s *kafkaSystem) java(args ...string) *program.Program {
	options := []string{
		"-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:-UseDynamicNumberOfCompilerThreads", // compilerTime cannot read a thread that has ended
		"-Djava.io.tmpdir=" + s.dir,              // for RocksDB's library
		"-Dlog4j2.configurationFile=testdata/log4j2.properties",
		"-cp", classPath,
	}
	p := program.Start(s.b, exec.Command("java", slices.Concat(options, args)...))
	p.Timeout = testutil.Timeout
	s.b.Cleanup(func() {
		if s.b.Failed() {
			s.b.Logf("%s logged:\n%s", args[0], p.Err)
		}
	})
	return p
}

// post calls a method of a Java program; see Control.java.
func post(ctx context.Context, url, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	result, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, errors.New(string(result))
	}
	return result, err
}

// startTopology starts or restarts the application within its JVM, which keeps its compiled code. Each argument has
// further settings, with commas. A later setting replaces an earlier one.
func (s *kafkaSystem) startTopology(ctx context.Context, settings ...string) error {
	_, err := post(ctx, s.appURL+"/start", strings.ReplaceAll(strings.Join(settings, ","), ",", "\n"))
	return err
}

func (s *kafkaSystem) tuneForLatency(ctx context.Context) error {
	s.linger = tunedLinger
	return s.startTopology(ctx, s.guarantee.tuned, *tunedSettings)
}

func (s *kafkaSystem) send(ctx context.Context, t *traffic, rate int) (time.Time, error) {
	var body strings.Builder
	fmt.Fprintf(&body, "%d %d\n", rate, s.linger)
	for _, e := range t.events {
		fmt.Fprintf(&body, "%s %s\n", e.Key, e.Payload)
	}
	start, err := post(ctx, s.loadURL+"/send", body.String())
	if err != nil {
		return time.Time{}, err
	}
	return parseNanoTime(start)
}

// parseNanoTime reads a value of Java's System.nanoTime. Only the differences of such times have a meaning.
func parseNanoTime(text []byte) (time.Time, error) {
	nanos, err := strconv.ParseInt(string(text), 10, 64)
	return time.Unix(0, nanos), err
}

func (s *kafkaSystem) take(ctx context.Context) (messages []message, err error) {
	lines, err := post(ctx, s.loadURL+"/take", "")
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(lines) {
		nanos, data, _ := bytes.Cut(line, []byte(" "))
		at, err := parseNanoTime(nanos)
		if err != nil {
			return nil, err
		}
		messages = append(messages, message{at: at, data: data})
	}
	return messages, nil
}

func (s *kafkaSystem) stored(ctx context.Context) error {
	if _, err := post(ctx, s.appURL+"/commit", ""); err != nil {
		return err
	}
	lag, err := post(ctx, s.loadURL+"/uncommitted", "")
	if err == nil && string(lag) != "0" {
		return fmt.Errorf("events after the committed offsets: got %s, want 0", lag)
	}
	return err
}

func (s *kafkaSystem) servers() []int { return []int{s.broker.Cmd.Process.Pid, s.app.Cmd.Process.Pid} }

// stop ignores the broker's log, which has an error for each request that a producer has to repeat.
func (s *kafkaSystem) stop() {
	if strings.Contains(s.app.Err.String(), "ERROR") {
		s.b.Errorf("Kafka Streams with %s: got an error in its log, want none", s.guarantee.name)
	}
	for _, p := range []*program.Program{s.load, s.app, s.broker} {
		p.Kill(s.b)
	}
}
