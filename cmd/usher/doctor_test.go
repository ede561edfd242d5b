package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
)

// TestDoctor examines a node's own server; e2e/servers examines clusters, and
// broken ones.
func TestDoctor(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--lease", "1m")
	out, _ := mustRun(t, "doctor", "--nats", i.url)
	for _, want := range []string{
		`(?m)^ok +reachability +usher: nats://`,
		`(?m)^ok +version +usher.servers: the embedded server`,
		`(?m)^ok +mapping +.*mapped to 2 partitions`,
		`(?m)^ok +streams +15 of 15 streams`,
		`(?m)^note +permissions +the server does not require authentication\n +-> configure accounts`,
		`(?ms)^0 errors, 0 warnings$|^warning +storage +\S+ its disk.*^0 errors, 1 warning$`, // this machine's may be nearly full
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no %s in:\n%s", want, out)
		}
	}
	out, _ = mustRun(t, "doctor", "--json", "--nats", i.url)
	var answer doctorReport
	if err := json.Unmarshal([]byte(out), &answer); err != nil || answer.Errors != 0 || len(answer.Findings) < 8 || answer.Findings[0].Severity != bus.Fine {
		t.Errorf("--json: %+v, %v", answer, err)
	}
	doctorTellsOfStrays(t, i)
	code, out, said := usherRun(t, "doctor", "--nats", "nats://127.0.0.1:1")
	if code != exitFailed || !strings.Contains(out, "nats-server is running there") || !strings.Contains(said, "1 error") {
		t.Errorf("without a server: exit code %d\n%s%s", code, out, said)
	}
}

// doctorTellsOfStrays publishes like a NATS client that does not encode keys.
func doctorTellsOfStrays(t *testing.T, i *installation) {
	t.Helper()
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	answer, err := nc.Request("events.ann@example.com", []byte(`{"event": "X", "userId": "ann@example.com"}`), time.Minute)
	if err != nil || !strings.Contains(string(answer.Data), `events.ann@example%2Ecom`) {
		t.Fatalf("the producer is told %+v, %v", answer, err)
	}
	i.err.await(t, "rejected a message with an invalid subject")
	out, _ := mustRun(t, "doctor", "--nats", i.url)
	if !regexp.MustCompile(`(?m)^warning +rejected +.*: 1 bad_subject; the latest at .*"events.ann@example%2Ecom"`).MatchString(out) {
		t.Errorf("a message on a wrong subject is not told of:\n%s", out)
	}
	if out, _ := mustRun(t, "status", "--nats", i.url); !strings.Contains(out, "1 rejected") || !strings.Contains(out, "rejected: 1 bad_subject") {
		t.Errorf("a message on a wrong subject is not counted:\n%s", out)
	}
}

// TestDoctorSumsUp: sixty-four logs with one fault are not sixty-four lines.
func TestDoctorSumsUp(t *testing.T) {
	t.Parallel()
	var findings []bus.Finding
	for _, stream := range []string{"LOG_0", "LOG_1", "LOG_2", "LOG_3", "LOG_10"} {
		findings = append(findings, bus.Finding{Severity: bus.Failure, Check: "streams", About: stream, Found: "it does not exist", Remedy: "start a node for " + stream})
	}
	findings = append(findings, bus.Finding{Severity: bus.Fine, Check: "members", Found: "a node answers"})
	printed := func(all bool) string {
		var out strings.Builder
		printDoctorFindings(&terminal{out: &out}, findings, all)
		return out.String()
	}
	if got := printed(false); strings.Count(got, "it does not exist") != 1 || !strings.Contains(got, "and 4 similar findings") || !strings.Contains(got, "a node answers") {
		t.Errorf("got:\n%s", got)
	}
	if got := printed(true); strings.Count(got, "it does not exist") != 5 || strings.Contains(got, "similar findings") {
		t.Errorf("with --all:\n%s", got)
	}
}

func TestDoctorPrintsEachNoteAndRemedyOnce(t *testing.T) {
	t.Parallel()
	findings := []bus.Finding{
		{Severity: bus.Warning, Check: "history", About: "x", Found: "admits since May", Remedy: "import"},
		{Severity: bus.Warning, Check: "history", About: "y", Found: "admits since June", Remedy: "import"},
		{Severity: bus.Note, Check: "history", About: "a", Found: "since May", Remedy: "import"},
		{Severity: bus.Note, Check: "history", About: "b", Found: "since June", Remedy: "import"},
		{Severity: bus.Note, Check: "history", About: "c", Found: "since May", Remedy: "import"},
		{Severity: bus.Note, Check: "history", About: "d", Found: "since May", Remedy: "import orders"},
	}
	const want = `SEVERITY CHECK         FOUND
warning  history       x: admits since May
warning  history       y: admits since June
note     history       a: since May (also: c)
                       b: since June
                       -> import
note     history       d: since May
                       -> import orders
`
	var out strings.Builder
	printDoctorFindings(&terminal{out: &out}, findings, false)
	if got := out.String(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
