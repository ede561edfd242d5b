//go:build languages

package ushertest_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/wire/work"
	"github.com/usher-audiences/usher/ushertest"
)

const bigCart = "audience: big-cart\nwhen: {event: Product Added, where: {price: {gte: 100}}, since: Order Completed}\n"

// The programs of each language, in the guide's order.
const (
	firstProgram = iota
	workerProgram
	durableProgram
)

// TestAnyLanguage runs the programs of docs/nats-clients.md, and the durable consumers of docs/reference/nats-api.md.
func TestAnyLanguage(t *testing.T) {
	t.Parallel()
	t.Run("Consume starts where the other consumers do", testConsumeSkipsStoredTransitions)
	for _, l := range []language{
		{
			name: "python", interpreter: "../bin/python/bin/python", file: "../bin/python/page.py",
			user: "ann@example.com", consumer: "cart-table",
			failing: []string{"    print(t", "    assert t['key'] != 'bad'\n    print(t"},
			signIn:  []string{"max_reconnect", `user="subscriber", password="subscriber", max_reconnect`},
		},
		{
			// A module resolves imports only from its own directory.
			name: "javascript", interpreter: "node", file: "../bin/node/page.mjs",
			user: "bob@example.com", consumer: "cart-cache",
			failing: []string{"console.log(t.id", "if (t.key === 'bad') throw new Error('bad'); console.log(t.id"},
			signIn:  []string{"maxReconnect", `user: "subscriber", pass: "subscriber", maxReconnect`},
		},
		{
			name: "go", file: filepath.Join(t.TempDir(), "page.go"), user: "cat@example.com",
			failing: []string{"fmt.Println(t.ID", `if t.Key == "bad" { panic("bad") }; fmt.Println(t.ID`},
		},
	} {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			i := ushertest.Start(t)
			i.Apply(bigCart)
			if l.consumer != "" {
				testDurableConsumer(t, i, l)
			}
			out, err := l.command(t, i, firstProgram).Output()
			if want := "member: true\nentered: " + l.user + "\n"; err != nil || !strings.EqualFold(string(out), want) {
				t.Errorf("the first program: got %q and %v, want %q", out, err, want)
			}
			testWorker(t, i, l)
			if l.signIn != nil {
				testWorkerLeaves(t, l)
				testWorkerFromMembers(t, l)
			}
		})
	}
}

// testWorker checks that a worker gets the entries that waited for it, also after one that fails, and acknowledges
// them: a user's second entry follows only then.
func testWorker(t *testing.T, i *ushertest.Installation, l language) {
	t.Helper()
	i.Apply(guideBlock(t, "yaml", 0) + "ack_wait: 1h\n")
	cause(t, i, usher.Entered, "bad")
	waiting := cause(t, i, usher.Entered, "flo")
	worker := startConsumer(t, l.command(t, i, workerProgram, l.failing...))
	if !worker.lines.Scan() || worker.lines.Text() != waiting {
		t.Fatalf("the worker printed %q, want %q", worker.lines.Text(), waiting)
	}
	cause(t, i, usher.Exited, "flo")
	worker.expectAndKill(t, cause(t, i, usher.Entered, "flo"))
}

// testWorkerFromMembers checks that the guide's second group gives a worker the members, and then their changes.
func testWorkerFromMembers(t *testing.T, l language) {
	t.Helper()
	i := ushertest.Start(t)
	i.Apply(bigCart)
	cause(t, i, usher.Entered, "former")
	cause(t, i, usher.Exited, "former")
	member := cause(t, i, usher.Entered, "jo")
	i.Apply(guideBlock(t, "yaml", 1))
	worker := startConsumer(t, l.command(t, i, workerProgram, "mailer", "cart-list"))
	if !worker.lines.Scan() || worker.lines.Text() != member {
		t.Fatalf("the worker printed %q, want %q", worker.lines.Text(), member)
	}
	worker.expectAndKill(t, cause(t, i, usher.Exited, "jo"))
}

// testWorkerLeaves checks that a waiting worker withdraws its request on SIGTERM. The node would otherwise send it
// the next transition, which returns only after ack_wait.
func testWorkerLeaves(t *testing.T, l language) {
	t.Helper()
	// With these passwords, the embedded server has the accounts of deploy/nats.
	n := testnode.Start(t, node.Config{Server: embedded.Config{User: "operator", Password: "operator", SubscriberPassword: "subscriber"}})
	n.Apply(bigCart)
	kinds := control.Kinds{catalog.Resource()}
	group, err := kinds.Parse(map[string][]byte{"mailer.yaml": []byte(guideBlock(t, "yaml", 0) + "ack_wait: 1h\n")})
	testutil.Must(t, err)
	_, err = control.New(n.Conn(), control.Config{Kinds: kinds}).Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Documents: group})
	testutil.Must(t, err)
	client, err := usher.Connect(n.URL(), usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	defer client.Close()
	leaves, err := n.Conn().NATS().SubscribeSync(work.Leave("mailer"))
	testutil.Must(t, err)

	for _, user := range []string{"hal", "ivy"} {
		worker := startConsumer(t, l.command(t, &ushertest.Installation{URL: n.URL()}, workerProgram, l.signIn...))
		testutil.Must(t, client.Publish(t.Context(), usher.Event{Event: "Product Added", UserID: user, Properties: map[string]any{"price": 120}}))
		if !worker.lines.Scan() || !strings.HasSuffix(worker.lines.Text(), "entered "+user) {
			t.Fatalf("the worker printed %q, want the entry of %s", worker.lines.Text(), user)
		}
		testutil.Must(t, worker.cmd.Process.Signal(syscall.SIGTERM))
		testutil.Must(t, worker.cmd.Wait())
		_, err := leaves.NextMsg(testutil.Timeout)
		testutil.Must(t, err)
	}
}

// testDurableConsumer checks that the consumer skips stored transitions, resumes after it is killed,
// replays with the page's other policy, and gets past a failure. It must print the ids that Go computes.
func testDurableConsumer(t *testing.T, i *ushertest.Installation, l language) {
	t.Helper()
	entered := cause(t, i, usher.Entered, "al")
	exited := cause(t, i, usher.Exited, "al")

	first := startConsumer(t, l.command(t, i, durableProgram))
	awaitConsumer(t, i, l.consumer)
	cy := cause(t, i, usher.Entered, "cy")
	di := cause(t, i, usher.Entered, "di@example.com")
	first.expectAndKill(t, cy, di)

	ed := cause(t, i, usher.Entered, "ed")
	resumed := startConsumer(t, l.command(t, i, durableProgram))
	resumed.previous = di // its acknowledgement may have been cut off
	resumed.expectAndKill(t, ed)

	replay := l.command(t, i, durableProgram, `"new"`, `"all"`, l.consumer, "all")
	startConsumer(t, replay).expectAndKill(t, entered, exited, cy, di, ed)

	impatient := []string{l.consumer, "impatient", "max_deliver=5", "max_deliver=1", "max_deliver: 5", "max_deliver: 1"}
	failing := startConsumer(t, l.command(t, i, durableProgram, slices.Concat(impatient, l.failing)...))
	awaitConsumer(t, i, "impatient")
	cause(t, i, usher.Entered, "bad")
	cause(t, i, usher.Exited, "bad")
	failing.expectAndKill(t, cause(t, i, usher.Entered, "gus"))
}

func testConsumeSkipsStoredTransitions(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(bigCart)
	cause(t, i, usher.Entered, "al")

	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var got []usher.UserKey
	ended := make(chan error, 1)
	go func() {
		ended <- i.Client.Consume(ctx, "mailer", "big-cart", func(_ context.Context, tr usher.Transition) error {
			got = append(got, tr.Key)
			cancel()
			return nil
		}, usher.WithConcurrency(1))
	}()
	awaitConsumer(t, i, "mailer_big-cart")
	cause(t, i, usher.Entered, "cy")
	testutil.Must(t, <-ended)
	if want := []usher.UserKey{"cy"}; !slices.Equal(got, want) {
		t.Errorf("got transitions of %v, want %v", got, want)
	}
}

// cause makes a user enter or exit, and returns the line that a consumer prints for that.
func cause(t *testing.T, i *ushertest.Installation, change usher.TransitionType, key usher.UserKey) string {
	t.Helper()
	event := usher.Event{Event: "Product Added", UserID: string(key), Properties: map[string]any{"price": 120}}
	if change == usher.Exited {
		event.Event = "Order Completed"
	}
	testutil.Must(t, i.Client.Publish(t.Context(), event))
	return fmt.Sprintf("%s %s %s", i.Await(change, "big-cart", key).ID(), change, key)
}

// awaitConsumer waits until a program has created its consumer.
func awaitConsumer(t *testing.T, i *ushertest.Installation, name string) {
	t.Helper()
	js, err := jetstream.New(i.Node.Conn().NATS())
	testutil.Must(t, err)
	testutil.Eventually(t, func() error {
		_, err := js.Consumer(t.Context(), "TRANSITIONS", name)
		return err
	})
}

// consumerProgram is a running program that prints one line per transition.
type consumerProgram struct {
	cmd      *exec.Cmd
	lines    *bufio.Scanner
	previous string // the last line, which a redelivery repeats
}

func startConsumer(t *testing.T, cmd *exec.Cmd) *consumerProgram {
	t.Helper()
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	return &consumerProgram{cmd: cmd, lines: bufio.NewScanner(out)}
}

func (c *consumerProgram) expectAndKill(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for len(got) < len(want) && c.lines.Scan() {
		if line := c.lines.Text(); line != c.previous {
			got = append(got, line)
			c.previous = line
		}
	}
	_ = c.cmd.Process.Kill() // it may have ended, which the check below reports
	if err := c.cmd.Wait(); !slices.Equal(got, want) {
		t.Fatalf("the consumer printed %q, want %q; it ended with %v", got, want, err)
	}
}

type language struct {
	name, file     string
	interpreter    string   // empty for Go
	user, consumer string   // as the guide names them
	failing        []string // the edit that makes a handler fail for the user "bad"
	signIn         []string // the edit that connects as a subscriber
}

// guideBlock returns one of the guide's code blocks in a language. The reference's durable consumers follow them.
func guideBlock(t *testing.T, language string, index int) string {
	t.Helper()
	page, err := os.ReadFile("../docs/nats-clients.md")
	testutil.Must(t, err)
	reference, err := os.ReadFile("../docs/reference/nats-api.md")
	testutil.Must(t, err)
	_, durable, _ := strings.Cut(string(reference), "\n## Durable consumers\n")
	blocks := strings.Split(string(page)+durable, "```"+language+"\n")[1:]
	if index >= len(blocks) {
		t.Fatalf("got %d blocks in %s, want more than %d", len(blocks), language, index)
	}
	code, _, _ := strings.Cut(blocks[index], "```\n")
	return code
}

// command returns the page's program with this index, with the installation's address and a short ack wait.
// Edits are pairs of an old and a new text.
func (l language) command(t *testing.T, i *ushertest.Installation, index int, edits ...string) *exec.Cmd {
	t.Helper()
	code := guideBlock(t, l.name, index)
	code = strings.NewReplacer(
		"127.0.0.1:4222", strings.TrimPrefix(i.URL, "nats://"), "ack_wait=30", "ack_wait=2", "nanos(30000)", "nanos(2000)",
	).Replace(code)
	code = strings.NewReplacer(edits...).Replace(code)
	if err := os.WriteFile(l.file, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{l.interpreter, l.file}
	if l.interpreter == "" {
		args = []string{filepath.Join(t.TempDir(), "page")}
		if out, err := exec.Command("go", "build", "-o", args[0], l.file).CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, out)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = t.Output()
	return cmd
}
