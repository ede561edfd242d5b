//go:build languages

package ushertest_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

const bigCart = "audience: big-cart\nwhen: {event: Product Added, where: {price: {gte: 100}}, since: Order Completed}\n"

// TestAnyLanguage runs the programs of docs/any-language.md, and checks that the Go SDK's consumer starts where
// theirs do.
func TestAnyLanguage(t *testing.T) {
	t.Parallel()
	t.Run("go", testConsumeSkipsStoredTransitions)
	for _, l := range []language{
		{"python", "../bin/python/bin/python", "../bin/python/page.py", "mailer"},
		{"javascript", "node", "../bin/node/page.mjs", "texter"}, // a module resolves imports only from its own directory
	} {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			i := ushertest.Start(t)
			i.Apply(bigCart)
			testDurableConsumer(t, i, l)
			if out, err := l.command(t, i, 0).Output(); err != nil || string(out) != "entered\n" {
				t.Errorf("the subscriber: %v\n%s", err, out)
			}
		})
	}
}

// testDurableConsumer checks that the consumer skips stored transitions, resumes after it is killed, and
// replays with the page's other policies. It must print the ids that Go computes.
func testDurableConsumer(t *testing.T, i *ushertest.Installation, l language) {
	t.Helper()
	entered := cause(t, i, usher.Entered, "al")
	exited := cause(t, i, usher.Exited, "al")

	first := startConsumer(t, l.command(t, i, 1))
	awaitConsumer(t, i, l.consumer)
	cy := cause(t, i, usher.Entered, "cy")
	di := cause(t, i, usher.Entered, "di@example.com")
	first.expectAndKill(t, cy, di)

	ed := cause(t, i, usher.Entered, "ed")
	resumed := startConsumer(t, l.command(t, i, 1))
	resumed.previous = di // its acknowledgement may have been cut off
	resumed.expectAndKill(t, ed)

	for policy, want := range map[string][]string{"all": {entered, exited, cy, di, ed}, "last_per_subject": {exited, cy, di, ed}} {
		replay := l.command(t, i, 1, `"new"`, strconv.Quote(policy), l.consumer, policy)
		startConsumer(t, replay).expectAndKill(t, want...)
	}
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

type language struct{ name, interpreter, file, consumer string }

// command returns the page's program with this index, with the installation's address and a short ack wait.
// Edits are pairs of an old and a new text.
func (l language) command(t *testing.T, i *ushertest.Installation, index int, edits ...string) *exec.Cmd {
	t.Helper()
	page, err := os.ReadFile("../docs/any-language.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```"+l.name+"\n")[1:]
	if index >= len(blocks) {
		t.Fatalf("the page has %d programs in %s", len(blocks), l.name)
	}
	code, _, _ := strings.Cut(blocks[index], "```\n")
	code = strings.NewReplacer(
		"127.0.0.1:4222", strings.TrimPrefix(i.URL, "nats://"), "ack_wait=30", "ack_wait=2", "nanos(30000)", "nanos(2000)",
	).Replace(code)
	code = strings.NewReplacer(edits...).Replace(code)
	if err := os.WriteFile(l.file, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, l.interpreter, l.file)
	cmd.Stderr = t.Output()
	return cmd
}
