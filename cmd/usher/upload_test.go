package main

import (
	"maps"
	"strings"
	"testing"
)

// TestExportRoundTrip uploads an export, and erases its users, with keys that the export escapes.
func TestExportRoundTrip(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	users := map[string]bool{"+4700000001": true, "-Nq3": true, "'=x": true, "total": true}
	for id := range users {
		mustRun(t, "publish", "--nats", e.url, "--", id, `{"type": "identify", "traits": {"plan": "pro"}}`)
		e.inspect(id)
	}
	export := func(audience string) (text string) {
		e.until(audience+" has its members", func() bool {
			text = e.usher("members", audience)
			return strings.Count(text, "\n") == 1+len(users)
		})
		return write(t, "export.csv", text)
	}
	e.usher("upload", "first", write(t, "ids.txt", "+4700000001\n-Nq3\n''=x\ntotal\n"))
	if got := e.usher("upload", "second", export("first")); !strings.Contains(got, "4 added") || !strings.Contains(got, "known users: 4 of 4") {
		t.Errorf("got %q, want 4 known users", got)
	}
	file := export("second")
	if got := e.forget("--ids", file); !maps.Equal(got, users) {
		t.Errorf("erased %v, want %v", got, users)
	}
	out, said := mustRun(t, "upload", "third", write(t, "a.csv", "Name,User ID\nA,'-Nq3\nB,b@example.com\n"), "--column", "user_id", "--nats", e.url)
	if !strings.Contains(out, "1 added, 0 removed; 1 row left out") || !strings.Contains(said, `row 2, "-Nq3", is left out`) || !strings.Contains(said, "known users: 0 of 1") {
		t.Errorf("got %q and %q", out, said)
	}
}
