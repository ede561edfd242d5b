//go:build network && linux

package network

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	partitions = 6
	// sessionTimeout is short, so that the auditor need not wait long for the last deadline.
	sessionTimeout = 4 * time.Second
	// attemptMax bounds one request.
	attemptMax = 3 * time.Second
)

// cluster is a running installation. Its victim is the host that a fault affects.
type cluster struct {
	t       *testing.T
	dir     string
	hosts   []*host
	victim  *host
	healthy []*host
}

// startCluster starts a server and a node on each host. The victim is the host that leads the nodes'
// leases, so that a fault there interrupts all nodes.
func startCluster(t *testing.T, receiver string) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), hosts: newHosts(t)}
	filter(t)
	args := []string{"cluster", "init", "--dir", c.dir, "--partitions", strconv.Itoa(partitions)}
	for _, h := range c.hosts {
		args = append(args, h.address)
	}
	c.run(args...)
	for _, h := range c.hosts {
		h.server = c.start(h, "cluster", "server", c.folder(h.address))
		h.server.Await(t, h.server.Err, "Listening for client connections")
	}
	for _, h := range c.hosts {
		h.node = c.start(h, "serve", "--config", c.folder(h.address), "--http", h.address+":8081", "--require-auth=false",
			"--session-timeout", sessionTimeout.String(), "--destination-allow-private", receiver)
		h.node.AwaitReady(t)
	}
	t.Cleanup(c.showLogs)
	c.awaitOwnServers()
	c.chooseVictim()
	return c
}

// awaitOwnServers waits until no node is connected to another host's server.
func (c *cluster) awaitOwnServers() {
	c.t.Helper()
	for _, h := range c.hosts {
		c.await("the node of "+h.address+" uses its own server", func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, "ip", "netns", "exec", h.namespace,
				"ss", "-Htn", "state", "established", "dport = :4222 and not dst "+h.address).CombinedOutput()
			if len(out) > 0 {
				return fmt.Errorf("got %s", out)
			}
			return err
		})
	}
}

func (c *cluster) chooseVictim() {
	js, err := c.connect("operator", c.hosts...).Conn().JetStream()
	testutil.Must(c.t, err)
	c.await("the leases have a leader", func(ctx context.Context) error {
		info, err := js.StreamInfo("KV_"+subject.BucketMembers, nats.Context(ctx))
		if err != nil {
			return err
		}
		i := slices.IndexFunc(c.hosts, func(h *host) bool { return h.address == info.Cluster.Leader })
		if i < 0 {
			return fmt.Errorf("got leader %q, want one of the hosts", info.Cluster.Leader)
		}
		c.victim = c.hosts[i]
		c.healthy = slices.Delete(slices.Clone(c.hosts), i, i+1)
		return nil
	})
}

func (c *cluster) folder(name string) string { return filepath.Join(c.dir, name) }

// start starts usher on a host, or among the clients if h is nil.
func (c *cluster) start(h *host, args ...string) *program.Program {
	c.t.Helper()
	args = append([]string{program.UnsharedBinary()}, args...)
	if h != nil {
		args = append([]string{"ip", "netns", "exec", h.namespace}, args...)
	}
	return program.Start(c.t, exec.Command(args[0], args[1:]...))
}

// run returns the output of a command that must succeed.
func (c *cluster) run(args ...string) string {
	c.t.Helper()
	p := c.start(nil, args...)
	if code := p.End(c.t); code != 0 {
		c.t.Fatalf("usher %q: exit code %d\n%s%s", args, code, p.Out, p.Err)
	}
	return p.Out.String()
}

// operate runs a command as the operator.
func (c *cluster) operate(args ...string) string {
	c.t.Helper()
	return c.run(append(args, "--config", c.folder("operator"))...)
}

// credentials returns the connection settings in a folder.
func (c *cluster) credentials(folder string) bus.Config {
	c.t.Helper()
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(c.folder(folder), name))
		testutil.Must(c.t, err)
		return text
	}
	settings := map[string]string{}
	for line := range strings.Lines(string(read("usher.env"))) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		settings[name] = value
	}
	pair, err := tls.X509KeyPair(read("cert.pem"), read("key.pem"))
	testutil.Must(c.t, err)
	secure := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM(read("ca.pem"))
	return bus.Config{URL: settings["USHER_NATS"], User: settings["USHER_USER"], Password: settings["USHER_PASSWORD"], TLS: secure}
}

// connect connects the SDK with a folder's credentials, to the first of these hosts that it reaches.
func (c *cluster) connect(folder string, hosts ...*host) *usher.Client {
	c.t.Helper()
	login := c.credentials(folder)
	client, err := usher.Connect(natsURLs(hosts...), usher.WithUser(login.User, login.Password), usher.WithTLS(login.TLS), usher.WithNATS(nats.DontRandomize()))
	testutil.Must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// connectAsNode returns a connection that may read every stream.
func (c *cluster) connectAsNode() *bus.Conn {
	c.t.Helper()
	login := c.credentials("node")
	login.Name, login.ConnectPatience = bus.NodeName, testutil.Timeout
	conn, err := bus.Connect(c.t.Context(), login)
	testutil.Must(c.t, err)
	c.t.Cleanup(conn.Close)
	return conn
}

func natsURLs(hosts ...*host) string {
	var urls []string
	for _, h := range hosts {
		urls = append(urls, "tls://"+h.address+":4222")
	}
	return strings.Join(urls, ",")
}

// poll repeats a check until it passes or testutil.Timeout is over. Any goroutine may call it.
func (c *cluster) poll(check func(context.Context) error) error {
	for end := time.Now().Add(testutil.Timeout); ; {
		attempt, cancel := context.WithTimeout(c.t.Context(), attemptMax)
		err := check(attempt)
		cancel()
		if err == nil || time.Now().After(end) || retry.Sleep(c.t.Context(), 100*time.Millisecond) != nil {
			return err
		}
	}
}

func (c *cluster) await(what string, check func(context.Context) error) {
	c.t.Helper()
	if err := c.poll(check); err != nil {
		c.t.Fatalf("waited %v until %s: %v", testutil.Timeout, what, err)
	}
}

// awaitServing waits until all three nodes serve partitions.
func (c *cluster) awaitServing(nc *nats.Conn) {
	c.t.Helper()
	c.await("all nodes serve", func(ctx context.Context) error {
		s, err := node.Status(ctx, nc)
		if err != nil {
			return err
		}
		idle := slices.ContainsFunc(s.Members, func(m node.MemberStatus) bool { return m.Partitions == 0 })
		if !s.Ready || idle || len(s.Members) != len(c.hosts) {
			return fmt.Errorf("got nodes %+v, want three that are ready and have partitions", s.Members)
		}
		return nil
	})
}

// faults returns the errors and warnings of `usher doctor`, and its exit code.
func (c *cluster) faults() (faults []bus.Finding, code int) {
	c.t.Helper()
	p := c.start(nil, "doctor", "--json", "--config", c.folder("operator"))
	code = p.End(c.t)
	var report struct{ Findings []bus.Finding }
	if err := json.Unmarshal([]byte(p.Out.String()), &report); err != nil {
		c.t.Fatalf("doctor: %v\n%s%s", err, p.Out, p.Err)
	}
	return slices.DeleteFunc(report.Findings, func(f bus.Finding) bool { return f.Severity == bus.Fine || f.Severity == bus.Note }), code
}

func (c *cluster) showLogs() {
	if !c.t.Failed() && !*showLogs {
		return
	}
	for _, h := range c.hosts {
		c.t.Logf("node %s:\n%s\nserver %[1]s:\n%[3]s", h.address, h.node.Err, h.server.Err)
	}
}

// request sends an HTTP request, and returns the body. Any status but 200 is an error.
func request(ctx context.Context, method, url, writeKey, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if writeKey != "" {
		r.SetBasicAuth(writeKey, "")
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, strings.TrimSpace(string(text)))
	}
	return string(text), err
}

func get(ctx context.Context, url string) (string, error) {
	return request(ctx, http.MethodGet, url, "", "")
}

func (h *host) url(path string) string { return "http://" + h.address + ":8081" + path }
