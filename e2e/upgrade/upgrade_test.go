package upgrade

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	source = "../../cmd/usher"
	// crowdTimeout bounds the work that grows with -crowd.
	crowdTimeout = 10 * time.Minute
)

// present builds the program, and next a later evaluation version.
var (
	present = sync.OnceValues(func() (string, error) { return program.Build(source) })
	next    = sync.OnceValues(func() (string, error) { return program.BuildNextEvaluation("../..") })
)

// TestMain removes the binaries at the end.
func TestMain(m *testing.M) {
	code := m.Run()
	for _, build := range []func() (string, error){present, next} {
		if path, err := build(); err == nil {
			if err := os.RemoveAll(filepath.Dir(path)); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}
	os.Exit(code)
}

// installation is a data directory that different builds serve.
type installation struct {
	t    *testing.T
	data string
}

// serve has a build serve it, and waits until that is ready.
func (i *installation) serve(build func() (string, error), args ...string) (p *program.Program, url string) {
	i.t.Helper()
	p = i.start(build, args...)
	return p, p.AwaitReady(i.t).NATS
}

func (i *installation) start(build func() (string, error), args ...string) *program.Program {
	i.t.Helper()
	path, err := build()
	if err != nil {
		i.t.Fatal(err)
	}
	return program.LaunchNode(i.t, program.NodeConfig{Binary: path, Data: i.data, Flags: args, Timeout: crowdTimeout})
}

func connect(t *testing.T, url string) *usher.Client {
	t.Helper()
	c, err := usher.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

var crowd = flag.Int("crowd", 1000, "users of TestRestart besides the two that it looks at; 1,000,000 take minutes")

// publish sends one of two events for every tenth user, and both for the others. It waits until the audience
// has that many members.
func publish(ctx context.Context, t *testing.T, client *usher.Client, members int, users iter.Seq2[int, string]) {
	t.Helper()
	for n, user := range users {
		err := client.PublishAsync(ctx, usher.Event{UserID: user, Event: "Viewed"})
		if err == nil && n%10 > 0 {
			err = client.PublishAsync(ctx, usher.Event{UserID: user, Event: "Bought"})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := client.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for n := 0; n < members; <-look.C {
		var err error
		if n, err = client.Count(ctx, "keen"); err != nil && ctx.Err() != nil { // else it is busy
			t.Fatal(err)
		}
	}
}

// last wants the last transition of a user to match.
func last(t *testing.T, url, user, want string) {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "TRANSITIONS")
	if err != nil {
		t.Fatal(err)
	}
	m, err := stream.GetLastMsgForSubject(t.Context(), "transitions.keen."+user)
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(want).Match(m.Data) {
		t.Errorf("the last transition of %s is %s, want %s", user, m.Data, want)
	}
}

func end(t *testing.T, p *program.Program) {
	t.Helper()
	p.Stop(t)
}

// TestRestart drains one node, starts the next build on its data, and goes back by the
// backup from before.
func TestRestart(t *testing.T) {
	audiences := filepath.Join(t.TempDir(), "keen.yaml")
	if err := os.WriteFile(audiences, []byte("audience: keen\nwhen: {any: [{event: Viewed}, {event: Bought}]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	i := &installation{t: t, data: t.TempDir()}
	p, url := i.serve(present, "--audiences", audiences)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout+time.Duration(*crowd)*time.Millisecond)
	defer cancel()
	client := connect(t, url)
	publish(ctx, t, client, 2, slices.All([]string{"one", "two"}))
	backup := filepath.Join(t.TempDir(), "before.zip")
	i.run(present, "backup", backup, "--nats", url)
	publish(ctx, t, client, 2+*crowd, func(yield func(int, string) bool) {
		for n := range *crowd {
			if !yield(n, fmt.Sprintf("u%d", n)) {
				return
			}
		}
	})
	if _, err := next(); err != nil { // built before the clock runs
		t.Fatal(err)
	}
	ctx, cancel = context.WithTimeout(t.Context(), crowdTimeout)
	defer cancel()
	// On the publisher's connection, because another might reconnect only after the transition.
	entered, err := client.Conn().SubscribeSync("audiences.keen.three")
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	end(t, p)
	drained := time.Now()
	p = i.start(next, "--listen", strings.TrimPrefix(url, "nats://"))
	for _, event := range []string{"Viewed", "Bought"} { // as soon as the server accepts it
		if err := client.Publish(ctx, usher.Event{UserID: "three", Event: event}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := entered.NextMsgWithContext(ctx); err != nil {
		t.Fatal(err)
	}
	waited := time.Since(drained)
	p.AwaitReady(t)
	t.Logf("%d users: drained in %v; the first transition %v later, all re-evaluated after %v", *crowd,
		drained.Sub(began).Round(time.Millisecond), waited.Round(time.Millisecond), time.Since(drained).Round(time.Millisecond))
	last(t, url, "one", `"type":"exited".*"cause":"rule_changed"`)
	last(t, url, "two", `"type":"entered".*"n":1,`)
	end(t, p)
	t.Logf("with %v of processor time from start to end", p.CPU(t).Round(time.Millisecond))

	p = i.start(present)
	if code := p.End(t); code != 1 || !strings.Contains(p.Err.String(), "restore the backup") {
		t.Errorf("the build before: exit code %d, want 1 and what to do:\n%s", code, p.Err)
	}
	i.data = filepath.Join(t.TempDir(), "restored")
	i.run(present, "restore", backup, "--data", i.data)
	p, url = i.serve(present)
	last(t, url, "one", `"type":"entered".*"n":1,`)
	end(t, p)
}

// run runs a command to its end.
func (i *installation) run(build func() (string, error), args ...string) {
	i.t.Helper()
	path, err := build()
	if err != nil {
		i.t.Fatal(err)
	}
	p := program.Start(i.t, exec.Command(path, args...))
	p.Timeout = crowdTimeout
	if code := p.End(i.t); code != 0 {
		i.t.Fatalf("usher %s: exit code %d\n%s", args[0], code, p.Err)
	}
}
