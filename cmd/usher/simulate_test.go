package main

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ended is the outcome of one command.
type ended struct {
	code     int
	out, err string
}

// runWith runs the command to its end over a standard input.
func runWith(t *testing.T, stdin string, args ...string) ended {
	t.Helper()
	c := begin(t, stdin, nil, args...)
	code := c.end(t)
	return ended{code, c.out.String(), c.err.String()}
}

const seenYAML = "audience: seen\nwhen: {event: A, within: 10s}\n"

const seenLog = `{"type":"track","event":"A","userId":"u","timestamp":"2026-01-01T00:00:00.000Z"}
{"type":"track","event":"B","userId":"v","timestamp":"2026-01-01T00:00:05.000Z"}
`

const seenEntered = `{"key":"u","audience":"seen","n":1,"type":"entered","at":"2026-01-01T00:00:00.000Z","cause":"session_start",` +
	`"live":true,"version":1,"userId":"u","sessionId":"1767225600000","position":"1767225600000-1-0","event":{"name":"A"},` +
	`"expiresAt":"2026-01-01T00:00:10.000Z","because":[{"condition":"event A within 10s","observed":1,"needs":">= 1","true":true,"decisive":true}]}`

func TestSimulate(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", seenYAML), write(t, "log.jsonl", seenLog)
	got := runWith(t, "", "simulate", "--audiences", audiences, "--log", log)
	if got.code != exitOK || got.out != seenEntered+"\n" {
		t.Errorf("got code %d, out\n%s\nerr\n%s\nwant 0 and\n%s", got.code, got.out, got.err, seenEntered)
	}
	if want := "2 lines of 2 users, 0 lines rejected; 1 transition"; !strings.Contains(got.err, want) {
		t.Errorf("got %q, want %q in it", got.err, want)
	}
	// Time runs on; gzip, standard input and a directory of definitions.
	got = runWith(t, zipped(t, seenLog), "simulate", "--audiences", filepath.Dir(audiences), "--log", "-", "--end", "2026-01-01T00:00:10.000Z")
	if lines := strings.Split(got.out, "\n"); got.code != exitOK || len(lines) != 3 || lines[0] != seenEntered ||
		!strings.HasPrefix(lines[1], `{"key":"u","audience":"seen","n":2,"type":"exited","at":"2026-01-01T00:00:10.000Z","cause":"window"`) {
		t.Errorf("got code %d, out\n%s\nerr\n%s", got.code, got.out, got.err)
	}
}

func TestSimulateIdle(t *testing.T) {
	t.Parallel()
	audiences := "[{audience: visiting, when: {event: A}}]"
	log := write(t, "log.jsonl", seenLog)
	got := runWith(t, audiences, "simulate", "--audiences", "-", "--log", log, "--idle", "3s", "--end", "2026-01-01T00:01:00Z")
	if want := `"type":"exited","at":"2026-01-01T00:00:03.000Z","cause":"session_end"`; got.code != exitOK || !strings.Contains(got.out, want) {
		t.Errorf("got code %d, out\n%s\nerr\n%s\nwant %s", got.code, got.out, got.err, want)
	}
}

func TestSimulateOut(t *testing.T) {
	t.Parallel()
	to := filepath.Join(t.TempDir(), "out.jsonl")
	got := runWith(t, "", "simulate", "--audiences", write(t, "a.yaml", seenYAML), "--log", write(t, "l", seenLog), "--out", to)
	written, err := os.ReadFile(to)
	if err != nil || got.code != exitOK || got.out != "" || string(written) != seenEntered+"\n" {
		t.Errorf("got code %d, out %q, file %q, %v", got.code, got.out, written, err)
	}
	// Compressed, it is a result that reads like any other.
	got = runWith(t, "", "simulate", "--audiences", write(t, "a.yaml", seenYAML), "--log", write(t, "l", seenLog), "--out", to+".gz")
	file, err := os.Open(to + ".gz")
	if err != nil || got.code != exitOK {
		t.Fatalf("got code %d, %v", got.code, err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	if written, err = io.ReadAll(plain); err != nil || string(written) != seenEntered+"\n" {
		t.Errorf("compressed: got %q, %v", written, err)
	}
}

// TestSimulateNoActivity: an event named in --no-activity keeps no session open.
func TestSimulateNoActivity(t *testing.T) {
	t.Parallel()
	audiences := write(t, "here.yaml", "audience: here\nwhen: {session: events, gte: 1}\n")
	log := `{"event":"A","userId":"u","timestamp":"2026-01-01T00:00:00Z"}` + "\n" + `{"event":"Tab Open","userId":"u","timestamp":"2026-01-01T00:20:00Z"}` + "\n"
	for at, args := range map[string][]string{"00:50:00": nil, "00:30:00": {"--no-activity", "Tab *"}} {
		got := runWith(t, log, append([]string{"simulate", "--audiences", audiences, "--log", "-", "--end", "2026-01-01T01:00:00Z"}, args...)...)
		if got.code != exitOK || strings.Count(got.out, "\n") != 2 || !strings.Contains(got.out, `"type":"exited"`) || !strings.Contains(got.out, at) {
			t.Errorf("%q: got code %d, out\n%s\nwant an exit at %s", args, got.code, got.out, at)
		}
	}
}

// TestSimulateLinkCalls: with --link-calls, a track call with both ids merges them.
func TestSimulateLinkCalls(t *testing.T) {
	t.Parallel()
	audiences := write(t, "both.yaml", "audience: both\nwhen: {event: A, count: 2}\n")
	log := `{"event":"A","anonymousId":"a","timestamp":"2026-01-01T00:00:00Z"}` + "\n" + `{"event":"A","userId":"u","anonymousId":"a","timestamp":"2026-01-01T00:00:01Z"}` + "\n"
	for want, args := range map[string][]string{"": nil, `"cause":"merge"`: {"--link-calls"}} {
		got := runWith(t, log, append([]string{"simulate", "--audiences", audiences, "--log", "-"}, args...)...)
		if got.code != exitOK || strings.Contains(got.out, `"key":"u"`) != (args != nil) || !strings.Contains(got.out, want) {
			t.Errorf("%q: got code %d, out\n%s\nerr\n%s", args, got.code, got.out, got.err)
		}
	}
}

// Without the flag, files give the results of releases that expired no visitor.
func TestSimulateForgetAnonymous(t *testing.T) {
	t.Parallel()
	audiences := write(t, "ever.yaml", "audience: ever\nwhen: {event: A, within: lifetime}\n")
	log := `{"event":"A","anonymousId":"a","timestamp":"2026-01-01T00:00:00Z"}` + "\n" + `{"event":"B","userId":"u","timestamp":"2026-03-01T00:00:00Z"}` + "\n"
	for _, args := range [][]string{nil, {"--forget-anonymous", "30d"}} {
		got := runWith(t, log, append([]string{"simulate", "--audiences", audiences, "--log", "-"}, args...)...)
		if got.code != exitOK || strings.Contains(got.out, `"at":"2026-01-31T00:00:00.000Z","cause":"expired"`) != (args != nil) {
			t.Errorf("%q: got code %d, out\n%s\nerr\n%s", args, got.code, got.out, got.err)
		}
	}
}

// TestSimulateBadLines: invalid lines are reported by number and skipped, except with --strict.
func TestSimulateBadLines(t *testing.T) {
	t.Parallel()
	audiences := write(t, "a.yaml", seenYAML)
	log := "oops\n" + seenLog + `{"t":"2026-01-01T00:00:06Z","kind":"evnt","body":{}}` + "\n"
	got := runWith(t, log, "simulate", "--audiences", audiences, "--log", "-")
	if got.code != exitOK || strings.Count(got.out, "\n") != 1 || !strings.Contains(got.err, "2 lines rejected") ||
		!strings.Contains(got.err, "standard input:1: not_json") || !strings.Contains(got.err, "standard input:4: unknown_type") {
		t.Errorf("got code %d, out\n%s\nerr\n%s", got.code, got.out, got.err)
	}
	got = runWith(t, log, "simulate", "--audiences", audiences, "--log", "-", "--strict")
	if got.code != exitFailed || got.out != "" || !strings.Contains(got.err, "standard input:1: not_json") {
		t.Errorf("--strict: got code %d, out\n%s\nerr\n%s", got.code, got.out, got.err)
	}
	if got = runWith(t, "[]", "simulate", "--audiences", audiences, "--log", "-"); got.code != exitFailed || !strings.Contains(got.err, "JSON Lines") {
		t.Errorf("no line can be used: got code %d, err\n%s", got.code, got.err)
	}
}

func TestSimulateUsage(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", seenYAML), write(t, "l", seenLog)
	wrong := write(t, "wrong.yaml", "audience: seen\nwhen: {evnt: A}\n")
	for _, args := range [][]string{
		{},
		{"--audiences", audiences},
		{"--log", log},
		{"--audiences", "-", "--log", "-"},
		{"--audiences", audiences, "--log", log, "--end", "soon"},
		{"--audiences", audiences, "--log", log, "--idle", "0s"},
		{"--audiences", audiences, "--log", log, "more"},
		{"--audiences", audiences, "--log", filepath.Join(t.TempDir(), "none")},
		{"--audiences", wrong, "--log", log},
	} {
		if got := runWith(t, "", append([]string{"simulate"}, args...)...); got.code != exitUsage || got.out != "" || got.err == "" {
			t.Errorf("%q: got code %d, out %q, err %q, want code 2", args, got.code, got.out, got.err)
		}
	}
}

func zipped(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := w.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestSimulateDirectory reads the YAML and JSON files below a symlinked directory, but no schema and no
// hidden file.
func TestSimulateDirectory(t *testing.T) {
	t.Parallel()
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "current")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"a.yaml":          "audience: a\nwhen: {event: A}\n---\naudience: b\nwhen: {event: A}\n",
		"list.json":       `[{"audience":"c","when":{"event":"A"}},{"audience":"d","when":{"audience":"c"}}]`,
		"below/E.YML":     "- {audience: e, when: {event: A}}\n",
		"below/f.json":    "{\"audience\":\"f\",\"when\":{\"event\":\"A\"}}\n{\"audience\":\"g\",\"when\":{\"event\":\"A\"}}\n",
		"README.md":       "no definition",
		"x.schema.json":   `{"$schema":"http://json-schema.org/draft-07/schema#"}`,
		"._a.yaml":        "\x00\x05\x16\x07",
		".github/ci.yaml": "on: push\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log := write(t, "log.jsonl", `{"type":"track","event":"A","userId":"u","timestamp":"2026-01-01T00:00:00Z"}`+"\n")
	got := runWith(t, "", "simulate", "--audiences", link, "--log", log)
	var order []string
	for line := range strings.Lines(got.out) {
		_, after, _ := strings.Cut(line, `"audience":"`)
		order = append(order, after[:1])
	}
	if got.code != exitOK || strings.Join(order, "") != "abcdefg" {
		t.Errorf("got code %d, audiences %v\n%s", got.code, order, got.err)
	}
}
