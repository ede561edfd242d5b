package traitsync

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source"
)

func located(t *testing.T, from, query string) Feed {
	t.Helper()
	f := Feed{People: source.Table{From: from, Query: query, Key: "id"}}
	if err := (StateLocation{Env: func(string) (string, bool) { return "", false }}).Apply(&f); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestStateOfDatabases(t *testing.T) {
	t.Parallel()
	base := located(t, "postgres://u:old@db/shop", "select 1").Dir
	if got := located(t, "postgresql://u:new@db/shop?sslmode=require", "select 1\n").Dir; got != base {
		t.Errorf("a new password moves the state from %s to %s", base, got)
	}
	for _, other := range [][2]string{
		{"postgres://u:old@db/shop", "select 2"}, {"postgres://u:old@db/crm", "select 1"},
		{"postgres://u:old@db2/shop", "select 1"}, {"postgres://u:old@db/shop?search_path=eu", "select 1"},
	} {
		if located(t, other[0], other[1]).Dir == base {
			t.Errorf("%q shares the state %s", other, base)
		}
	}
}

func TestStateOmitsS3Credentials(t *testing.T) {
	t.Parallel()
	if f := located(t, "s3://key:hunter2@bucket?endpoint=http%3A%2F%2F127.0.0.1%3A1", ""); strings.Contains(f.Dir+f.Legacy, "hunter2") {
		t.Errorf("the state is in %s", f.Dir)
	}
}
