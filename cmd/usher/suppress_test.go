package main

import (
	"strings"
	"testing"
)

func TestSuppressRecordsWhatFindShows(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	wantSaid := func(want, unwanted string, args ...string) {
		t.Helper()
		_, _, said := usherRun(t, append(args, "--nats", e.url)...)
		if !strings.Contains(said, want) || (unwanted != "" && strings.Contains(said, unwanted)) {
			t.Errorf("%v: got %q, want %q without %q", args, said, want, unwanted)
		}
	}
	wantSaid("resubscribe: explicit", "", "apply", write(t, "consent.yaml", "consent: newsletter"), "--yes")
	wantSaid("row 3: this is not an e-mail address", "", "suppress", "--file", write(t, "bad.txt", "zoe@example.com\n\nn/a\n"))
	wantSaid("row 2: this phone number needs its country code", "", "suppress", "--file", write(t, "bad.txt", "zoe@example.com\n415 555 0100\n"))
	wantSaid("is blocked", "", "find", "zoe@example.com")
	code, out, _ := usherRun(t, "suppress", "zoe@example.com", "bob", "--json", "--nats", e.url)
	if code != exitFailed || !strings.Contains(out, `"place":"address 2"`) {
		t.Errorf("a bad address: got exit code %d and %s, want %d and its place", code, out, exitFailed)
	}
	wantSaid("not a wildcard", "", "suppress", "*@rival.example")
	wantSaid("taken for its country code", "left out", "suppress", "--file", write(t, "sms.txt", "Phone\n447400123456\n"))
	wantSaid("is blocked", "", "find", "+447400123456")
	wantSaid("not declared", "", "suppress", "ann@example.com", "--consent", "newsleter")
	wantSaid("--consent is empty", "", "suppress", "ann@example.com", "--consent", "")
	e.usher("suppress", "ann@example.com", "--dry-run")
	wantSaid("no trait is indexed", "ann@example.com", "find", "ann@example.com")

	e.usher("find", "--region", "US")
	e.usher("suppress", "--file", write(t, "a.csv", "Name,To\nA,ANN@example.com\nB,(415) 555-0100\n"), "--column", "To")
	e.usher("suppress", "ann@example.com", "--consent", "newsletter")
	e.usher("upload", "stop", write(t, "stop.txt", "ann@example.com"), "--by-address")
	wantSaid("+14155550100 is blocked on every channel", "opted out", "find", "+14155550100")
	wantSaid("ann@example.com is on the list stop", "", "find", "ann@example.com")
	e.usher("suppress", "ann@example.com", "--clear")
	wantSaid("opted out of newsletter", "blocked", "find", "ann@example.com")
	e.usher("suppress", "ann@example.com", "--clear", "--consent", "newsletter")
	wantSaid("on the list", "opted out", "find", "ann@example.com")

	dated := write(t, "dated.csv", "to,at\ncy@example.com,1686830400\ncy@example.com,1592222400\ndee@example.com,1/2/2023\n")
	wantSaid("in row 4 and any like it, the time is missing or unclear", "",
		"suppress", "--consent", "newsletter", "--file", dated, "--column", "to", "--time-column", "at")
	wantSaid("opted out of newsletter at 2023-06", "", "find", "cy@example.com")
	wantSaid("opted out of newsletter", "2023-", "find", "dee@example.com")
	wantSaid("resubscribe: explicit", "", "suppress", "cy@example.com", "--consent", "newsletter", "--at", "2024-06-15T12:00Z")
	wantSaid("opted out of newsletter at 2024-06", "", "find", "cy@example.com")
	wantSaid("", "resubscribe: explicit,", "apply", write(t, "c.yaml", "{consent: newsletter, resubscribe: explicit}"), "--yes")

	e.usher("delete", "stop", "--yes")
	wantSaid("", "on the list", "find", "ann@example.com")
	e.usher("upload", "stop", write(t, "stop.txt", "u1"))
	wantSaid("", "on the list", "find", "ann@example.com")

	if audit := e.usher("audit"); !strings.Contains(audit, "addresses.suppress") || !strings.Contains(audit, "addresses.clear") {
		t.Errorf("the audit log: got %s, want both actions", audit)
	}
	if n := e.stored("ann@example.com") + e.stored("4155550100"); n > 0 || strings.Contains(e.err.String(), "@example.com") {
		t.Errorf("%d stored messages, or the node's log, have an address", n)
	}
}
