package httpapi

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// tokenName is the name of the admin token that the tests use.
const tokenName = "test-runner"

const definitions = "audience: buyers\nwhen: {trait: plan, eq: pro}\n"

// node is a running `usher serve` that requires a token.
type node struct {
	*program.Node
	token  string
	client *http.Client
}

// start starts a node whose audience "buyers" has so many members.
func start(t testing.TB, members int) *node {
	t.Helper()
	binary, err := program.Build("github.com/usher-audiences/usher/cmd/usher")
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(filepath.Dir(binary))) })
	n := &node{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	n.Node = program.StartNode(t, program.NodeConfig{
		Binary: binary, Data: t.TempDir(), HTTP: program.AnyPort, Flags: []string{"--require-auth"}, Timeout: 10 * time.Minute,
	})
	n.token = strings.TrimSpace(n.run(t, "", "tokens", "create", tokenName, "--scope", "admin"))
	n.run(t, definitions, "apply", "-")
	producer, err := usher.Connect(n.NATS)
	testutil.Must(t, err)
	defer producer.Close()
	for i := range members {
		traits := map[string]any{"plan": "pro", "email": fmt.Sprintf("user%d@example.com", i), "name": "Ann Example", "country": "NO", "orders": i % 20}
		testutil.Must(t, producer.PublishAsync(t.Context(), usher.Event{Type: "identify", UserID: userID(i), Traits: traits}))
	}
	testutil.Must(t, producer.Flush(t.Context()))
	n.awaitMembers(t, members)
	return n
}

// userID returns ids whose order is unrelated to the order in which they are stored.
func userID(i int) string { return fmt.Sprintf("user-%016x", uint64(i)*0x9e3779b97f4a7c15) }

func (n *node) command(args ...string) *exec.Cmd {
	return exec.Command(n.Config.Binary, append(args, "--nats", n.NATS)...)
}

func (n *node) run(t testing.TB, input string, args ...string) string {
	t.Helper()
	cmd := n.command(args...)
	cmd.Stdin = strings.NewReader(input)
	p := program.Start(t, cmd)
	if code := p.End(t); code != 0 {
		t.Fatalf("usher %v: exit code %d: %s", args, code, p.Err)
	}
	return p.Out.String()
}

// get copies the response to an authenticated request. A status other than 200 is an error.
func (n *node) get(t testing.TB, path string, to io.Writer) error {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.HTTP+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+n.token)
	response, err := n.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if _, err = io.Copy(to, response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return err
}

func (n *node) awaitMembers(t testing.TB, members int) {
	t.Helper()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(n.Timeout); ; <-poll.C {
		var response strings.Builder
		err := n.get(t, "/v1/audiences/buyers", &response)
		if err == nil && strings.Contains(response.String(), fmt.Sprintf(`"count":%d}`, members)) {
			return
		}
		if time.Now().After(deadline) || !n.Running() {
			t.Fatalf("got %s, %v; want %d members\n%s", &response, err, members, n.Err)
		}
	}
}
