package traitsync

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	_ "github.com/usher-audiences/usher/internal/source/drivers/s3"
	"github.com/usher-audiences/usher/rules/audience"
)

func parseDocument(text string) ([]byte, error) {
	documents, err := control.Kinds{Resource()}.Parse(map[string][]byte{"crm.yaml": []byte(text)})
	if err != nil {
		return nil, err
	}
	return documents.Resources[0].Spec.JSON, nil
}

func TestCanonicalDocument(t *testing.T) {
	t.Parallel()
	const want = `{"sync":"crm","connection":"db","table":"t","key":"id","columns":["plan",{"seats":"n"}],"cursor":"v","overlap":10,"every":"5m"}`
	for _, text := range []string{want, "{every: 5m, removed: keep, overlap: 10, cursor: v, columns: [{plan: plan}, {seats: n}], key: id, table: t, connection: db, sync: crm}"} {
		if got, err := parseDocument(text); err != nil || string(got) != want {
			t.Errorf("got %s, %v", got, err)
		}
	}
}

func TestSchemaHasEveryField(t *testing.T) {
	t.Parallel()
	var schema struct {
		Definitions struct {
			Sync struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(audience.Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[spec]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			want = append(want, name)
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(schema.Definitions.Sync.Properties)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestInvalidDocuments(t *testing.T) {
	t.Parallel()
	const table, files = "connection: db\ntable: t\nkey: id\n", "directory: d\nkey: id\n"
	for _, c := range []struct {
		text, field string
		line        int
	}{
		{"from: postgres://u:hunter2@db/shop", "from", 2},
		{"table: t\nkey: id\nconnection: postgres://u:hunter2@db/shop", "connection", 4},
		{"connection: db\ntable: t", "key", 1},
		{table + "query: select 1", "connection", 2},
		{table + "every: 10ms", "every", 5},
		{table + "every: 0 0 31 2 *", "every", 5},
		{table + "removed: maybe", "removed", 5},
		{table + "columns: [{a: b, c: d}]", "columns.0", 5},
		{table + "columns: plan", "columns", 5},
		{table + "columns: [plan, {plan: tier}]", "columns", 5},
		{table + "types: {a: blob}", "types", 5},
		{table + "overlap: 5m", "overlap", 5},
		{table + "cursor: v\noverlap: -1", "overlap", 6},
		{table + "cursor: v\nlists: {l: {table: l, key: id}}", "cursor", 5},
		{table + "lists:\n  l:\n    table: l", "lists.l.key", 6},
		{table + "lists: {l: null}", "lists", 5},
		{table + "model: product\ncursor: v", "cursor", 6},
		{table + "model: product\nremoved: keep", "removed", 6},
		{table + "model: product\nentity: product", "entity", 6},
		{table + "model: product\nlists: {l: {table: l, key: id}}", "lists", 6},
		{table + "model: product\ncolumns: [{id: sku}]", "columns", 6},
		{files + "path: /etc/a.csv", "path", 4},
		{files + "path: ../a.csv", "path", 4},
		{files + "path: '-'", "path", 4},
		{files + "path: s3://bucket/a.csv", "path", 4},
		{files + "path: host=db password=hunter2", "path", 4},
	} {
		_, err := parseDocument("sync: crm\n" + c.text)
		var found audience.Diagnostics
		if !errors.As(err, &found) || !strings.Contains(found[0].Message, ": "+c.field+": ") || found[0].Line != c.line || strings.Contains(found[0].String(), "hunter2") {
			t.Errorf("%q: got %v, want %s at line %d", c.text, err, c.field, c.line)
		}
	}
}

func TestCatalogReadsOnlyNamedSources(t *testing.T) {
	t.Parallel()
	outside, inside := t.TempDir(), t.TempDir()
	secret := filepath.Join(outside, "url")
	err := errors.Join(
		os.WriteFile(filepath.Join(outside, "a.csv"), []byte("id,plan\nu,pro\n"), 0o600),
		os.Symlink(filepath.Join(outside, "a.csv"), filepath.Join(inside, "link.csv")),
		os.WriteFile(secret, []byte("s3://k:s@bucket/exports?endpoint=http://127.0.0.1:1\n"), 0o600),
	)
	var c Catalog
	if err := errors.Join(err, c.AddDirectory("d="+inside), c.AddConnection("lake=file:"+secret, nil)); err != nil {
		t.Fatal(err)
	}
	if table, err := c.table(t.Context(), &storedTable{Connection: "lake", Path: "a?b.csv"}); err != nil || table.Env != nil || !table.Confined || !table.ReadOnly ||
		table.From != "s3://k:s@bucket/exports/a%3Fb.csv?endpoint=http://127.0.0.1:1" {
		t.Errorf("got %+v, %v", table, err)
	}
	if err := os.WriteFile(secret, []byte(outside), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"directory: d\npath: link.csv", "directory: d\npath: .", "directory: other\npath: a.csv", "connection: lake\npath: ."} {
		if preview, err := c.Preview(t.Context(), []byte("sync: s\n"+text), 1); err == nil || control.CodeOf(err) != "" {
			t.Errorf("%q: got %+v, %v; want an unreadable source", text, preview, err)
		}
	}
	env := func(name string) (string, bool) {
		return map[string]string{"PATH": outside, "S3": "s3://bucket?region=r", "ORACLE": "oracle://u:hunter2@db/x", "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"}[name], true
	}
	for _, binding := range []string{"db=postgres://u:hunter2@db/shop", "db=file:postgres://u:hunter2@db/shop", "db=UNSET", "db=PATH", "db=S3", "db=ORACLE", "lake=file:" + secret} {
		if err := c.AddConnection(binding, env); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", binding, err)
		}
	}
}
