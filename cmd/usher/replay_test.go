package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/source/replay"
)

const recordingText = `{"type":"track","event":"Product Viewed","userId":"u1","messageId":"1","timestamp":"2019-10-01T02:17:02Z"}

{"type":"track","event":"Product Viewed","anonymousId":"a 1","messageId":"2","timestamp":"2019-10-01T02:17:02.5Z"}
not an event
{"type":"track","event":"Product Viewed","messageId":"3"}
{"type":"track","event":"Product Viewed","userId":"u1","messageId":"4","timestamp":"yesterday"}
{"type":"track","event":"Product Viewed","userId":"u1","messageId":"5"}`

func gzipped(t *testing.T, text string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestReplay(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "viewers.yaml", viewers(1)), "--nats", i.url)
	file := filepath.Join(t.TempDir(), "events.jsonl.gz")
	if err := os.WriteFile(file, gzipped(t, recordingText), 0o600); err != nil {
		t.Fatal(err)
	}
	watching := begin(t, "", nil, "watch", "--nats", i.url)
	watching.err.await(t, "watching")

	out, said := mustRun(t, "replay", file, "--shift-to-now", "--speed", "100", "--nats", i.url)
	if !strings.Contains(out, "published 3, refused 0, bad lines 3") {
		t.Errorf("replay:\n%s%s", out, said)
	}
	for _, bad := range []string{":4: not a JSON event", ":5: no_key", ":6: timestamp"} {
		if !strings.Contains(said, filepath.Base(file)+bad) {
			t.Errorf("no %q in:\n%s", bad, said)
		}
	}
	watching.out.await(t, `entered viewers +(u1|a 1) `)
	// The events are years old, so they are in no open session and cause no entry.
	out, _ = mustRun(t, "replay", file, "--speed", "max", "--json", "--nats", i.url)
	var result replay.Result
	if err := json.Unmarshal([]byte(out), &result); err != nil || result.Published != 3 || result.Bad != 3 {
		t.Errorf("replay --json: %v\n%s", err, out)
	}
	code, out, said := usherRun(t, "replay", file, "--speed", "max", "--strict", "--nats", i.url)
	if code != exitFailed || !strings.Contains(said, ":4: not a JSON event") || !strings.Contains(out, "published 2,") {
		t.Errorf("replay --strict: exit code %d\n%s%s", code, out, said)
	}
	code, out, said = usherRun(t, "replay", write(t, "audience.yaml", viewers(1)), "--nats", i.url)
	if code != exitFailed || !strings.Contains(said, "pass a JSON Lines file") || !strings.Contains(out, "published 0,") {
		t.Errorf("replay of what is no recording: exit code %d\n%s%s", code, out, said)
	}
}

// TestReplayTakesWhatSimulateTakes: trait updates go to the traits subject, an enveloped event keeps its
// recorded time, and a tick is not published.
func TestReplayTakesWhatSimulateTakes(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "pro.yaml", "audience: pro\nwhen: {trait: plan, eq: pro}\n"), "--nats", i.url)
	watching := begin(t, "", nil, "watch", "--nats", i.url)
	watching.err.await(t, "watching")
	log := write(t, "log.jsonl", `{"t":"2026-01-01T00:00:00Z","kind":"traits","body":{"userId":"u1","traits":{"plan":"pro"}}}
{"t":"2026-01-01T00:00:01Z","kind":"event","body":{"type":"track","event":"Viewed","userId":"u1"}}
{"t":"2026-01-01T00:00:02Z","kind":"tick"}
{"t":"2026-01-01T00:00:03Z","kind":"traits","body":{"userId":"u1","traits":7}}
`)
	out, said := mustRun(t, "replay", log, "--speed", "max", "--nats", i.url)
	if !strings.Contains(out, "published 2, refused 0, bad lines 1") || !strings.Contains(said, ":4: not_json: traits is not an object") {
		t.Errorf("replay:\n%s%s", out, said)
	}
	watching.out.await(t, `entered pro +u1 `)
	s, err := openLog(t.Context(), &terminal{}, log, &logFlags{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, want := range []time.Time{time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC)} {
		e, err := s.Next()
		if err != nil || !e.Timestamp.Equal(want) || !bytes.Contains(e.Payload, []byte(want.Format(`"timestamp":"2006-01-02T15:04:05.000Z"`))) {
			t.Errorf("got %+v, %v, of %s; want it at %v", e, err, e.Payload, want)
		}
	}
}
