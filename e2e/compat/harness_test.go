//go:build compat

package compat

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	module    = "github.com/usher-audiences/usher"
	root      = "../.."
	audiences = "testdata/audiences.yaml"
)

// scratch holds the releases' sources and this build while the tests run.
var scratch string

var releases = flag.String("releases", "latest", "the releases to test against: latest or all")

// olderBuildTests matches the tests that have to build an older release, or an unsupported nats-server.
const olderBuildTests = "^TestMigrate|^TestShardMigration|^TestUpgradeConvertsPauses|^TestUpgradeAddsDetails|^TestUnsupportedNATS"

// selectTests applies -releases to those tests.
func selectTests() error {
	switch *releases {
	case "all":
		return nil
	case "latest":
		excluded := flag.Lookup("test.skip").Value
		return excluded.Set(strings.TrimPrefix(excluded.String()+"|"+olderBuildTests, "|"))
	}
	return fmt.Errorf("-releases: got %q, want latest or all", *releases)
}

func TestMain(m *testing.M) {
	flag.Parse()
	if err := selectTests(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	var err error
	if scratch, err = os.MkdirTemp("", "usher-compat-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if err := os.RemoveAll(scratch); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// artifact returns the path of something that is produced once for all tests.
type artifact func() (string, error)

func (a artifact) path(t *testing.T) string {
	t.Helper()
	path, err := a()
	testutil.Must(t, err)
	return path
}

// release is an earlier build, which is made from the git history when a test first needs it. Its binary
// is kept in the repository's bin directory.
type release struct {
	commit         string
	evaluation     int
	level          level.Level // of the installations that it creates, as this build reads them
	source, binary artifact
}

var (
	release15 = newRelease("5b0725c", 15)
	release16 = newRelease("267fcace", 16)
	release17 = newRelease("e300e6f5", 17)
	release18 = newRelease("e60301b4", 18)
	release19 = newRelease("08352d8f", 19)
	release20 = newRelease("22e106ff", 20)
	release21 = newRelease("ea102a17", 21)
	release22 = newRelease("059ec863", 22)
	release23 = newRelease(program.LastRelease, 23)
	latest    = release23

	current artifact = sync.OnceValues(func() (string, error) {
		built, err := program.Build(root + "/cmd/usher")
		if err != nil {
			return "", err
		}
		path := filepath.Join(scratch, "current")
		return path, errors.Join(os.Rename(built, path), os.Remove(filepath.Dir(built)))
	})
)

// eachRelease runs a parallel subtest for each release that -releases selects.
func eachRelease(t *testing.T, test func(*testing.T, *release)) {
	t.Helper()
	eachReleaseSince(t, release15, test)
}

// eachReleaseSince is eachRelease for a feature that the releases before oldest lack.
func eachReleaseSince(t *testing.T, oldest *release, test func(*testing.T, *release)) {
	t.Helper()
	selected := []*release{latest}
	if *releases == "all" {
		selected = []*release{release15, release16, release17, release18, release19, release20, release21, release22, release23}
	}
	isOlder := func(r *release) bool { return r.evaluation < oldest.evaluation || r.level < oldest.level }
	eachOf(t, slices.DeleteFunc(selected, isOlder), test)
}

// eachOf runs a parallel subtest for each of the given releases.
func eachOf(t *testing.T, list []*release, test func(*testing.T, *release)) {
	t.Helper()
	for _, r := range list {
		t.Run(r.commit, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// newRelease takes the number that the release stores in a manifest: up to 22 its evaluation version, and then its level.
func newRelease(commit string, stored int) *release {
	r := &release{commit: commit, evaluation: min(stored, int(level.Base)), level: level.Of(stored)}
	r.source = sync.OnceValues(func() (string, error) {
		dir := filepath.Join(scratch, commit)
		if err := program.CheckOut(root, commit, dir); err != nil {
			return "", err
		}
		return dir, shareSystemCalls(dir)
	})
	r.binary = sync.OnceValues(r.build)
	return r
}

// shareSystemCalls gives a release's source this build's golang.org/x/sys, which decides nothing that the tests
// compare. With another version, Go would compile the many libraries that import it a second time.
func shareSystemCalls(source string) error {
	version, err := command(root, "go", "list", "-m", "-f", "{{.Path}}@{{.Version}}", "golang.org/x/sys")
	if err != nil {
		return err
	}
	_, err = command(source, "go", "get", strings.TrimSpace(version))
	return err
}

func (r *release) build() (string, error) {
	path, err := filepath.Abs(filepath.Join(root, "bin", "usher-"+r.commit))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	source, err := r.source()
	if err != nil {
		return "", err
	}
	return path, program.BuildSource(source, path)
}

// install builds a Go program at a fixed version into the repository's bin
// directory, unless it is already there.
func install(t *testing.T, pkg, name, version string) string {
	t.Helper()
	bin, err := filepath.Abs(filepath.Join(root, "bin", name+"-"+version))
	testutil.Must(t, err)
	path := filepath.Join(bin, name)
	if _, err := os.Stat(path); err != nil {
		mustCommand(t, root, "env", "GOBIN="+bin, "go", "install", pkg+"@"+version)
	}
	return path
}

// command runs a tool in dir and returns its standard output.
func command(dir, name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), nil
}

func mustCommand(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	out, err := command(dir, name, args...)
	testutil.Must(t, err)
	return out
}

func start(t *testing.T, usher artifact, args ...string) *program.Program {
	t.Helper()
	return program.Start(t, exec.Command(usher.path(t), args...))
}

// run runs an usher command that must succeed and returns its standard output.
func run(t *testing.T, usher artifact, args ...string) string {
	t.Helper()
	p := start(t, usher, args...)
	if code := p.End(t); code != 0 {
		t.Fatalf("usher %s: exit code %d\n%s%s", strings.Join(args, " "), code, p.Out, p.Err)
	}
	return p.Out.String()
}

// node is a running `usher serve`.
type node struct {
	*program.Program
	usher         artifact
	nats          string   // URL
	login         []string // flags that authenticate commands
	http, gateway string   // base URLs
}

// serveData starts a node with an embedded server.
func serveData(t *testing.T, usher artifact, data string, args ...string) *node {
	t.Helper()
	return serve(t, usher, append([]string{"--listen", "127.0.0.1:0", "--data", data, "--partitions", "2"}, args...)...)
}

func serve(t *testing.T, usher artifact, args ...string) *node {
	t.Helper()
	c := program.NodeConfig{Binary: usher.path(t), Flags: append([]string{"--lease", "10s"}, args...)}
	c.HTTP, c.Gateway = testnet.FreeAddress(t), testnet.FreeAddress(t) // after the build, which takes long
	n := program.StartNode(t, c)
	return &node{Program: n.Program, usher: usher, nats: n.NATS, http: "http://" + c.HTTP, gateway: "http://" + c.Gateway}
}

// run runs a command of the node's own build against the node.
func (n *node) run(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, n.usher, append(append(args, "--nats", n.nats), n.login...)...)
}

// apply runs `usher apply` on definitions in YAML.
func (n *node) apply(t *testing.T, definitions string, args ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	writeFile(t, file, definitions)
	n.run(t, append([]string{"apply", file}, args...)...)
}

func (n *node) stop(t *testing.T) {
	t.Helper()
	n.Stop(t)
}

// interrupt stops a node that may be unable to drain, so its exit code does not matter.
func (n *node) interrupt(t *testing.T) {
	t.Helper()
	n.Signal(t, syscall.SIGTERM)
	n.End(t)
}

// send sends an HTTP request, with a write key or an API token unless that is empty.
func send(t *testing.T, method, url, credential, body string, cookies ...*http.Cookie) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	testutil.Must(t, err)
	req.Header.Set("Content-Type", "application/json")
	if strings.HasPrefix(credential, "usher_") {
		req.Header.Set("Authorization", "Bearer "+credential)
	} else if credential != "" {
		req.SetBasicAuth(credential, "")
	}
	for _, cookie := range cookies {
		req.AddCookie(cookie)
	}
	resp, err := (&http.Client{Timeout: testutil.Timeout}).Do(req)
	testutil.Must(t, err)
	return resp
}

// request returns the status of a request. It does not read the body, which may be an
// endless stream.
func request(t *testing.T, method, url, credential, body string, cookies ...*http.Cookie) int {
	t.Helper()
	resp := send(t, method, url, credential, body, cookies...)
	defer resp.Body.Close()
	return resp.StatusCode
}

// awaitClock waits until the clock, which the servers share, has passed an instant.
func awaitClock(t *testing.T, instant time.Time) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if now := time.Now(); !now.After(instant) {
			return fmt.Errorf("got the time %v, want one after %v", now, instant)
		}
		return nil
	})
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	testutil.Must(t, err)
	return string(data)
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
