package main

import (
	"encoding/json"
	"strings"
	"testing"

	table "github.com/usher-audiences/usher/internal/source"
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

func TestSyncStateOfDatabases(t *testing.T) {
	t.Parallel()
	dir := func(from, query string) string {
		s := &syncing{con: &console{env: func(string) (string, bool) { return "", false }}, flags: &syncFlags{}}
		s.People = table.Table{From: from, Query: query, Key: "id"}
		if err := s.locateState("query"); err != nil {
			t.Fatal(err)
		}
		return s.Dir
	}
	base := dir("postgres://u:old@db/shop", "select 1")
	if got := dir("postgresql://u:new@db/shop?sslmode=require", "select 1\n"); got != base {
		t.Errorf("a new password moves the state from %s to %s", base, got)
	}
	for _, other := range [][2]string{
		{"postgres://u:old@db/shop", "select 2"}, {"postgres://u:old@db/crm", "select 1"},
		{"postgres://u:old@db2/shop", "select 1"}, {"postgres://u:old@db/shop?search_path=eu", "select 1"},
	} {
		if dir(other[0], other[1]) == base {
			t.Errorf("%q shares the state %s", other, base)
		}
	}
}

func TestSyncStateOmitsS3Credentials(t *testing.T) {
	t.Parallel()
	flags := syncFlags{key: "id"}
	s, err := flags.feed(&console{env: func(string) (string, bool) { return "", false }}, "s3://key:hunter2@bucket?endpoint=http%3A%2F%2F127.0.0.1%3A1")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(s.Dir+s.Legacy, "hunter2") {
		t.Errorf("the state is in %s", s.Dir)
	}
}
