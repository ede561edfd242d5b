//go:build soak

package soak

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	partitions = 16 // the default
	anyPort    = "127.0.0.1:0"
	secret     = "correct-horse-battery-staple" // the standard input of every command
)

// installation is a node with an embedded server, and the programs that share its clock.
type installation struct {
	t           *testing.T
	binary, dir string
	receiver    string // the destinations' address
	clock       *program.Clock
	ahead       time.Duration

	node                  *program.Program
	url, console, gateway string
	conn                  *bus.Conn
	js                    jetstream.JetStream
	client                *usher.Client

	ran []string // the command lines so far
}

// probeSource answers [soak.ask]. The heap is read directly after a collection, because /metrics also counts the
// garbage since then. The second collection empties the pools.
const probeSource = `package bus

import (
	"encoding/json"
	"runtime"

	"github.com/nats-io/nats.go"
)

func (b *Bus) probe(m *nats.Msg) {
	var value any
	switch m.Subject {
	case "soak.received":
		value = b.nc.Stats().InMsgs
	case "soak.goroutines":
		value = runtime.NumGoroutine()
	case "soak.heap":
		var heap runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&heap)
		value = heap
	}
	data, _ := json.Marshal(value)
	m.Respond(data)
}
`

// build makes the purges follow the wall clock, and adds the probes.
func build(t *testing.T) string {
	const file = "../../bus/log_retention.go"
	binary, err := program.BuildWithClock("../../cmd/usher",
		program.LastingNodeRecords("../.."),
		program.Edit{File: file, Old: "t := time.NewTicker(r.Every)", New: `t, last := time.NewTicker(time.Second/10), time.Now().Round(0); ` +
			`b.nc.Subscribe("soak.*", b.probe)`},
		program.Edit{File: "../../bus/probe.go", New: probeSource},
		program.Edit{File: file, Old: "case <-t.C:", New: "case <-t.C: for time.Since(last) < r.Every && ctx.Err() == nil { <-t.C }; last = time.Now().Round(0)"},
	)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(filepath.Dir(binary))) })
	return binary
}

func (in *installation) now() time.Time { return time.Now().Add(in.ahead) }

func (in *installation) skip(d time.Duration) {
	in.ahead += d
	in.clock.Set(in.t, in.ahead)
}

// write replaces a file atomically, and returns its name.
func (in *installation) write(name, text string) string {
	path := filepath.Join(in.dir, name)
	testutil.Must(in.t, os.MkdirAll(filepath.Dir(path), 0o700))
	testutil.Must(in.t, os.WriteFile(path+".new", []byte(text), 0o600))
	testutil.Must(in.t, os.Rename(path+".new", path))
	return name
}

// start starts a command line, whose arguments have no spaces. All but those with their own server connect to the node's.
func (in *installation) start(line string) *program.Program {
	in.ran = append(in.ran, line)
	cmd := exec.Command(in.binary, strings.Fields(line)...)
	cmd.Dir = in.dir
	cmd.Stdin = strings.NewReader(secret)
	cmd.Env = []string{in.clock.Variable(), "GODEBUG=memprofilerate=4096"} // for soak.objects
	if !regexp.MustCompile(`^(serve|demo|bench|restore|erasures import)\b`).MatchString(line) {
		cmd.Env = append(cmd.Env, "USHER_NATS="+in.url)
	}
	return program.Start(in.t, cmd)
}

// run returns the output of a command that must succeed.
func (in *installation) run(line string) string {
	in.t.Helper()
	p := in.start(line)
	if code := p.End(in.t); code != 0 {
		in.t.Fatalf("usher %s: got exit code %d, want 0\n%s%s", line, code, p.Out, p.Err)
	}
	return p.Out.String()
}

// startNode starts a node, which must log no error or alarm.
func (in *installation) startNode(flags string) *program.Program {
	p := in.start(fmt.Sprintf("serve --http %s --sync-directory exports=exports --destination-allow-private %s %s", anyPort, in.receiver, flags))
	in.t.Cleanup(func() {
		if in.t.Failed() {
			in.t.Logf("warnings of serve %s:\n%s", flags, strings.Join(regexp.MustCompile(`.*WARN msg=".*`).FindAllString(p.Err.String(), 30), "\n"))
		}
		for _, line := range regexp.MustCompile(`.*(ERROR|alarm=).*`).FindAllString(p.Err.String(), 10) {
			in.t.Errorf("a node logged: %s", line)
		}
	})
	p.AwaitReady(in.t)
	return p
}

// serve starts the node on a data directory, and connects to it.
func (in *installation) serve(data string) {
	in.node = in.startNode(fmt.Sprintf("--data %s --listen %s --gateway %[2]s --pprof", data, anyPort))
	addresses := in.node.AwaitReady(in.t)
	in.url, in.console, in.gateway = addresses.NATS, addresses.HTTP, addresses.Gateway
	var err error
	in.conn, err = bus.Connect(in.t.Context(), bus.Config{URL: in.url})
	testutil.Must(in.t, err)
	in.t.Cleanup(in.conn.Close)
	in.js, err = jetstream.New(in.conn.NATS())
	testutil.Must(in.t, err)
	in.client, err = usher.FromConn(in.conn.NATS())
	testutil.Must(in.t, err)
	in.t.Cleanup(in.client.Close)
	in.awaitEvaluated()
}

func (in *installation) stop(p *program.Program, signal syscall.Signal) {
	if p == in.node {
		in.conn.Close()
	}
	p.Signal(in.t, signal)
	if code := p.End(in.t); code != 0 && signal != syscall.SIGKILL {
		in.t.Fatalf("a stopped node: got exit code %d, want 0\n%s", code, p.Err)
	}
}

func (in *installation) awaitEvaluated() {
	in.t.Helper()
	testutil.Eventually(in.t, func() error { return aged.Evaluated(in.t.Context(), in.conn.NATS()) })
}

// fetch returns the body of a response, which must be 200.
func (in *installation) fetch(method, url, payload string) string {
	in.t.Helper()
	request, err := http.NewRequestWithContext(in.t.Context(), method, url, strings.NewReader(payload))
	testutil.Must(in.t, err)
	response, err := http.DefaultClient.Do(request)
	testutil.Must(in.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	testutil.Must(in.t, err)
	if response.StatusCode != http.StatusOK {
		in.t.Fatalf("%s: got %s, want 200: %s", url, response.Status, body)
	}
	return string(body)
}

// count returns the number of a stream's messages whose subjects contain a text.
func (in *installation) count(name, text string) (n int) {
	stream, err := in.js.Stream(in.t.Context(), name)
	testutil.Must(in.t, err)
	info, err := stream.Info(in.t.Context(), jetstream.WithSubjectFilter(">"))
	testutil.Must(in.t, err)
	for subj, messages := range info.State.Subjects {
		key, _ := subject.FromBucketKey(subj[strings.LastIndexByte(subj, '.')+1:]) // empty unless it is a snapshot's
		if strings.Contains(subj+"."+key, text) {
			n += int(messages)
		}
	}
	return n
}
