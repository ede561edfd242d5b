package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/testutil"
)

const newcomerDir = "testdata/newcomer/"

// TestFirstTenCommands pins what a newcomer reads. After -rewrite, read the difference as that person would.
func TestFirstTenCommands(t *testing.T) {
	t.Parallel()
	t.Run("new", func(t *testing.T) {
		t.Parallel()
		checkGolden(t, newcomerDir+"new.txt", firstTenCommands(t, t.TempDir()))
	})
	t.Run("aged", func(t *testing.T) {
		t.Parallel()
		shop := agedtest.Start(t, agedtest.Config{})
		shop.Stop()
		// The shop's events leave the windows while the test runs.
		checkGolden(t, newcomerDir+"aged.txt", masked(firstTenCommands(t, shop.Data), [][2]string{
			{`\d+ members?; \d+ enter`, "N members; N enter"},
			{`against \d+ events`, "against N events"},
			{`active +\d+`, "active          N"},
			{`.*entered added-to-cart.*\n`, ""}, // at the same instant as another entry
			{`level=INFO.*erased data.*\n`, ""}, // the compaction after the shop's erasure can end at any time
			// A node that stops waits only briefly for the last commit of its local copy.
			{`level=INFO.*local copy of a partition is out of date.*\n`, ""},
		}))
	})
}

// firstTenCommands returns the output of serve, of nine other commands, and the node's log until it has stopped.
func firstTenCommands(t *testing.T, data string) string {
	t.Helper()
	in := serveOn(t, data, "--name", "first", "--lease", "1m")
	nc, err := nats.Connect(in.url)
	testutil.Must(t, err)
	defer nc.Close()

	const event = `{"event":"Product Added","messageId":"m1","properties":{"price":120}}`
	env := map[string]string{"USHER_NATS": in.url, "USHER_COUNT": "true"} // a busy machine would estimate
	var session strings.Builder
	for _, args := range [][]string{
		{"validate", newcomerDir + "shop.yaml"},
		{"apply", newcomerDir + "big-cart.yaml"},
		{"publish", "u_42", event},
		{"publish", "u_42", event},
		{"explain", "big-cart", "u_42"},
		{"timeline", "u_42"},
		{"diff", newcomerDir + "shop.yaml"},
		{"apply", newcomerDir + "shop.yaml"},
		{"get"},
	} {
		testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), nc) })
		screen := newTranscript()
		term := &terminal{in: strings.NewReader(""), out: screen, err: screen}
		term.env = func(name string) (string, bool) { return env[name], env[name] != "" }
		if code := run(t.Context(), args, term); code != exitOK {
			fmt.Fprintf(screen, "(exit code %d)\n", code)
		}
		fmt.Fprintf(&session, "\n$ usher %s\n%s", strings.Join(args, " "), screen)
	}
	in.cancel(&interruption{syscall.SIGTERM})
	in.end(t)

	var banner, log []string
	for line := range strings.Lines(steady(in.err.String())) {
		if entry, logged := strings.CutPrefix(line, "time=TIME "); logged {
			log = append(log, entry)
		} else {
			banner = append(banner, line)
		}
	}
	log = slices.Compact(log) // on a busy machine, a partition can miss the others' line
	text := "$ usher serve\n" + strings.Join(banner, "") + steady(session.String())
	text += "\nThe node's log:\n" + strings.Join(log, "")
	return strings.NewReplacer(data, "DIR", newcomerDir, "", filepath.FromSlash(newcomerDir), "").Replace(text)
}

// steady removes what depends on the date, on chance or on the machine's speed.
func steady(text string) string {
	return masked(text, [][2]string{
		{`(?m)^(still|no user has entered|waiting for|previewing|searched back|revision \d+(:| is)).*\n|, and complete`, ""},
		{`(?m)^time=\S+ level=(WARN|INFO msg=(recovering|"still draining"|"events could not be stored)).*\n| slowest=\S+`, ""},
		{`(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d\.\d+(Z|[+-]\d\d:\d\d)?`, "TIME"},
		{`\d+ [A-Z][a-z]+ \d{4}`, "DATE"},
		{`( in |partitions after |took=)([\d.]+ ?(ms|[hms]))+`, "${1}DURATION"},
		{`127\.0\.0\.1:\d+`, "ADDRESS"},
		{`(code|partitions)=\S+`, "$1=..."},
		{`(?m) +$`, ""},
	})
}

// masked applies pairs of a pattern and its replacement, in order.
func masked(text string, masks [][2]string) string {
	for _, mask := range masks {
		text = regexp.MustCompile(mask[0]).ReplaceAllString(text, mask[1])
	}
	return text
}

func checkGolden(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		testutil.Must(t, os.WriteFile(path, []byte(got), 0o600))
	}
	want, err := os.ReadFile(path)
	testutil.Must(t, err)
	if got != string(want) {
		t.Errorf("got:\n%s\nwant %s, which -rewrite regenerates:\n%s", got, path, want)
	}
}
