package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// syncedShop writes a shop's customer tables, and a sync file for them.
func syncedShop(t *testing.T, people, tickets string) (dir, file string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{
		"customers.csv": people, "tickets.jsonl": tickets,
		"shop.yaml": `from: ${SHOP}/customers.csv
key: id
columns: [plan, {value: mrr}]
lists:
  tickets: {from: tickets.jsonl, key: customer_id}
removed: unset
`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, filepath.Join(dir, "shop.yaml")
}

func TestSync(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "pro.yaml", "audience: pro\nwhen: {all: [{trait: plan, eq: pro}, {trait: value, gte: 10}]}\n"), "--nats", i.url)
	watching := begin(t, "", nil, "watch", "--nats", i.url)
	watching.err.await(t, "watching")
	dir, file := syncedShop(t, "id,plan,mrr,note\nu1,pro,12,x\nu2,free,,\n", `{"customer_id":"u1","status":"open"}`+"\n")
	env := map[string]string{"SHOP": dir, "USHER_STATE": filepath.Join(dir, "state"), "USHER_NATS": i.url}
	sync := func(code int, args ...string) (out, said string) {
		t.Helper()
		c := begin(t, "", env, append([]string{"sync"}, args...)...)
		if got := c.end(t); got != code {
			t.Fatalf("usher sync %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, c.out, c.err)
		}
		return c.out.String(), c.err.String()
	}
	out, said := sync(exitOK, file, "--dry-run")
	want := `{"userId":"u1","imported":true,"traits":{"plan":"pro","value":"12","tickets":[{"status":"open"}]}}` + "\n" + `{"userId":"u2","imported":true,"traits":{"plan":"free","value":null,"tickets":[]}}` + "\n"
	if out != want || !strings.Contains(said, "2 updates pending") {
		t.Errorf("a dry run:\n%s%s\nwant:\n%s", out, said, want)
	}
	out, _ = sync(exitOK, file, "--json")
	var result syncResult
	if err := json.Unmarshal([]byte(out), &result); err != nil || result.Updated != 2 || result.Rows != 3 {
		t.Errorf("sync --json: %v\n%s", err, out)
	}
	watching.out.await(t, `entered pro +u1 `)

	// It goes on by itself, and sees the row change.
	ongoing := begin(t, "", env, "sync", file, "--every", "20ms")
	ongoing.out.await(t, "0 updated, 2 unchanged")
	next := filepath.Join(dir, "next.csv")
	if err := os.WriteFile(next, []byte("id,plan,mrr\nu1,free,12\nu2,pro,99\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, filepath.Join(dir, "customers.csv")); err != nil {
		t.Fatal(err)
	}
	watching.out.await(t, `exited +pro +u1 `)
	watching.out.await(t, `entered pro +u2 `)
	if err := os.WriteFile(filepath.Join(dir, "customers.csv"), []byte("id,plan\nu1,free\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ongoing.err.await(t, `no such column: "mrr"; available columns: id, plan\n.*\n +the next run will retry`)
}

func TestNonsenseForSync(t *testing.T) {
	t.Parallel()
	people := write(t, "people.csv", "id,plan\nu1,pro\n")
	wantNamed(t, []nonsense{
		{"sync", exitUsage, "but expected: usher sync "},
		{"sync customers.doc --key id", exitUsage, "expected a database URL"},
		{"sync oracle://h/d --key id", exitUsage, "oracle://: expected a database URL"},
		{"sync postgres://h/d --key id", exitUsage, "a table or a query"},
		{"sync " + people, exitUsage, "no key"},
		{"sync " + people + " --key id --table t", exitUsage, "no table or query"},
		{"sync " + people + " --key id --every soon", exitUsage, "expected a duration"},
		{"sync " + people + " --key id --every -1s", exitUsage, "must be positive"},
		{"sync " + people + " --key email --dry-run --state " + t.TempDir(), exitFailed, `no such column: "email"; available columns: id, plan`},
		{"sync " + people + " --key id --nats nats://127.0.0.1:1", exitFailed, "is `usher serve` running?"},
		{"sync no-such.yaml", exitUsage, "no-such.yaml"},
		{"sync " + write(t, "a.yaml", "from: ${NOT_SET}\nkey: id\n"), exitUsage, "${NOT_SET} is not set"},
		{"sync " + write(t, "b.yaml", "form: x.csv\n"), exitUsage, "field form not found"},
		{"sync " + write(t, "c.yaml", "from: x.csv\nkey: id\nremoved: maybe\n"), exitUsage, "expected keep or unset"},
		{"sync " + write(t, "d.yaml", "from: x.csv\nkey: id\n") + " --key id", exitUsage, "already defines the source"},
		{"sync postgres://u:secret@127.0.0.1:1/d --table t --key id --dry-run --state " + t.TempDir(), exitFailed, "127.0.0.1"},
	})
}
