//go:build alerts

package alerts

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

var binary = flag.String("usher", "", "the binary to test (default: build it)")

func TestMain(m *testing.M) {
	flag.Parse()
	if *binary == "" {
		built, err := program.Build("../../cmd/usher")
		if err != nil {
			log.Fatal(err)
		}
		defer func() { _ = os.RemoveAll(filepath.Dir(built)) }()
		*binary = built
	}
	m.Run()
}

const (
	secretsKey = "the-key-of-this-test-0123456789-abcdefgh"
	buyers     = "audience: buyers\nwhen: {event: Order Completed, within: 1h}\n"
	// alertTimeout exceeds the longest delay of a rule that these tests expect to fire.
	alertTimeout = 18 * time.Minute
)

// installation is servers and nodes, as processes.
type installation struct {
	t          testing.TB
	servers    *servers.Cluster // nil with an embedded server
	url        string
	partitions int
	nodes      []*node
}

type node struct {
	*program.Node
	http, key string
}

// startServers starts servers without nodes. By default they map two partitions.
func startServers(t testing.TB, c servers.Config) *installation {
	t.Helper()
	c.Partitions = max(c.Partitions, 2)
	cluster := servers.Start(t, c)
	return &installation{t: t, servers: cluster, url: cluster.URL(), partitions: c.Partitions}
}

func (in *installation) login(user string) []string {
	if in.servers == nil {
		return []string{"--nats", in.url}
	}
	return []string{"--nats", in.url, "--user", user, "--password", user}
}

// addNode starts a node, and waits until it is ready.
func (in *installation) addNode(args ...string) *node {
	in.t.Helper()
	c := program.NodeConfig{
		Binary: *binary, HTTP: testnet.FreeAddress(in.t), Timeout: alertTimeout, Env: []string{"USHER_SECRETS_KEY=" + secretsKey},
		Flags: append([]string{"--name", fmt.Sprint("node", len(in.nodes)), "--partitions", strconv.Itoa(in.partitions)}, args...),
	}
	if in.servers != nil {
		c.NATS = in.url
	}
	n := &node{Node: program.StartNode(in.t, c), http: c.HTTP, key: secretsKey}
	in.nodes = append(in.nodes, n)
	return n
}

// start starts a node that has ended, with its present key.
func (n *node) start(t testing.TB) {
	t.Helper()
	n.Config.Env = []string{"USHER_SECRETS_KEY=" + n.key}
	n.Restart(t)
}

func (n *node) stop(t testing.TB) {
	t.Helper()
	n.Signal(t, syscall.SIGTERM)
	n.End(t)
}

func (n *node) awaitReadyz(t testing.TB, want int) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got, body := get("http://" + n.http + "/readyz"); got != want {
			return fmt.Errorf("/readyz: got %d (%s), want %d", got, body, want)
		}
		return nil
	})
}

// run runs a command that must succeed.
func (in *installation) run(user, stdin string, args ...string) {
	in.t.Helper()
	cmd := exec.Command(*binary, append(args, in.login(user)...)...)
	cmd.Stdin = strings.NewReader(stdin)
	p := program.Start(in.t, cmd)
	if code := p.End(in.t); code != 0 {
		in.t.Fatalf("%v: got exit code %d, want 0\n%s%s", args, code, p.Out, p.Err)
	}
}

func (in *installation) apply(documents ...string) {
	in.t.Helper()
	file := filepath.Join(in.t.TempDir(), "definitions.yaml")
	writeFile(in.t, file, strings.Join(documents, "---\n"))
	in.run("operator", "", "apply", file, "--yes")
}

func (in *installation) jetStream() jetstream.JetStream {
	in.t.Helper()
	js, err := jetstream.New(in.servers.Connect(in.t, "usher"))
	testutil.Must(in.t, err)
	return js
}

// order returns the subject and body of a user's event.
func order(user int) (string, []byte) {
	return fmt.Sprint("events.u", user), fmt.Appendf(nil, `{"userId": "u%d", "event": "Order Completed"}`, user)
}

// awaitDoctor waits until `usher doctor` has such a finding, with words in its text or remedy, and returns
// all findings. An empty check matches any.
func (in *installation) awaitDoctor(severity bus.Severity, check, words string) []bus.Finding {
	in.t.Helper()
	var findings []bus.Finding
	testutil.Eventually(in.t, func() error {
		p := program.Start(in.t, exec.Command(*binary, append([]string{"doctor", "--json"}, in.login("operator")...)...))
		p.Timeout = alertTimeout
		code := p.End(in.t)
		var report struct{ Findings []bus.Finding }
		testutil.Must(in.t, json.Unmarshal([]byte(p.Out.String()), &report))
		findings = report.Findings
		if !has(findings, severity, check, words) || severity == bus.Failure && code != 1 {
			return fmt.Errorf("doctor: got exit code %d and %s, want %s of %s with %q", code, p.Out, severity, check, words)
		}
		return nil
	})
	return findings
}

func has(findings []bus.Finding, severity bus.Severity, check, words string) bool {
	return slices.ContainsFunc(findings, func(f bus.Finding) bool {
		return f.Severity == severity && (check == "" || f.Check == check) && strings.Contains(f.Found+" "+f.Remedy, words)
	})
}

// get returns a response's status and body, or 0 and the error.
func get(url string) (int, string) {
	response, err := (&http.Client{Timeout: time.Minute}).Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(body)
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
}
