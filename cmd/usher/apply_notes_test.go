package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestApplyReportsOnlyWhatCanApply(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--sync-directory", "exports="+t.TempDir())
	expect := func(t *testing.T, text, finding string, want bool) {
		t.Helper()
		_, stderr := mustRun(t, "apply", write(t, "a.yaml", text), "--nats", i.url, "--yes")
		if got := strings.Contains(stderr, finding); got != want {
			t.Errorf("%q is reported: got %t, want %t\n%s\n%s", finding, got, want, text, stderr)
		}
	}

	t.Run("a note follows its definition's changes", func(t *testing.T) {
		const noted, other = "{audience: noted, when: {last: timestamp, of: A, gt: 1}}\n", "---\n{audience: other, when: {trait: a, eq: b}}\n"
		const note = "a property called timestamp"
		expect(t, noted, note, true)
		expect(t, noted+other, note, false)
		expect(t, strings.Replace(noted, "gt: 1", "gt: 2", 1)+other, note, true)
	})
	t.Run("a warning is repeated", func(t *testing.T) {
		const text = "{audience: never, when: {trait: a, in: []}}"
		expect(t, text, "warning:", true)
		expect(t, text, "warning:", true)
	})
	t.Run("pages need a public key", func(t *testing.T) {
		const text, note = "{entity: order, id: order_id, events: [A, B], owned: true, created_by: A}", "a page that guesses"
		expect(t, text, note, false)
		mustRun(t, "keys", "create", "shop", "--public", "--nats", i.url)
		expect(t, strings.Replace(text, "[A, B]", "[A, B, C]", 1), note, true)
	})
	t.Run("a typed column is no text", func(t *testing.T) {
		const text, warning = "{audience: large, when: {formula: n > 5.0, with: {n: {trait: seats}}}}\n", "is text if it was synced"
		const sync = "---\n{sync: crm, directory: exports, path: a.csv, key: id, columns: [{seats: count}]}"
		expect(t, text+sync, warning, true)
		expect(t, text+strings.Replace(sync, "key: id", "key: id, types: {count: number}", 1), warning, false)
		expect(t, text, warning, false) // the sync is stored
		expect(t, strings.Replace(text, "seats", "rooms", 1), warning, true)
	})
	t.Run("a path names a stored entity", func(t *testing.T) {
		const text, warning = "{audience: paying, when: {trait: account.plan, eq: pro}}", "docs/accounts.md"
		expect(t, text, warning, false)
		expect(t, "{entity: account}", warning, false)
		expect(t, text, warning, true)
	})
	t.Run("earlier sessions are unknown", func(t *testing.T) {
		const text, warning = "{audience: welcome, when: {session: number, eq: 1}}", "warning: welcome: has seen sessions only since"
		expect(t, text, warning, true)
		expect(t, text, warning, false) // it is unchanged
	})
	t.Run("a missing event is a mistake only among many", func(t *testing.T) {
		mustRun(t, "publish", "ann", `{"event": "Product Viewed", "userId": "ann"}`, "--nats", i.url)
		expect(t, "{audience: unsent, when: {event: Invoice Paid}}", "warning:", false)
		expect(t, "{audience: unsent, when: {event: Invoice Paid}}", "Invoice Paid", false) // it is unchanged
		mustRun(t, "publish", "ann", `{"type": "identify", "userId": "ann", "traits": {"plan": "pro"}}`, "--nats", i.url)
		expect(t, "{audience: free, when: {trait: plan, eq: free}}", "warning:", false)
		expect(t, "{audience: misspelled, when: {event: Prodct Viewed}}", "warning:", true)
	})
	t.Run("a new sync supplies a trait", func(t *testing.T) {
		const text, finding = "{audience: b, when: {trait: plans, eq: pro}}\n", "has the trait plans"
		expect(t, text+"---\n{sync: billing, directory: exports, path: b.csv, key: id, columns: [plans]}", finding, false)
		expect(t, text, finding, true)
	})
}

func TestApplyNamesAFailingTest(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "b.yaml", "{audience: stored, when: {event: A}}"), "--nats", i.url)
	const passing = "audience: a\nwhen: {audience: stored}\ntests: [{name: one, timeline: [{at: 0s, track: A}], expect: [{at: 0s, entered: true}]}]\n"
	const warning = `the test "one" of a fails: the expected entry at 0s is missing`
	failing := strings.Replace(passing, "track: A", "track: B", 1)
	onTerminal := func(text string) (code int, stderr string) {
		out, said := newTranscript(), newTranscript()
		term := &terminal{
			in: strings.NewReader("n\n"), out: out, err: said, outTerminal: true, errTerminal: true,
			env: func(string) (string, bool) { return "", false },
		}
		code = run(t.Context(), []string{"apply", write(t, "a.yaml", text), "--nats", i.url}, term)
		return code, said.String()
	}
	if code, stderr := onTerminal(failing); code != exitUsage || !strings.Contains(stderr, warning) || !strings.Contains(stderr, "1 test would fail") {
		t.Errorf("on a terminal: got the exit code %d, want a question\n%s", code, stderr)
	}
	if code, stderr := onTerminal(passing); code != exitOK || strings.Contains(stderr, "fail") {
		t.Errorf("a test that passes: got the exit code %d, want no question\n%s", code, stderr)
	}
	token, _ := mustRun(t, "tokens", "create", "ci", "--scope", "edit", "--nats", i.url)
	request := map[string]any{"text": failing, "dryRun": true}
	if got := sendJSON(t, i.http, "POST /v1/definitions", "Authorization", "Bearer "+strings.TrimSpace(token), request); !strings.Contains(got, "of a fails") {
		t.Errorf("over HTTP: got %s, want the warning", got)
	}
	if _, stderr := mustRun(t, "apply", write(t, "a.yaml", failing), "--nats", i.url); !strings.Contains(stderr, warning) {
		t.Errorf("in a script: got\n%swant the warning", stderr)
	}
	if code, stderr := onTerminal(failing + "status: paused"); code != exitOK {
		t.Errorf("a pause: got the exit code %d, want no question\n%s", code, stderr)
	}
}

func TestEachKindOfNoteIsPrintedOnce(t *testing.T) {
	t.Parallel()
	at := func(line int) audience.Place { return audience.Place{File: "a.yaml", Line: line, Column: 1} }
	found := audience.Diagnostics{
		{Place: at(1), Note: true, Message: "kept for 30d", Remedy: "shorten it"},
		{Place: at(2), Message: "never true", Remedy: "correct it", Excerpt: "  | two"},
		{Place: at(3), Note: true, Message: "kept for 60d", Remedy: "shorten it"},
		{Place: at(4), Message: "always true", Remedy: "correct it", Excerpt: "  | four"},
		{Place: at(5), Note: true, Message: "kept for 30d", Remedy: "shorten it"},
		{Place: at(6), Note: true, Message: "alone", Excerpt: "  | six"},
		{Place: at(7), Message: "always true", Remedy: "correct it", Excerpt: "  | seven"},
		{Note: true, Message: "unrelated"},
	}
	const want = `note: a.yaml:1:1: kept for 30d (also: a.yaml:5:1)
      a.yaml:3:1: kept for 60d
  shorten it
warning: a.yaml:2:1: never true
  | two
  correct it
warning: a.yaml:4:1: always true (also: a.yaml:7:1)
  correct it
note: a.yaml:6:1: alone
  | six
note: unrelated
`
	var brief, verbose strings.Builder
	sayWarnings(&terminal{err: &brief}, found)
	if got := brief.String(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	sayWarnings(&terminal{err: &verbose, verbose: true}, found)
	for _, d := range found {
		wantParts(t, verbose.String(), d.String())
	}
}
