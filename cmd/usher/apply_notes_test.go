package main

import (
	"strings"
	"testing"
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
	t.Run("a missing event is a mistake only among many", func(t *testing.T) {
		mustRun(t, "publish", "ann", `{"event": "Product Viewed", "userId": "ann"}`, "--nats", i.url)
		expect(t, "{audience: unsent, when: {event: Invoice Paid}}", "warning:", false)
		expect(t, "{audience: unsent, when: {event: Invoice Paid}}", "Invoice Paid", false) // it is unchanged
		mustRun(t, "publish", "ann", `{"type": "identify", "userId": "ann", "traits": {"plan": "pro"}}`, "--nats", i.url)
		expect(t, "{audience: free, when: {trait: plan, eq: free}}", "warning:", false)
		expect(t, "{audience: misspelled, when: {event: Prodct Viewed}}", "warning:", true)
	})
}
