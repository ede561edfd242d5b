package routes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/ushertest"
)

func TestManageDestinations(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, "you sent ", r.Header.Get("X-Api-Key"))
	}))
	defer receiver.Close()
	policy := outbound.Policy{AllowPrivate: true, Env: func(name string) (string, bool) { return "s3cr3t-value", name == "KEY" }}
	if err := policy.AllowSecret("KEY=" + receiver.URL); err != nil {
		t.Fatal(err)
	}
	n := ushertest.Start(t, func(c *node.Config) {
		c.Kinds = control.Kinds{catalog.Resource()}
		c.OpenDestination = func(cfg preset.Config) (preset.Sender, error) { return catalog.Open(cfg, policy) }
	}).Node
	m := &manager{t, n, api.New(), auth.Admin}
	addControl(m.api, n)
	document := func(key string) fields {
		return fields{"text": "destination: crm\nurl: " + receiver.URL + "\nheaders: {X-Api-Key: '" + key + "'}\nmap: {id: {formula: data.id}}"}
	}
	const resource, crm = "/v1/resources/destination/crm", "POST /v1/destinations/crm/"
	m.expect("PUT "+resource, document("s3cr3t-value"), http.StatusUnprocessableEntity, "!s3cr3t")
	const preview = "POST /v1/destinations/preview"
	m.expect(preview, fields{"text": document("${KEY}")["text"], "data": fields{"id": "draft"}}, http.StatusOK, "draft", `!"response"`)
	m.expect(preview, document("s3cr3t-value"), http.StatusUnprocessableEntity, "!s3cr3t")
	m.expect(preview, fields{"text": "audience: a\nwhen: {event: A}"}, http.StatusUnprocessableEntity)
	m.expect("POST /v1/deliveries", fields{"keys": []string{""}}, http.StatusUnprocessableEntity)
	m.expect("PUT "+resource, document("${KEY}"), http.StatusOK)
	m.expect("POST /v1/deliveries", fields{"keys": []string{"nobody"}}, http.StatusOK, `"deliveries":[]`)

	data := fields{"id": 9007199254740993}
	m.expect(crm+"test", nil, http.StatusUnprocessableEntity, "map.id")
	m.expect(crm+"test", fields{"data": 1}, http.StatusUnprocessableEntity)
	m.expect(crm+"test", fields{"key": "nobody"}, http.StatusNotFound)
	m.expect(crm+"test", fields{"data": data, "dryRun": true}, http.StatusOK, "9007199254740993", "${KEY}", `!"response"`)
	m.expect(crm+"test", fields{"data": data}, http.StatusOK, `"outcome":"delivered"`, "you sent [redacted]", "!s3cr3t")
	if got := requests.Load(); got != 1 {
		t.Errorf("got %d requests, want 1", got)
	}
	m.expect(crm+"pause", nil, http.StatusOK, `"state":"paused"`)
	m.expect(crm+"pause", nil, http.StatusOK, `"state":"paused"`)
	m.expect(crm+"resume", nil, http.StatusOK, `!"state":"paused"`)
	m.expect(crm+"redrive", nil, http.StatusOK, `"sent":0`)
	m.expect(crm+"discard", nil, http.StatusOK, `"discarded":0`)
	m.expect(crm+"skip", nil, http.StatusUnprocessableEntity, "not a trigger")
	for _, verb := range []string{"test", "pause", "resume", "skip", "redrive", "discard"} {
		m.expect("POST /v1/destinations/missing/"+verb, nil, http.StatusNotFound)
	}
	m.expectAudit("api definitions.apply", "api destinations.test", "api destinations.pause", "api destinations.resume", "api destinations.redrive",
		"api destinations.discard")

	m.expect("GET /v1/consumers", nil, http.StatusOK, `"consumers":[]`) // a destination's is not listed

	m.scope = auth.Edit
	m.expect("GET /v1/destinations", nil, http.StatusOK, `"name":"crm"`)
	m.expect("PUT "+resource, document("v2 ${KEY}"), http.StatusForbidden)
	m.expect(crm+"test", fields{"data": data}, http.StatusForbidden)
}

func TestDestinationsAreComparedWithCarry(t *testing.T) {
	t.Parallel()
	n := ushertest.Start(t, func(c *node.Config) { c.Kinds = control.Kinds{catalog.Resource()} }).Node
	m := &manager{t, n, api.New(), auth.Admin}
	addControl(m.api, n)
	const (
		carts = "audience: carts\nwhen: {event: Product Added}\n"
		mail  = "destination: mail\naudience: carts\nmode: trigger\nurl: https://crm.example\nmap: {to: {formula: data.email}}\n"
	)
	m.expect("POST /v1/definitions", fields{"text": carts + "carry: {email: {context: traits.email}}\n"}, http.StatusOK)
	m.expect("POST /v1/validate", fields{"text": mail}, http.StatusOK, "trusted_only", `"field":"map.to"`, `"required":true`, `"untrusted":true`)
	m.expect("POST /v1/destinations/preview", fields{"text": mail}, http.StatusOK, "ADDRESS", "trusted_only")
	m.expect("PUT /v1/resources/destination/mail", fields{"text": mail}, http.StatusOK, "trusted_only")
	m.expect("POST /v1/definitions", fields{"text": "audience: other\nwhen: {event: A}"}, http.StatusOK, "!mail")
	m.expect("POST /v1/definitions", fields{"text": carts}, http.StatusOK, "data.email, which is not carried")
}
