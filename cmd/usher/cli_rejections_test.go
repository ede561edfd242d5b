package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

const noKeyNote = `was rejected at .*: no_key: neither userId nor anonymousId\n  put the key in the body too`

// publishRaw publishes a body as any NATS client would, and waits for the acknowledgement.
func publishRaw(t *testing.T, nc *nats.Conn, subject, body string) {
	t.Helper()
	_, err := nc.Request(subject, []byte(body), testutil.Timeout)
	testutil.Must(t, err)
}

// awaitNote runs a command until its standard error has the text, and returns its standard output.
func awaitNote(t *testing.T, want string, args ...string) (out string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		var said string
		if out, said = mustRun(t, args...); !strings.Contains(said, want) {
			return fmt.Errorf("usher %v said %q, want %q", args, said, want)
		}
		return nil
	})
	return out
}

func TestCommandsMentionRejections(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--audiences", write(t, "buyers.yaml", buyersText))
	nc, err := nats.Connect(i.url)
	testutil.Must(t, err)
	defer nc.Close()
	watching := begin(t, "", nil, "watch", "--json", "--nats", i.url)
	watching.err.await(t, "watching")

	publishRaw(t, nc, "events.u_9", `{"event": "Order Completed"}`)
	watching.err.await(t, "note: a message "+noKeyNote)
	publishRaw(t, nc, "events.u_9", `{"event": "Order Completed", "userId": "u_9", "timestamp": "soon"}`)
	watching.err.await(t, "note: a message of u_9 was rejected at .*: bad_timestamp")
	if got := watching.out.String(); got != "" {
		t.Errorf("watch printed %q, want nothing on standard output", got)
	}
	begin(t, "", nil, "watch", "--nats", i.url).err.await(t, noKeyNote)

	for _, command := range [][]string{{"explain", "buyers", "u_9"}, {"timeline", "u_9"}} {
		command = append(command, "--nats", i.url)
		awaitNote(t, "note: a message that may have been published for u_9 was rejected", command...)
		out := awaitNote(t, "note: a message of u_9 was rejected", append(command, "--json")...)
		if !json.Valid([]byte(out)) {
			t.Errorf("%s --json printed %q, want one JSON object", command[0], out)
		}
	}
}

func TestCommandsWorkWithoutPermissionToReadRejections(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--token", "operator", "--subscriber-password", "s", "--audiences", write(t, "buyers.yaml", buyersText))
	nc, err := nats.Connect(i.url, nats.Token("operator"))
	testutil.Must(t, err)
	defer nc.Close()
	publishRaw(t, nc, "events.u_9", `{"event": "Order Completed"}`)
	awaitNote(t, "no_key", "explain", "buyers", "u_9", "--nats", i.url, "--token", "operator")

	subscriber := []string{"--nats", i.url, "--user", "subscriber", "--password", "s"}
	out, said := mustRun(t, append(subscriber, "explain", "buyers", "u_9")...)
	if !strings.Contains(out, "u_9 is not a member") || said != "" {
		t.Errorf("explain printed %q and said %q, want an explanation and no message", out, said)
	}
	watching := begin(t, "", nil, append(subscriber, "watch")...)
	watching.err.await(t, "watching")
	publishRaw(t, nc, "events.u_9", `{"event": "Order Completed", "userId": "u_9"}`)
	watching.out.await(t, "entered buyers +u_9 ")
	if said := watching.err.String(); strings.Count(said, "\n") != 1 {
		t.Errorf("watch said %q, want only its first line", said)
	}
}
