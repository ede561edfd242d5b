//go:build languages

package pipeline

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	partitions = 2
	stream     = "SHOP"
	group      = "mailer" // as in the guide
	attempts   = 3
	ackWait    = takesMax + 3*time.Second

	// Each event that counts makes its user enter or exit, in whatever order the events arrive.
	audience = `audience: odd-orders
when:
  formula: int(orders) % 2 == 1
  with: {orders: {event: Order Completed, within: lifetime}}
`

	pollEvery      = 100 * time.Millisecond
	requestTimeout = 2 * time.Second
)

// binary is the usher program, built once.
var binary = sync.OnceValues(func() (string, error) { return program.Build("../../cmd/usher") })

func thisBuild(t *testing.T) string {
	t.Helper()
	path, err := binary()
	testutil.Must(t, err)
	return path
}

// installation is the servers and processes of one seed.
type installation struct {
	t         *testing.T
	random    *rand.Rand
	ledger    *ledger
	ledgerURL string
	timeline  []string
	newUsers  int
	build     string // the binary of the next start or command
	nodeFlags []string

	servers                    *servers.Cluster
	nodes, forwarders, workers []*process
	producer                   *producer
	list                       *list
	forwarding                 forwarding
	// usherJS and shopJS reach the streams of Usher's account and of the team's, bypassing the links.
	usherJS, shopJS jetstream.JetStream
}

// configure adds the team's account to the shipped configuration, and shortens the lame duck mode.
func configure(name, text string) string {
	const shop = "  SHOP { jetstream: enabled, users: [{user: shop, password: shop}] }\n"
	if name == "cluster.conf" {
		text += "lame_duck_grace_period: \"1s\"\n"
	}
	return strings.Replace(text, "\naccounts {\n", "\naccounts {\n"+shop, 1)
}

// install starts everything but the load.
func install(t *testing.T, seed uint64, build string, nodeFlags ...string) *installation {
	t.Helper()
	in := &installation{t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: newLedger(), build: build, nodeFlags: nodeFlags}
	handlers := httptest.NewServer(in.ledger)
	t.Cleanup(handlers.Close)
	in.ledgerURL = handlers.URL
	in.servers = servers.Start(t, servers.Config{Servers: 3, Partitions: partitions, Edit: configure})
	in.usherJS, in.shopJS = in.connect("usher"), in.connect("shop")
	in.producer = &producer{ctx: t.Context(), js: in.shopJS, ledger: in.ledger}
	in.producer.regions.Store(1)
	t.Cleanup(in.producer.writing.Wait)
	in.forwarding = forwarding{key: "token.3", filtered: seed%2 == 0, regions: 1}

	in.list = in.newList()

	page := in.writeFile("worker.py", pythonWorker(t))
	in.nodes = []*process{in.newNode("node1"), in.newNode("node2")}
	in.forwarders = []*process{in.newForwarder("forwarder1"), in.newForwarder("forwarder2")}
	in.workers = []*process{
		in.newWorker("go1", os.Args[0]), in.newWorker("python1", python, page),
		in.newWorker("go2", os.Args[0]), in.newWorker("python2", python, page),
	}
	t.Cleanup(func() { in.reportFailure(seed) })

	in.nodes[0].start()
	in.createStream()
	in.apply(audience + "---\n" + listAudience + "---\n" + groupDefinition(ackWait))
	others := in.processes()[1:]
	for _, p := range others {
		p.launch()
	}
	for _, p := range others {
		p.awaitReady()
	}
	return in
}

func (in *installation) processes() []*process {
	return slices.Concat(in.nodes, in.forwarders, in.workers)
}

func (in *installation) connect(user string) jetstream.JetStream {
	js, err := jetstream.New(in.servers.Connect(in.t, user))
	testutil.Must(in.t, err)
	return js
}

func groupDefinition(ackWait time.Duration) string {
	const format = "destination: %s\nto: workers\naudience: odd-orders\nattempts: %d\nack_wait: %s\n"
	return fmt.Sprintf(format, group, attempts, ackWait)
}

func (in *installation) writeFile(name, text string) (path string) {
	path = filepath.Join(in.t.TempDir(), name)
	testutil.Must(in.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// usher returns a command that connects in a role.
func (in *installation) usher(url, role string, args ...string) *exec.Cmd {
	return exec.Command(in.build, append(args, "--nats", url, "--user", role, "--password", role)...)
}

// operate starts an operator's command.
func (in *installation) operate(args ...string) *program.Program {
	return program.Start(in.t, in.usher(in.servers.URL(), "operator", args...))
}

// succeed waits for a command that must succeed.
func (in *installation) succeed(command *program.Program) {
	in.t.Helper()
	if command.End(in.t) != 0 {
		in.t.Fatalf("%s: %s%s", command.Cmd.Args[:2], command.Out, command.Err)
	}
}

func (in *installation) apply(definitions string, flags ...string) {
	args := []string{"apply", "--yes", in.writeFile("definitions.yaml", definitions)}
	in.succeed(in.operate(append(args, flags...)...))
}

// groupConsumer returns the state of the group's consumer.
func (in *installation) groupConsumer(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	transitions, err := in.usherJS.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, err
	}
	names := transitions.ConsumerNames(ctx)
	var name string
	for candidate := range names.Name() {
		if strings.HasPrefix(candidate, bus.StoredDestinationPrefix+group) {
			name = candidate
		}
	}
	if name == "" {
		return nil, errors.Join(errors.New("the group's consumer is not listed"), names.Err())
	}
	consumer, err := transitions.Consumer(ctx, name)
	if err != nil {
		return nil, err
	}
	return consumer.CachedInfo(), nil
}

// await polls until check succeeds. No process may end by itself meanwhile.
func (in *installation) await(what string, check func() error) {
	in.t.Helper()
	if err := in.poll(testutil.Timeout, check); err != nil {
		in.t.Fatalf("waited %v until %s: %v", testutil.Timeout, what, err)
	}
}

// poll returns nil once check succeeds, or its last error after a timeout.
func (in *installation) poll(timeout time.Duration, check func() error) error {
	in.t.Helper()
	for deadline := time.Now().Add(timeout); ; in.pause(pollEvery) {
		for _, p := range in.processes() {
			if p.Program != nil && !p.Running() {
				in.t.Fatalf("%s ended by itself: %v", p.name, p.Cmd.ProcessState)
			}
		}
		if err := check(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// request repeats a request to NATS until it succeeds.
func (in *installation) request(what string, send func(context.Context) error) {
	in.t.Helper()
	in.await(what, func() error {
		ctx, cancel := context.WithTimeout(in.t.Context(), requestTimeout)
		defer cancel()
		return send(ctx)
	})
}

// pause lets a fault or the load last.
func (in *installation) pause(d time.Duration) {
	_ = retry.Sleep(in.t.Context(), d) // the context outlasts the test
}

// say adds a line to the timeline, with the ledger's time and that of the logs.
func (in *installation) say(format string, args ...any) {
	when := seconds(in.ledger.now()) + time.Now().Format(" 15:04:05.000 ")
	in.timeline = append(in.timeline, when+fmt.Sprintf(format, args...))
}

// reportFailure prints the timeline, and saves the logs and the whole ledger.
func (in *installation) reportFailure(seed uint64) {
	if !in.t.Failed() {
		return
	}
	history := slices.Clone(in.timeline)
	l := in.ledger.read()
	for _, e := range l.events {
		history = append(history, e.String())
	}
	for _, r := range l.runs {
		history = append(history, r.String())
	}
	files := make(map[string]string)
	for _, p := range in.processes() {
		files[p.name+".log"] = p.log()
		p.mu.Lock()
		history = append(history, p.traffic...)
		p.mu.Unlock()
	}
	for i := range in.servers.Len() {
		files[fmt.Sprintf("server%d.log", i+1)] = in.servers.Server(i).Log()
	}
	slices.Sort(history) // each line begins with its time
	files["ledger.txt"] = strings.Join(history, "\n") + "\n"

	dir, err := os.MkdirTemp("", fmt.Sprintf("usher-pipeline-%d-", seed))
	testutil.Must(in.t, err)
	for name, text := range files {
		testutil.Must(in.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	in.t.Logf("FIRST=%d SEEDS=1 repeats this seed\n%s\nThe logs and the whole ledger are in %s", seed, strings.Join(in.timeline, "\n"), dir)
}
