package routes

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	_ "github.com/usher-audiences/usher/internal/source/drivers" // every source
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/ushertest"
)

func startWithSources(t *testing.T, sources *traitsync.Catalog) (*ushertest.Installation, *manager) {
	t.Helper()
	i := ushertest.Start(t, func(c *node.Config) {
		c.Kinds, c.SyncEngine = control.Kinds{catalog.Resource(), traitsync.Resource()}, sources
	})
	m := &manager{t, i.Node, api.New(), auth.Admin}
	addControl(m.api, i.Node)
	return i, m
}

func TestManageSecrets(t *testing.T) {
	t.Parallel()
	_, m := startWithSources(t, new(traitsync.Catalog))
	const put, value, hidden = "PUT /v1/secrets/crm", "s3cr3t-value", "!s3cr3t"
	hosts := []string{"crm.example"}
	for _, body := range []fields{
		{"value": value},
		{"value": " \n", "hosts": hosts},
		{"value": value + strings.Repeat("x", secret.ValueMax), "hosts": hosts},
		{"value": value, "hosts": []string{"*.example"}},
		{"value": value, "hosts": []string{"crm.example/" + value}},
		{"value": value, "hosts": hosts, "host": "typo"},
		{"value": value, "connection": true},
		{"value": "postgres://u:s3cr3t@db.example/shop", "connection": true, "hosts": hosts},
		{"value": "postgres://u:a@s3cr3t/b@db.example/shop", "connection": true},
		{"value": "postgres://u:s3cr3t@db.example/shop?passfile=file", "connection": true},
		{"value": "mysql://u:s3cr3t@db.example/shop?ssl-ca=file", "connection": true},
		{"value": "snowflake://u@account/db?private_key_file=file", "connection": true},
		{"value": "s3://bucket?region=eu&role_arn=role&web_identity_token_file=file", "connection": true},
		{"value": "bigquery://project/set?credentials_file=file", "connection": true},
	} {
		m.expect(put, body, http.StatusUnprocessableEntity, hidden)
	}
	m.expect("PUT /v1/secrets/a.b", fields{"value": value, "hosts": hosts}, http.StatusUnprocessableEntity)
	m.expect("GET /v1/secrets", nil, http.StatusOK, `"secrets":[]`)
	m.expect(put, fields{"value": value, "hosts": hosts}, http.StatusOK, `"hosts":["crm.example"]`, hidden)
	m.expect("GET /v1/secrets", nil, http.StatusOK, `"usedBy":[]`, "!sealed", "!problem", hidden)

	// Neither kind of secret can stand in for the other.
	connection := fields{"value": "host=127.0.0.1 port=1 user=u password=s3cr3t", "connection": true}
	m.expect(put, connection, http.StatusConflict, hidden)
	m.expect("PUT /v1/secrets/db", connection, http.StatusOK, `"type":"postgres"`, `"hosts":["127.0.0.1"]`, hidden)
	m.expect("POST /v1/sync-preview", fields{"text": "sync: a\nconnection: ${secret:crm}\ntable: t"}, http.StatusUnprocessableEntity, "no connection", hidden)
	m.expect("PUT /v1/resources/destination/a", fields{"text": "destination: a\nurl: https://127.0.0.1:1\nsecret: ${secret:db}"}, http.StatusOK)
	m.expect("POST /v1/destinations/a/test", nil, http.StatusUnprocessableEntity, "no destination may send", hidden)

	m.expect("DELETE /v1/secrets/db", nil, http.StatusConflict, "destination/a")
	m.expect("DELETE /v1/secrets/crm", nil, http.StatusNoContent)
	m.expect("DELETE /v1/secrets/crm", nil, http.StatusNotFound)
	m.expect("GET /v1/audit", nil, http.StatusOK, "secrets.set", "secrets.delete", hidden)
}

func TestSyncOfAStoredConnection(t *testing.T) {
	t.Parallel()
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=second/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		w.Header().Set("Content-Length", "15")
		_, _ = w.Write([]byte("id,plan\nu1,pro\n"))
	}))
	defer bucket.Close()
	var connections atomic.Int32
	private := httptest.NewUnstartedServer(http.NotFoundHandler())
	private.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	private.Start()
	defer private.Close()
	sources := new(traitsync.Catalog)
	if err := sources.AllowPrivateHost(bucket.URL); err != nil {
		t.Fatal(err)
	}
	i, m := startWithSources(t, sources)
	store := func(address string) {
		m.expect("PUT /v1/secrets/lake", fields{"value": address, "connection": true}, http.StatusOK, "!s3cr3t")
	}
	const preview, head = "POST /v1/sync-preview", "sync: crm\nconnection: ${secret:lake}\nkey: id\n"
	files, host := fields{"text": head + "path: people.csv"}, private.Listener.Addr().String()
	m.expect(preview, files, http.StatusUnprocessableEntity, "is not stored")
	for address, rest := range map[string]string{
		"postgres://u:s3cr3t@" + host + "/shop":                   "table: t",
		"mysql://u:s3cr3t@" + host + "/shop":                      "table: t",
		"snowflake://u:s3cr3t@account/db?endpoint=" + private.URL: "table: t",
		"s3://key:s3cr3t@bucket?endpoint=" + private.URL:          "path: people.csv",
	} {
		store(address)
		m.expect(preview, fields{"text": head + rest}, http.StatusUnprocessableEntity, "--sync-allow-private", "!s3cr3t")
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("a private address got %d connection events", n)
	}

	store("s3://first:s3cr3t@bucket?endpoint=" + bucket.URL)
	m.expect("GET /v1/sync-sources", nil, http.StatusOK, `{"name":"${secret:lake}","kind":"connection","type":"s3"}`)
	m.expect(preview, files, http.StatusUnprocessableEntity, "!s3cr3t")
	store("s3://second:s3cr3t@bucket?endpoint=" + bucket.URL)
	i.Apply("audience: pro\nwhen: {trait: plan, eq: pro}")
	m.expect("PUT /v1/resources/sync/crm", files, http.StatusOK)
	m.expect("POST /v1/syncs/crm/run", nil, http.StatusOK)
	i.Await("entered", "pro", "u1")
	m.expect("DELETE /v1/secrets/lake", nil, http.StatusConflict, "sync/crm")
}
