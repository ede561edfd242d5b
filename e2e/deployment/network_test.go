//go:build sdks

package deployment

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
)

var build = sync.OnceValues(func() (string, error) { return program.Build("../../cmd/usher") })

func TestMain(m *testing.M) {
	code := m.Run()
	if path, err := build(); err == nil {
		_ = os.RemoveAll(filepath.Dir(path))
	}
	os.Exit(code)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// network gives each HOST:PORT of a deployment a free address on loopback.
type network map[string]string

var hostPort = regexp.MustCompile(`\b[a-z0-9][a-z0-9.-]*:\d{4}\b`)

// localize replaces the addresses in the settings of one host.
func (n network) localize(t *testing.T, host, text string) string {
	return hostPort.ReplaceAllStringFunc(text, func(address string) string {
		address = strings.NewReplacer("0.0.0.0", host, "127.0.0.1", host).Replace(address)
		if n[address] == "" {
			n[address] = testnet.FreeAddress(t)
		}
		return n[address]
	})
}

// container is a running command of a deployment.
type container struct {
	*program.Program
	env []string
}

func (n network) start(t *testing.T, host, binary string, args []string, env map[string]string) container {
	t.Helper()
	cmd := exec.Command(binary)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, n.localize(t, host, arg))
	}
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+n.localize(t, host, value))
	}
	return container{program.Start(t, cmd), cmd.Env}
}

func natsServer() string { return must(servers.Binary()) }

// exec runs an usher command with the container's variables, as kubectl exec does.
func (c container) exec(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(must(build()), args...)
	cmd.Env = c.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("usher %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// await polls a condition while the container is running.
func (c container) await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for tick, deadline := time.Tick(100*time.Millisecond), time.Now().Add(2*time.Minute); !condition(); <-tick {
		if !c.Running() || time.Now().After(deadline) {
			t.Fatalf("waiting for %s of %s:\n%s", what, c.Cmd.Args, c.Err)
		}
	}
}

// isHealthy runs a health check as if inside the container, where its process has the id 1. Alpine's
// programs are those of BusyBox.
func (c container) isHealthy(check []string) bool {
	cmd := exec.Command("busybox", check...)
	if filepath.Base(check[0]) == "usher" {
		args := strings.Replace(strings.Join(check[1:], " "), "--pid 1", fmt.Sprint("--pid ", c.Cmd.Process.Pid), 1)
		cmd = exec.Command(must(build()), strings.Fields(args)...)
	}
	cmd.Dir = c.Cmd.Dir
	cmd.Env = append([]string{}, c.env...)
	out, err := cmd.Output()
	return err == nil && !strings.Contains(string(out), "nothing to check")
}

func (c container) awaitHealthy(t *testing.T, check []string) {
	t.Helper()
	c.await(t, fmt.Sprint(check), func() bool { return c.isHealthy(check) })
}

// status returns the status of an HTTP request, or 0 if there is no response.
func status(method, url, body string) int {
	response, err := (&http.Client{Timeout: time.Minute}).Do(must(http.NewRequest(method, url, strings.NewReader(body))))
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

func (c container) awaitOK(t *testing.T, url string) {
	t.Helper()
	c.await(t, url, func() bool { return status(http.MethodGet, url, "") == http.StatusOK })
}

// checkEventPath sends an event to a gateway and waits for its user to enter an audience.
func checkEventPath(t *testing.T, node container, gateway, user string) {
	t.Helper()
	definition := filepath.Join(t.TempDir(), "buyers.yaml")
	if err := os.WriteFile(definition, []byte("audience: buyers\nwhen: {event: Order Completed}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	node.exec(t, "apply", definition)
	key := regexp.MustCompile(`\b\w+_[\w-]{20,}`).FindString(node.exec(t, "keys", "create", user))
	event := fmt.Sprintf(`{"userId":%q,"event":"Order Completed"}`, user)
	node.await(t, "the gateway", func() bool {
		return status(http.MethodPost, "http://"+key+":@"+gateway+"/v1/track", event) == http.StatusOK
	})
	node.await(t, "a member", func() bool { return strings.Contains(node.exec(t, "members", "buyers"), user) })
}
