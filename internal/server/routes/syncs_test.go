package routes

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/ushertest"
)

func TestManageSyncs(t *testing.T) {
	t.Parallel()
	dir, sources := t.TempDir(), new(traitsync.Catalog)
	if err := os.WriteFile(filepath.Join(dir, "people.jsonl"), []byte(`{"id":"u1","plan":"pro","n":9007199254740993}`+"\n"+`{"id":"u2","plan":null}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := sources.AddDirectory("exports=" + dir); err != nil {
		t.Fatal(err)
	}
	i := ushertest.Start(t, func(c *node.Config) { c.Kinds, c.SyncEngine = control.Kinds{traitsync.Resource()}, sources })
	i.Apply("audience: pro\nwhen: {trait: plan, eq: pro}")
	m := &manager{t, i.Node, api.New(), auth.Edit}
	addControl(m.api, i.Node)
	const keyless, preview = "sync: crm\ndirectory: exports\npath: people.jsonl\n", "POST /v1/sync-preview"
	document := fields{"text": keyless + "key: id"}
	m.expect("PUT /v1/resources/sync/crm", document, http.StatusForbidden)
	m.expect(preview, document, http.StatusForbidden)
	m.expect("POST /v1/syncs/crm/run", nil, http.StatusForbidden)

	m.scope = auth.Admin
	m.expect("GET /v1/syncs", nil, http.StatusOK, `"syncs":[]`)
	m.expect("GET /v1/sync-sources", nil, http.StatusOK, `{"name":"exports","kind":"directory","type":"files"}`, "!"+dir)
	m.expect(preview, fields{"text": keyless, "limit": 1}, http.StatusOK, `"columns":["id","n","plan"]`, "9007199254740993", `"more":true`)
	m.expect(preview, fields{"text": keyless + "key: email\nformat: csv"}, http.StatusUnprocessableEntity, `"source_failed"`)
	m.expect(preview, fields{"text": keyless + "evry: 1m"}, http.StatusUnprocessableEntity, "body.text:4:")
	m.expect(preview, fields{}, http.StatusUnprocessableEntity)
	m.expect(preview, fields{"name": "crm"}, http.StatusNotFound)
	m.expect("PUT /v1/resources/sync/crm", document, http.StatusOK)
	m.expect(preview, fields{"name": "crm"}, http.StatusOK, `{"key":"u2","traits":{"plan":null}}`, `"more":false`)
	m.expect("GET /v1/syncs", nil, http.StatusOK, `"source":"exports: people.jsonl"`, `"state":"idle"`, "!lastRun", "!nextRun")
	m.expect("POST /v1/syncs/crm/run", nil, http.StatusOK, `"state":"queued"`)
	i.Await("entered", "pro", "u1")
	m.expect("POST /v1/syncs/missing/run", fields{"full": true}, http.StatusNotFound)
	m.expect("GET /v1/syncs/missing", nil, http.StatusNotFound)
	m.expect("GET /v1/audit", nil, http.StatusOK, "syncs.run", "syncs.preview")
}
