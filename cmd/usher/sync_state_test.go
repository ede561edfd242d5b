package main

import (
	"encoding/json"
	"testing"
)

func TestSyncStateBelongsToItsSource(t *testing.T) {
	t.Parallel()
	i, state := serveForTest(t), t.TempDir()
	eu, us := write(t, "customers.csv", "id,plan\neu1,pro\n"), write(t, "customers.csv", "id,plan\nus1,pro\n")
	for _, step := range []struct {
		file, name       string
		updated, removed int64
	}{{eu, "", 1, 0}, {us, "", 1, 0}, {eu, "", 0, 0}, {eu, "crm", 1, 0}, {us, "crm", 1, 1}} {
		c := begin(t, "", nil, "sync", step.file, "--key", "id", "--unset-removed", "--json", "--state", state, "--state-name", step.name, "--nats", i.url)
		code := c.end(t)
		var got syncResult
		if err := json.Unmarshal([]byte(c.out.String()), &got); err != nil || code != exitOK || got.Updated != step.updated || got.Removed != step.removed {
			t.Errorf("%+v: exit code %d\n%s%s", step, code, c.out, c.err)
		}
	}
}
