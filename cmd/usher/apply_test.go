package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// TestDefinitions: apply, change, get, prune and delete, each as one revision.
func TestDefinitions(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	nats := []string{"--nats", i.url}
	file := write(t, "all.yaml", buyersText+"---\n"+viewers(2))

	out, said := mustRun(t, append(nats, "apply", file, "--dry-run")...)
	if !strings.Contains(out, "+ buyers") || !strings.Contains(said, "nothing was changed") {
		t.Errorf("apply --dry-run:\n%s%s", out, said)
	}
	if out, said := mustRun(t, append(nats, "get")...); out != "" || !strings.Contains(said, "0 audiences") {
		t.Errorf("get after a dry run:\n%s%s", out, said)
	}
	mustRun(t, append(nats, "apply", file)...)
	mustRun(t, append(nats, "publish", "u", "--traits", `{"plan": "pro"}`)...)
	watching := begin(t, "", nil, append(nats, "watch")...)
	watching.err.await(t, "watching")

	// Another rule: u enters by the change alone.
	changed := write(t, "viewers.yaml", "audience: viewers\nwhen: {trait: plan, eq: pro}\n")
	out, _ = mustRun(t, append(nats, "apply", changed, "--dry-run", "--json")...)
	if !strings.Contains(out, `"change":"changed"`) || !strings.Contains(out, `"members":0,"enter":1,"leave":0}`) {
		t.Errorf("apply --dry-run --json:\n%s", out)
	}
	out, said = mustRun(t, append(nats, "apply", changed)...)
	if !strings.Contains(out, "~ viewers") || !strings.Contains(out, "version 2") || strings.Contains(out, "buyers") || !strings.Contains(said, "revision 2 active") {
		t.Errorf("apply a change:\n%s%s", out, said)
	}
	watching.out.await(t, `entered viewers +u +rule_changed`)
	out, _ = mustRun(t, append(nats, "apply", changed, "--json")...)
	if !strings.Contains(out, `{"audience":"viewers","change":"unchanged","version":2,"revision":2,"members":null,"enter":null,"leave":null}`) {
		t.Errorf("apply --json again:\n%s", out)
	}

	out, _ = mustRun(t, append(nats, "get")...)
	if !strings.Contains(out, "buyers") || !strings.Contains(out, "Buyers") || !strings.Contains(out, "viewers") {
		t.Errorf("get:\n%s", out)
	}
	backup, _ := mustRun(t, append(nats, "get", "-o", "yaml")...)
	out, _ = mustRun(t, append(nats, "apply", write(t, "backup.yaml", backup))...)
	if strings.Count(out, "unchanged") != 2 {
		t.Errorf("apply what get -o yaml printed:\n%s\n%s", backup, out)
	}
	lines, _ := mustRun(t, append(nats, "get", "--json")...)
	if strings.Count(lines, "\n") != 2 || !strings.HasPrefix(lines, "{") {
		t.Errorf("get --json:\n%s", lines)
	}

	out, _ = mustRun(t, append(nats, "apply", changed, "--prune")...)
	if !strings.Contains(out, "- buyers") {
		t.Errorf("apply --prune:\n%s", out)
	}
	member := regexp.MustCompile(`viewers +2 +active +1 `)
	until(t, "get counts the member", func() bool { // a count lags a moment behind the subscribers
		out, _ := mustRun(t, append(nats, "get")...)
		return member.MatchString(out)
	})
	code, out, said := usherRun(t, append(nats, "delete", "viewers")...)
	if code != exitUsage || out != "" || !strings.Contains(said, "viewers: 1 member; 0 enter, 1 leave") || !strings.Contains(said, "--yes") {
		t.Errorf("delete that nobody agrees to: exit code %d\n%s%s", code, out, said)
	}
	out, said = mustRun(t, append(nats, "delete", "viewers", "--yes", "--json")...)
	if !strings.Contains(out, `"change":"removed","version":2,"revision":4,"members":1,"enter":0,"leave":1}`) || !strings.Contains(said, "active on") {
		t.Errorf("delete:\n%s%s", out, said)
	}
	watching.out.await(t, `exited +viewers +u +rule_changed`)
}

// TestGetQuiet: get names an audience without entries for a day, unless it is paused. The nodes' record of
// that survives a restart.
func TestGetQuiet(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "all.yaml", buyersText+"---\n"+viewers(2)+"status: paused\n"), "--nats", i.url)
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	stored := fmt.Sprintf(`{"came": {"buyers": %d, "viewers": 1}}`, time.Now().Add(-25*time.Hour).UnixMilli())
	if _, err := nc.Request("$KV.usher_definitions.sizes", []byte(stored), 10*time.Second); err != nil {
		t.Fatal(err)
	}
	interrupt(t, i.call)
	i = serveOn(t, i.data)
	until(t, "get names the quiet audience", func() bool { // the node counts a moment after its start
		_, said := mustRun(t, "get", "--nats", i.url)
		if strings.Contains(said, "viewers") {
			t.Fatalf("get names a paused audience:\n%s", said)
		}
		return strings.Contains(said, "no user has entered buyers since ")
	})
}

// answering is an input that runs a function, and then answers y, whenever it is read.
type answering func()

func (a answering) Read(p []byte) (int, error) {
	a()
	return copy(p, "y\n"), nil
}

// TestApplyMeanwhile changes other audiences while apply waits for confirmation. Apply reports that and
// previews again, and neither change is lost.
func TestApplyMeanwhile(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "buyers.yaml", buyersText), "--nats", i.url)
	mustRun(t, "publish", "u", `{"event": "Order Completed"}`, "--nats", i.url)
	asked := 0
	term := &terminal{out: newTranscript(), err: newTranscript(), env: func(string) (string, bool) { return "", false }, in: answering(func() {
		if asked++; asked == 1 {
			mustRun(t, "apply", write(t, "viewers.yaml", viewers(2)), "--nats", i.url)
		}
	})}
	never := write(t, "never.yaml", strings.Replace(buyersText, "Order Completed", "Order Cancelled", 1))
	code := run(t.Context(), []string{"apply", never, "--nats", i.url}, term)
	if said := term.err.(*transcript).String(); code != exitOK || asked != 2 || !strings.Contains(said, "viewers changed concurrently") {
		t.Errorf("exit code %d, asked %d times:\n%s", code, asked, said)
	}
	out, _ := mustRun(t, "get", "--nats", i.url, "-o", "yaml")
	if !strings.Contains(out, "Order Cancelled") || !strings.Contains(out, "viewers") {
		t.Errorf("of two changes there is left:\n%s", out)
	}
}

// TestApplyReplaces changes the same audience while apply waits for confirmation. Apply asks before
// overwriting it, and reports that nothing was changed if it is interrupted there.
func TestApplyReplaces(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "viewers.yaml", viewers(1)), "--nats", i.url)
	mustRun(t, "publish", "u", `{"event": "Product Viewed"}`, "--nats", i.url)
	for _, e := range []struct {
		interrupted bool
		code        int
		last        string
		inForce     string
	}{
		{true, exitInterrupted, "\nnothing was changed\n$", "gte: 3"},
		{false, exitOK, `revision \d+ active on 2 partitions after .*\n$`, "gte: 5"},
	} {
		mustRun(t, "apply", write(t, "viewers.yaml", viewers(1)), "--yes", "--nats", i.url)
		ctx, cancel := context.WithCancelCause(t.Context())
		asked := 0
		term := &terminal{out: newTranscript(), err: newTranscript(), env: func(string) (string, bool) { return "", false }, in: answering(func() {
			if asked++; asked == 1 {
				mustRun(t, "apply", write(t, "viewers.yaml", viewers(3)), "--yes", "--nats", i.url)
			} else if e.interrupted {
				cancel(&interruption{syscall.SIGINT})
			}
		})}
		code := run(ctx, []string{"apply", write(t, "viewers.yaml", viewers(5)), "--nats", i.url}, term)
		said := term.err.(*transcript).String()
		if code != e.code || asked != 2 || !strings.Contains(said, "this would overwrite a concurrent change to viewers just now") || !regexp.MustCompile(e.last).MatchString(said) {
			t.Errorf("exit code %d, asked %d times:\n%s", code, asked, said)
		}
		if out, _ := mustRun(t, "get", "viewers", "--nats", i.url); !strings.Contains(out, e.inForce) {
			t.Errorf("want %q in force:\n%s", e.inForce, out)
		}
		cancel(nil)
	}
}

// TestPruneNeedsDefinitions: an empty file, such as the output of a failed template, does not delete
// everything.
func TestPruneNeedsDefinitions(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	nats := []string{"--nats", i.url}
	mustRun(t, append(nats, "apply", write(t, "buyers.yaml", buyersText))...)
	empty := write(t, "empty.yaml", "")
	if _, said := mustRun(t, append(nats, "apply", empty)...); !strings.Contains(said, "empty.yaml: the file defines no audience") {
		t.Errorf("apply an empty file:\n%s", said)
	}
	code, out, said := usherRun(t, append(nats, "apply", empty, "--prune")...)
	if code != exitUsage || out != "" || !strings.Contains(said, "usher delete") {
		t.Errorf("apply an empty file with --prune: exit code %d\n%s%s", code, out, said)
	}
	if out, _ := mustRun(t, append(nats, "get")...); !strings.Contains(out, "buyers") {
		t.Errorf("get after it:\n%s", out)
	}
}

// TestRefusedWhole: one wrong document, and nothing changes.
func TestRefusedWhole(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	nats := []string{"--nats", i.url}
	wrong := write(t, "wrong.yaml", buyersText+"---\naudience: viewers\nwhen: {event: Product Viewed, cuont: 2}\n")
	code, out, said := usherRun(t, append(nats, "apply", wrong)...)
	if code != exitUsage || out != "" || !strings.Contains(said, "wrong.yaml:6:") || !strings.Contains(said, `did you mean "count"?`) {
		t.Errorf("apply a wrong document: exit code %d\n%s%s", code, out, said)
	}
	if _, said := mustRun(t, append(nats, "get")...); !strings.Contains(said, "revision 0, 0 audiences") {
		t.Errorf("get after a refusal:\n%s", said)
	}
	code, _, said = usherRun(t, append(nats, "delete", "nobody")...)
	if code != exitFailed || !strings.Contains(said, "nobody") || !strings.Contains(said, "usher get") {
		t.Errorf("delete an unknown audience: exit code %d\n%s", code, said)
	}
	code, _, said = usherRun(t, append(nats, "explain", "nobody", "u")...)
	if code != exitFailed || !strings.Contains(said, `no such audience: "nobody"`) || !strings.Contains(said, "usher get") {
		t.Errorf("explain an unknown audience: exit code %d\n%s", code, said)
	}
	watching := begin(t, "", nil, append(nats, "watch", "nobody")...)
	watching.err.await(t, "audience nobody does not exist")
	code, _, said = usherRun(t, append(nats, "get", "nobody")...)
	if code != exitFailed || !strings.Contains(said, "nobody") {
		t.Errorf("get an unknown audience: exit code %d\n%s", code, said)
	}
	code, _, said = usherRun(t, append(nats, "watch", "No.Audience")...)
	if code != exitFailed || !strings.Contains(said, "invalid audience key") {
		t.Errorf("watch what is no audience: exit code %d\n%s", code, said)
	}
}
