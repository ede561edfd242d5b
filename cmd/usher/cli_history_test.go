package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/control/history"
)

const lapsedText = `audience: lapsed
when:
  all:
    - {event: Page Seen, within: 1h}
    - none: [{event: Order Completed, within: 30d}]
`

func TestIncompleteHistoryIsShown(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	file := write(t, "lapsed.yaml", lapsedText)

	out, question := newTranscript(), newTranscript()
	terminal := &terminal{
		in: strings.NewReader("n\n"), out: out, err: question, outTerminal: true, errTerminal: true,
		env: func(string) (string, bool) { return "", false },
	}
	if code := run(t.Context(), []string{"apply", file, "--nats", in.url}, terminal); code != exitUsage || !strings.Contains(question.String(), "[y/N]") {
		t.Fatalf("on a terminal: exit code %d\n%s%s", code, out, question)
	}
	if listed, _ := mustRun(t, "get", "--nats", in.url); listed != "" {
		t.Fatalf("stored without confirmation: %s", listed)
	}

	for _, args := range [][]string{{"apply", file}, {"get"}, {"get", "lapsed"}, {"explain", "lapsed", "u1"}} {
		if _, said := mustRun(t, append(args, "--nats", in.url)...); !strings.Contains(said, "warning: lapsed: ") || !strings.Contains(said, "usher import") {
			t.Errorf("%s does not warn:\n%s", args, said)
		}
	}
	for _, args := range [][]string{{"doctor", "--json"}, {"doctor", "--json", "--by-node"}} {
		if _, found, _ := usherRun(t, append(args, "--nats", in.url)...); !strings.Contains(found, `"severity":"warning","check":"history","about":"lapsed"`) {
			t.Errorf("%s does not warn:\n%s", args, found)
		}
	}
	longer := write(t, "longer.yaml", strings.Replace(lapsedText, "30d", "40d", 1))
	for flag, args := range map[string][]string{"--all": {"doctor"}, "--verbose": {"diff", longer, "--count=false"}} {
		for _, want := range []bool{false, true} {
			_, out, said := usherRun(t, append(args, fmt.Sprint(flag, "=", want), "--nats", in.url)...)
			if got := strings.Contains(out+said, `"event Order Completed within`); got != want {
				t.Errorf("%s %s=%t: names the condition: %t\n%s%s", args[0], flag, want, got, out, said)
			}
		}
	}
	if got := sendJSON(t, in.http, "POST /v1/history", "Accept", "*/*", map[string]string{"key": "lapsed"}); !strings.Contains(got, `"complete":false`) {
		t.Errorf("the API says %s", got)
	}
	var page struct{ Token string }
	if err := json.Unmarshal([]byte(sendJSON(t, in.http, "GET /console/session", "Accept", "*/*", nil)), &page); err != nil {
		t.Fatal(err)
	}
	draft := map[string]any{"audience": "quiet", "when": map[string]any{"event": "Order Completed", "count": 0, "within": "90d"}}
	if got := sendJSON(t, in.http, "POST /console/check", "Usher-Token", page.Token, draft); !strings.Contains(got, `"admits":true`) {
		t.Errorf("the console says %s", got)
	}
}

func TestEachImportIsRecommendedOnce(t *testing.T) {
	t.Parallel()
	since := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	gaps := []history.Condition{
		{Key: "a", Since: &since, Admits: true, ImportRemedy: "import events"},
		{Key: "b", Since: &since, Admits: true, ImportRemedy: "import carts"},
		{Key: "c", Since: &since, ImportRemedy: "import events"},
		{Key: "d", Since: &since, ImportRemedy: "import carts"},
	}
	const want = `warning: a: has seen events only since 1 May 2026, so some members may not qualify
note: c: has seen events only since 1 May 2026
  import events
warning: b: has seen events only since 1 May 2026, so some members may not qualify
note: d: has seen events only since 1 May 2026
  import carts
`
	var out strings.Builder
	sayGaps(&terminal{err: &out}, gaps)
	if got := out.String(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
