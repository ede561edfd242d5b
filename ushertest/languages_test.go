//go:build languages

package ushertest_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/ushertest"
)

const bigCart = "audience: big-cart\nwhen: {event: Product Added, where: {price: {gte: 100}}}\n"

// TestAnyLanguage runs the programs of docs/any-language.md.
func TestAnyLanguage(t *testing.T) {
	t.Parallel()
	for _, l := range []language{
		{"python", "../bin/python/bin/python", "../bin/python/page.py"},
		{"javascript", "node", "../bin/node/page.mjs"}, // a module resolves imports only from its own directory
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

// testDurableConsumer kills the consumer, and checks that it resumes with the ids that Go computes.
func testDurableConsumer(t *testing.T, i *ushertest.Installation, l language) {
	t.Helper()
	previous := ""
	for _, keys := range [][]usher.UserKey{{"cy", "di@example.com"}, {"ed"}} {
		var want []string
		for _, key := range keys {
			event := usher.Event{Event: "Product Added", UserID: string(key), Properties: map[string]any{"price": 120}}
			if err := i.Client.Publish(t.Context(), event); err != nil {
				t.Fatal(err)
			}
			want = append(want, fmt.Sprintf("%s entered %s", i.Await(usher.Entered, "big-cart", key).ID(), key))
		}
		cmd := l.command(t, i, 1)
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(out); len(want) > 0 && lines.Scan(); {
			if lines.Text() == previous { // a redelivery
				continue
			}
			if lines.Text() != want[0] {
				t.Errorf("got %s, want %s", lines.Text(), want[0])
			}
			previous, want = lines.Text(), want[1:]
		}
		_ = cmd.Process.Kill() // it may have ended, which the check below reports
		if err := cmd.Wait(); len(want) > 0 {
			t.Fatalf("the consumer ended (%v) without %v", err, want)
		}
	}
}

type language struct{ name, interpreter, file string }

// command returns the page's program with this index, with the installation's address and a short ack wait.
func (l language) command(t *testing.T, i *ushertest.Installation, index int) *exec.Cmd {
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
	if err := os.WriteFile(l.file, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, l.interpreter, l.file)
	cmd.Stderr = t.Output()
	return cmd
}
