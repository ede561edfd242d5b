package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"github.com/usher-audiences/usher"
)

// evil is hostile input: a window title, a colour set by a one-byte and a two-byte control character, and a
// forged line.
const evil = "x\x1b]0;owned\x07\x7f\u009b31m\r\nFAKE \u202eline"

func TestVisible(t *testing.T) {
	t.Parallel()
	const shown = `x\u001b]0;owned\u0007\u007f\u009b31m\u000d`
	if got, want := oneLine(evil), shown+`\u000aFAKE \u202eline`; got != want {
		t.Errorf("oneLine gives %q, want %q", got, want)
	}
	if got, want := visible(evil+"\x9b"), shown+"\n"+`FAKE \u202eline`+"\ufffd"; got != want {
		t.Errorf("visible gives %q, want %q", got, want)
	}
	for _, plain := range []string{"", "Zoë 日本 שלום", "a\tb"} {
		if got := oneLine(plain); got != plain {
			t.Errorf("%q became %q", plain, got)
		}
	}
}

// TestVisibleWriter writes JSON a byte at a time: it must mean the same.
func TestVisibleWriter(t *testing.T) {
	t.Parallel()
	line, err := json.Marshal(evil + "日本")
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := &visibleWriter{to: &out}
	for i := range line {
		if n, err := w.Write(line[i : i+1]); n != 1 || err != nil {
			t.Fatalf("wrote %d, %v", n, err)
		}
	}
	var back string
	if err := json.Unmarshal(out.Bytes(), &back); err != nil || back != evil+"日本" {
		t.Errorf("%s is read as %q, %v", out.Bytes(), back, err)
	}
	harmless(t, "JSON", out.String())
}

// harmless wants no character that a terminal obeys, and no line made up.
func harmless(t *testing.T, what, text string) {
	t.Helper()
	if i := strings.IndexFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' || r == '\u202e' }); i >= 0 {
		t.Errorf("%s prints the character %q in %q", what, text[i], text)
	}
	if strings.Contains("\n"+text, "\nFAKE") {
		t.Errorf("%s prints a line that somebody sent: %q", what, text)
	}
}

// TestTerminalIsSafe passes evil through every command that prints events, traits or keys.
func TestTerminalIsSafe(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	file := write(t, "evil.yaml", `audience: evil
when:
  all:
    - {event: "X *", where: {name: {exists: true}}, count: {gte: 1}}
    - {last: name, of: {event: "X *"}, within: session, exists: true}
    - {trait: name, exists: true}
    - {trait: name, neq: "\e[31m\nFAKE"}
tests:
  - timeline: [{at: 0s, track: "X \e[31m", properties: {name: "\e[31m\nFAKE"}}]
    expect: [{at: 5s, entered: true}]
`)
	mustRun(t, "apply", file, "--nats", i.url)
	client, err := usher.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	live := begin(t, "", nil, "watch", "--nats", i.url)
	live.err.await(t, "watching")
	named := map[string]any{"name": evil, evil: evil}
	for _, ev := range []usher.Event{
		{Type: usher.Identify, UserID: evil, Traits: named, MessageID: evil},
		{Event: "X " + evil, UserID: evil, Properties: named, MessageID: evil + "2", Context: map[string]any{"sessionId": evil}},
	} {
		if err := client.Publish(t.Context(), ev); err != nil {
			t.Fatal(err)
		}
	}
	live.out.await(t, `entered evil .*owned`)
	harmless(t, "watch", live.out.String())
	for _, want := range []string{`(?s)entered.*owned.*`, `"entered".*owned.*`} {
		args := []string{"watch", "--members", "--nats", i.url}
		if strings.HasPrefix(want, `"`) {
			args = append(args, "--json")
		}
		c := begin(t, "", nil, args...)
		c.out.await(t, want)
		harmless(t, strings.Join(args, " "), c.out.String())
	}
	recorded := write(t, "events.jsonl", `{"type":"track","event":"`+"\u009b"+`","userId":"`+"\u009b"+`","timestamp":"`+"\u009b"+`"}`+"\n\x1b[31m\n")
	for _, args := range [][]string{
		{"inspect", evil}, {"inspect", evil, "--json"},
		{"explain", "evil", evil}, {"explain", "evil", evil, "--json"}, {"explain", "evil", evil, "--at", "2100-01-01T00:00:00Z"},
		{"simulate", "--audiences", file, "--from", "1h"}, {"simulate", "--audiences", file, "--from", "1h", "--diff"},
		{"validate", file, "--from", "1h"}, {"apply", file, "--dry-run"}, {"versions", "evil"}, {"versions", "evil", "1"}, {"cost"},
		{"timeline", evil}, {"timeline", evil, "--json"}, {"events", "--names", "1h"}, {"events", "--names", "1h", "--json"},
		{"publish", evil, `{"event": "X"}`}, {"publish", evil, `{"event": "X", "userId": "\u001b[31m"}`},
		{"replay", recorded}, {"status"}, {"doctor"}, {"get"}, {"get", evil},
		{"keys", "create", evil}, {"keys", "list"}, {"keys", "revoke", evil}, {"reconcile"}, {"forget", evil},
	} {
		_, out, said := usherRun(t, append(args, "--nats", i.url)...)
		harmless(t, strings.Join(args[:1], " "), out+said)
		if out+said == "" {
			t.Errorf("%q prints nothing", args)
		}
	}
	for _, args := range [][]string{{"test", file}, {"validate", file, "--log", recorded}, {"simulate", "--audiences", file, "--log", recorded}} {
		_, out, said := usherRun(t, args...)
		harmless(t, args[0], out+said)
	}
}
