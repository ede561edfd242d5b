package embedded_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/conf"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/testutil"
)

// notes records log output.
type notes struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (n *notes) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(p)
}

func (n *notes) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.String()
}

// TestDeafSubscriber checks that a subscriber that never reads is disconnected soon, since its messages stay
// in memory.
func TestDeafSubscriber(t *testing.T) {
	t.Parallel()
	var said notes
	log := slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelDebug}))
	s := start(t, embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", Logger: log})
	defer shutdown(t, s)
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	deaf, err := net.Dial("tcp", strings.TrimPrefix(s.ClientURL(), "nats://"))
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Close()
	if _, err := fmt.Fprint(deaf, "CONNECT {\"verbose\":false}\r\nSUB audiences.> 1\r\nSUB there 2\r\nPING\r\n"); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(deaf); lines.Text() != "PONG"; {
		if !lines.Scan() {
			t.Fatalf("no answer: %v", lines.Err())
		}
	}
	for range 32 { // more than the sockets' buffers take, less than the server keeps for one client
		if err := nc.Publish("audiences.a.b", make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	for end := time.Now().Add(2 * time.Minute); ; {
		_, err := nc.Request("there", nil, time.Second)
		if errors.Is(err, nats.ErrNoResponders) {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("it is not cut off (%v); the server said:\n%s", err, said.String())
		}
	}
	if !regexp.MustCompile(`level=WARN .*Slow Consumer Detected: WriteDeadline of 2s exceeded`).MatchString(said.String()) {
		t.Errorf("it was cut off for another reason, or nobody is told:\n%s", said.String())
	}
}

// TestAsDeployed checks that deploy/nats has the same settings for clients that do not read. Its pings must
// suit the routes, because an older cluster.conf sets none for them.
func TestAsDeployed(t *testing.T) {
	t.Setenv("USHER_NATS_STORE", t.TempDir())
	deployed, err := server.ProcessConfigFile(filepath.Join("..", "..", "deploy", "nats", "storage.conf"))
	if err != nil {
		t.Fatal(err)
	}
	if deployed.WriteDeadline != 2*time.Second || deployed.WriteTimeout != server.WriteTimeoutPolicyRetry {
		t.Errorf("a client that reads nothing is cut off after %v, policy %v", deployed.WriteDeadline, deployed.WriteTimeout)
	}
	if deployed.PingInterval != natslink.PingInterval || deployed.MaxPingsOut != natslink.PingsMax {
		t.Errorf("pings: got %d every %v, want %d every %v", deployed.MaxPingsOut, deployed.PingInterval, natslink.PingsMax, natslink.PingInterval)
	}
}

// TestDeployedServersWaitForBusyClients: a handler may block for an ack wait of 30 s, and routes still close early.
func TestDeployedServersWaitForBusyClients(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"single.conf", "cluster.conf", "cluster-tls.conf"} {
		settings := deployedSettings(t, name)
		if got := settings["ping_max"]; got != int64(natslink.ClientPingsMax) {
			t.Errorf("%s: got ping_max %v for clients, want %d", name, got, natslink.ClientPingsMax)
		}
		if routes, ok := settings["cluster"].(map[string]any); ok && routes["ping_max"] != int64(natslink.PingsMax) {
			t.Errorf("%s: got ping_max %v for routes, want %d", name, routes["ping_max"], natslink.PingsMax)
		}
	}
	values, err := os.ReadFile(filepath.Join("..", "..", "deploy", "helm", "nats-values.yaml"))
	testutil.Must(t, err)
	for _, want := range []string{
		fmt.Sprintf("\n    ping_interval: %v\n    ping_max: %d\n", natslink.PingInterval, natslink.ClientPingsMax),
		fmt.Sprintf("\n      ping_max: %d\n      routes:", natslink.PingsMax),
	} {
		if !strings.Contains(string(values), want) {
			t.Errorf("nats-values.yaml lacks %q", want)
		}
	}
}

// deployedSettings parses a file of deploy/nats, with each variable's name as its value.
func deployedSettings(t *testing.T, name string) map[string]any {
	t.Helper()
	dir := t.TempDir()
	paths, err := filepath.Glob(filepath.Join("..", "..", "deploy", "nats", "*.conf"))
	testutil.Must(t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		testutil.Must(t, err)
		text = bytes.ReplaceAll(text, []byte("$USHER_"), []byte("USHER_"))
		testutil.Must(t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), text, 0o600))
	}
	settings, err := conf.ParseFile(filepath.Join(dir, name))
	testutil.Must(t, err)
	return settings
}
