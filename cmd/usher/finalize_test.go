package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// serveUnfinalized starts a node on an installation that has the last release's level.
func serveUnfinalized(t *testing.T, args ...string) *installation {
	t.Helper()
	data := t.TempDir()
	server := testserver.Start(t, embedded.Config{Data: data})
	conn := server.Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 2})
	testutil.Must(t, err)
	testserver.KeepPreviousLevel(t, conn.NATS())
	server.Stop()
	return serveOn(t, data, args...)
}

func TestCommandsNameFinalizeUntilItHasRun(t *testing.T) {
	t.Parallel()
	const notice = "not finalized"
	in := serveUnfinalized(t, "--audiences", write(t, "buyers.yaml", buyersText))
	in.err.await(t, notice)
	expectNotices := func(want int) {
		t.Helper()
		for _, command := range []string{"status", "doctor"} {
			if _, out, _ := usherRun(t, command, "--nats", in.url); strings.Count(out, notice) != want {
				t.Fatalf("%s: want %q %d times in:\n%s", command, notice, want, out)
			}
		}
	}

	if out, _ := mustRun(t, "finalize", "--dry-run", "--nats", in.url); !strings.Contains(out, "Only a backup leads back") {
		t.Errorf("a dry run printed no warning:\n%s", out)
	}
	question := newTranscript()
	declining := &terminal{
		in: strings.NewReader("n\n"), out: newTranscript(), err: question, outTerminal: true, errTerminal: true,
		env: func(string) (string, bool) { return "", false },
	}
	if code := run(t.Context(), []string{"finalize", "--nats", in.url}, declining); code != exitUsage {
		t.Errorf("declined on a terminal: got exit code %d, want %d\n%s", code, exitUsage, question)
	}
	expectNotices(1)

	mustRun(t, "finalize", "--nats", in.url)
	expectNotices(0)
	if out, _ := mustRun(t, "finalize", "--nats", in.url); !strings.Contains(out, "nothing to finalize") {
		t.Errorf("repeated: got %q, want nothing to finalize", out)
	}
}

func TestFinalizeAnnouncesTransitionsOnlyIfItCorrectsResults(t *testing.T) {
	t.Parallel()
	for from, want := range map[level.Level]bool{level.Base: true, level.Previous: false} {
		out := newTranscript()
		printFinalization(&terminal{out: out}, &control.Finalization{From: from, To: level.Newest})
		if got := strings.Contains(out.String(), "entries and exits"); got != want {
			t.Errorf("from level %d: got the announcement %t, want %t:\n%s", from, got, want, out)
		}
	}
}
