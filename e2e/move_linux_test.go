package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	ushernode "github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/testutil"
)

const movedDefinitions = `{audience: moved, when: {any: [{event: Joined, within: 1d}, {event: Half, count: 2, within: 1d}]}}
---
{destination: mirror, audience: moved, url: '%s/mirror', headers: {Authorization: '${secret:key}'}}
---
{destination: trigger, audience: moved, mode: trigger, url: '%[1]s/trigger', headers: {Authorization: '${secret:key}'}}
`

// TestMoveToClusterAsDocumented follows docs/scale.md on an aged installation. At the stop, each destination
// has a dead letter, and a retry that is older than its last delivery.
func TestMoveToClusterAsDocumented(t *testing.T) {
	t.Parallel()
	page, got := readMovePage(t), newMoveReceiver(t)
	aged := agedtest.Start(t, agedtest.Config{Node: func(c *ushernode.Config) { c.Installation.Partitions = 16 }})
	aged.Stop()
	data, allow := filepath.Join(page.dir, "usher-data"), "--destination-allow-private="+got.Listener.Addr().String()
	testutil.Must(t, os.CopyFS(data, os.DirFS(aged.Data)))
	old := serveAt(t, "127.0.0.1:0", data, allow)
	set := page.command(t, "secrets", "set", "key", "--host", got.URL, "--nats", old.url)
	set.Stdin = strings.NewReader(moveSecret)
	wantSuccess(t, program.Start(t, set))
	mustRun(t, "apply", write(t, "moved.yaml", fmt.Sprintf(movedDefinitions, got.URL)), "--nats", old.url)
	mustRun(t, "publish", "half", `{"event": "Half"}`, "--nats", old.url)
	for i, user := range []string{"refused", "stuck", "served"} {
		mustRun(t, "publish", user, `{"event": "Joined"}`, "--nats", old.url)
		awaitBothDestinations(t, []string{`"deadLetters":1`, `"pending":1`, `"delivered":1`}[i], "--nats", old.url)
	}
	hosts := servers.LoopbackHosts(3)
	commands := page.commands(t, hosts)
	wantSuccess(t, program.Start(t, page.command(t, commands[0]...)))
	for _, host := range hosts {
		page.edit(t, filepath.Join(page.dir, "prod", host))
	}
	startServer := func(host string) {
		program.Start(t, page.command(t, "cluster", "server", filepath.Join(page.dir, "prod", host)))
	}
	startServer(hosts[0]) // the others start during the restore, which must wait for a leader
	operator := []string{"--config", filepath.Join(page.dir, "prod", "operator")}

	old.Signal(t, syscall.SIGTERM)
	wantSuccess(t, old.Program)
	got.recovered.Store(true)
	for _, args := range commands[1:] {
		switch args[0] {
		case "restore":
			p := program.Start(t, page.command(t, args...))
			p.Await(t, p.Err, "retrying.*get JetStream account info")
			startServer(hosts[1])
			startServer(hosts[2])
			wantSuccess(t, p)
		case "serve":
			n := program.Start(t, page.command(t, append(args, "--http=", "--lease=10s", allow)...))
			n.AwaitReady(t)
		case "doctor":
			testutil.Eventually(t, func() error {
				p := program.Start(t, page.command(t, args...))
				if code := p.End(t); code != 0 || strings.Contains(p.Out.String(), "catching up") {
					return fmt.Errorf("doctor: got exit code %d, want 0 and current replicas\n%s%s", code, p.Out, p.Err)
				}
				return nil
			})
		default:
			wantSuccess(t, program.Start(t, page.command(t, args...)))
		}
	}

	mustRun(t, append([]string{"publish", "half", `{"event": "Half"}`}, operator...)...)
	got.await(t, "half served stuck")
	for _, name := range []string{"mirror", "trigger"} {
		mustRun(t, append([]string{"destinations", "redrive", name}, operator...)...)
	}
	awaitBothDestinations(t, `"pending":0`, operator...)
	got.await(t, "half refused served stuck")
}

func wantSuccess(t *testing.T, p *program.Program) {
	t.Helper()
	if code := p.End(t); code != 0 {
		t.Fatalf("exit code: got %d, want 0\n%s%s", code, p.Out, p.Err)
	}
}

func awaitBothDestinations(t *testing.T, field string, login ...string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if _, got, said := run(t, append([]string{"destinations", "list", "--json"}, login...)...); strings.Count(got, field) != 2 {
			return fmt.Errorf("destinations: got %s%s, want %s in both", got, said, field)
		}
		return nil
	})
}

// movePage is the move's section of docs/scale.md, and the directory in which its commands run.
type movePage struct{ text, dir string }

func readMovePage(t *testing.T) movePage {
	t.Helper()
	text, err := os.ReadFile("../docs/scale.md")
	testutil.Must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## Move to a cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	return movePage{text: strings.ReplaceAll(section, "\\\n", ""), dir: t.TempDir()}
}

// edit makes the page's change in a host's folder.
func (p movePage) edit(t *testing.T, folder string) {
	t.Helper()
	m := regexp.MustCompile("replace `(.+?)` with `(.+?)` in `(.+?)`").FindStringSubmatch(p.text)
	path := filepath.Join(folder, m[3])
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), m[1]) {
		t.Fatalf("%s: got %v, want a file with %q", path, err, m[1])
	}
	testutil.Must(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), m[1], m[2])), 0o600))
}

// commands returns the arguments of the page's commands.
func (p movePage) commands(t *testing.T, hosts []string) (all [][]string) {
	t.Helper()
	local := strings.NewReplacer("n1", hosts[0], "n2", hosts[1], "n3", hosts[2])
	for _, m := range regexp.MustCompile(`(?m)^ +usher (.*)`).FindAllStringSubmatch(p.text, -1) {
		all = append(all, strings.Fields(local.Replace(m[1])))
	}
	if len(all) != 5 {
		t.Fatalf("commands: got %q, want 5", all)
	}
	return all
}

func (p movePage) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	path, err := build()
	testutil.Must(t, err)
	cmd := exec.Command(path, args...)
	cmd.Dir = p.dir
	return cmd
}

const moveSecret = "the-receivers-key"

// moveReceiver refuses one user and fails for another, until it has recovered.
type moveReceiver struct {
	*httptest.Server
	recovered atomic.Bool

	mu       sync.Mutex
	accepted map[string][]string // users by path
}

func newMoveReceiver(t *testing.T) *moveReceiver {
	t.Helper()
	r := &moveReceiver{accepted: make(map[string][]string)}
	failures := map[string]int{"refused": http.StatusBadRequest, "stuck": http.StatusServiceUnavailable}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var body struct{ Key string }
		if err := json.NewDecoder(req.Body).Decode(&body); err != nil || req.Header.Get("Authorization") != moveSecret {
			t.Errorf("request: got %v and the headers %v, want JSON and the secret", err, req.Header)
		}
		if status := failures[body.Key]; status != 0 && !r.recovered.Load() {
			w.WriteHeader(status)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.accepted[req.URL.Path] = append(r.accepted[req.URL.Path], body.Key)
	}))
	t.Cleanup(r.Close)
	return r
}

// await waits until each destination has delivered exactly these users, each once.
func (r *moveReceiver) await(t *testing.T, want string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, path := range []string{"/mirror", "/trigger"} {
			if got := strings.Join(slices.Sorted(slices.Values(r.accepted[path])), " "); got != want {
				return fmt.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
		return nil
	})
}
