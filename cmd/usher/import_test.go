package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestImportFlatTable(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	on := func(args ...string) []string { return append(args, "--nats", in.url) }
	mustRun(t, on("apply", write(t, "a.yaml", `audience: lapsed
when:
  all:
    - {sum: total, of: Order Completed, within: lifetime, eq: 30}
    - none: [{event: Order Completed, within: 30d}]
`))...)
	ago := func(days int) string { return time.Now().UTC().AddDate(0, 0, -days).Format(time.DateTime) }
	rows := fmt.Sprintf("id,Customer,placed_at,total\n1,ann,%s,10\n2,ann,%s,20\n2,ann,%[2]s,20\n3,bob,%s,30\n4,,%[3]s,5\n", ago(90), ago(60), ago(7))
	args := on("import", write(t, "orders.csv", rows), "--event", "Order Completed", "--key", "customer", "--time", "placed_at")

	if code, _, said := usherRun(t, args...); code == exitOK || !strings.Contains(said, "orders.csv:6:") {
		t.Fatalf("with a row without a user: exit code %d\n%s", code, said)
	}
	args = append(args, "--skip-invalid", "--json")
	if out, said := mustRun(t, args...); !strings.Contains(out, `"usable":3`) || !strings.Contains(said, "warning: lapsed:") {
		t.Errorf("a source that ends a week ago must not complete the history:\n%s%s", out, said)
	}
	if out, said := mustRun(t, append(args, "--covers-from", "lifetime")...); strings.Contains(said, "lapsed") || !strings.Contains(out, `"repeated":3`) {
		t.Errorf("still incomplete, or not reported as a repetition:\n%s%s", out, said)
	}
	if out, _ := mustRun(t, append(args, "--json=false")...); !strings.HasPrefix(out, "imported 0 events") {
		t.Errorf("the summary of a repeated import: %s", out)
	}
	if out, _ := mustRun(t, on("members", "lapsed")...); !strings.Contains(out, "ann") || strings.Contains(out, "bob") {
		t.Errorf("members:\n%s", out)
	}
	again := write(t, "e.jsonl", fmt.Sprintf(`{"userId":"cy","event":"Order Completed","timestamp":%q}`, ago(30)))
	if _, said := mustRun(t, on("replay", again)...); !strings.Contains(said, "usher import") {
		t.Errorf("a replay of the imported period gave no warning:\n%s", said)
	}
	part := write(t, "part-00002.csv", fmt.Sprintf("customer,timestamp,total\ndee,%s,5\nTotal,%[1]s,5\n", ago(200)))
	gap := on("import", filepath.Dir(part), "--event", "Order Completed", "--key", "customer", "--dry-run", "--json")
	if code, _, said := usherRun(t, gap...); code == exitOK || !strings.Contains(said, "--accept") {
		t.Errorf("a folder with a gap: exit code %d\n%s", code, said)
	}
	if out, _ := mustRun(t, append(gap, "--accept")...); !strings.Contains(out, `"read":1,`) {
		t.Errorf("an accepted folder with one order and a total row: %s", out)
	}
	for _, command := range [][]string{{"explain", "lapsed", "bob"}, {"timeline", "ann"}, {"audit"}} {
		if out, _ := mustRun(t, on(command...)...); !strings.Contains(out, "import") {
			t.Errorf("%s does not mention the import:\n%s", command, out)
		}
	}
}

// runAnswering runs a command on a terminal that gives one answer, and returns its messages.
func runAnswering(t *testing.T, answer string, args ...string) (code int, said string) {
	t.Helper()
	messages := newTranscript()
	code = run(t.Context(), args, &terminal{
		in: strings.NewReader(answer + "\n"), out: newTranscript(), err: messages, outTerminal: true, errTerminal: true,
		env: func(string) (string, bool) { return "", false },
	})
	return code, messages.String()
}

func TestImportChecksFirst(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	on := func(args ...string) []string { return append(args, "--nats", in.url) }
	mustRun(t, on("apply", write(t, "a.yaml", `audience: shoes
when: {event: Purchase, where: {category: shoes}, within: lifetime}
---
audience: big
when: {event: Purchase, where: "double(properties.total) > 10.0", within: lifetime}
`))...)
	mustRun(t, on("replay", write(t, "live.csv", "USER_ID,EVENT,CATEGORY,TOTAL\nann,Purchase,shoes,1\n"))...)
	mustRun(t, on("import", write(t, "first.csv", "user_id,event,timestamp,category,total\nbob,Purchase,2019-01-01,shoes,1\n"))...) // waits for the log
	if out, _ := mustRun(t, on("members", "shoes")...); !strings.Contains(out, "ann") {
		t.Errorf("the replay did not match CATEGORY: %s", out)
	}
	const rows = "ann,Purchase,2020-01-01,shoes,20\nbob,Purchase,2020-02-01,hats,30\ncy,Purchase,2020-03-01,hats,5\ndee,Purchase,2020-04-01,shoes,50\n"
	misnamed := on("import", write(t, "misnamed.csv", "user_id,event,timestamp,dept,total\n"+rows))
	code, said := runAnswering(t, "n", misnamed...)
	for _, want := range []string{"has category", "[y/N]", "2020-01-01T00:00:00Z to 2020-04-01T00:00:00Z", "2 of 4 sampled keys", "0 of 4 sampled for", "3 of 4 sampled for"} {
		if code != exitUsage || !strings.Contains(said, want) {
			t.Errorf("exit code %d, want %q in:\n%s", code, want, said)
		}
	}
	if out, _ := mustRun(t, on("members", "big")...); strings.Contains(out, "dee") {
		t.Fatalf("imported without confirmation: %s", out)
	}
	if out, _ := mustRun(t, append(misnamed, "--json")...); !strings.Contains(out, `"code":"missing_property"`) {
		t.Errorf("a script must proceed with the warning: %s", out)
	}
	upper := write(t, "upper.csv", "USER_ID,EVENT,TIMESTAMP,CATEGORY,TOTAL\n"+rows)
	if code, said := runAnswering(t, "n", on("import", upper)...); code != exitOK || !strings.Contains(said, "2 of 4 sampled for") {
		t.Errorf("upper-case columns: exit code %d\n%s", code, said)
	}
}

func TestEditNamesTheImportToRepeat(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	on := func(args ...string) []string { return append(args, "--nats", in.url) }
	const text = "attribute: spent\nvalue: {sum: total, of: Order Completed, within: lifetime}\n"
	typo := strings.Replace(text, "total", "totl", 1)
	right, wrong := write(t, "right.yaml", text), write(t, "typo.yaml", typo)
	mustRun(t, on("apply", right)...)
	orders := write(t, "orders.csv", "user_id,timestamp,total\nann,2020-01-01,500\n")
	mustRun(t, on("import", orders, "--event", "Order Completed", "--partial")...)
	command := "usher import " + orders + " --event 'Order Completed' --partial"

	for _, args := range [][]string{{"apply", wrong}, {"delete", "attribute:spent"}} {
		if code, said := runAnswering(t, "n", on(args...)...); code != exitUsage || !strings.Contains(said, command) || !strings.Contains(said, "[y/N]") {
			t.Errorf("%s on a terminal: exit code %d\n%s", args, code, said)
		}
	}
	var page struct{ Token string }
	if err := json.Unmarshal([]byte(sendJSON(t, in.http, "GET /console/session", "Accept", "*/*", nil)), &page); err != nil {
		t.Fatal(err)
	}
	if got := sendJSON(t, in.http, "POST /console/check", "Usher-Token", page.Token, map[string]any{
		"attribute": "spent", "value": map[string]string{"sum": "totl", "of": "Order Completed", "within": "lifetime"},
	}); !strings.Contains(got, `"discards":true`) || !strings.Contains(got, orders) {
		t.Errorf("the console's check says %s", got)
	}
	for _, file := range []string{wrong, right} {
		if _, said := mustRun(t, on("apply", file)...); !strings.Contains(said, command) {
			t.Errorf("in a script, %s does not name the import:\n%s", file, said)
		}
	}
}

func TestStartUpNamesTheImportToRepeat(t *testing.T) {
	t.Parallel()
	const text = "audience: vip\nwhen: {sum: total, of: Order, within: lifetime, gte: 5}\n"
	data, orders := t.TempDir(), write(t, "orders.csv", "user_id,event,timestamp,total\nann,Order,2020-01-01,500\n")
	first := serveOn(t, data, "--audiences", write(t, "right.yaml", text))
	mustRun(t, "import", orders, "--nats", first.url)
	first.cancel(&interruption{syscall.SIGTERM})
	first.end(t)
	second := serveOn(t, data, "--audiences", write(t, "typo.yaml", strings.Replace(text, "total", "totl", 1)))
	if said := second.err.String(); !strings.Contains(said, "usher import "+orders) {
		t.Errorf("the log does not name the import:\n%s", said)
	}
}
