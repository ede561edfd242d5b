package routes

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
	"github.com/usher-audiences/usher/ushertest"
)

// manager calls the management routes as a token.
type manager struct {
	t     *testing.T
	node  *node.Node
	api   *api.API
	scope auth.Scope // empty: no credential
}

type fields = map[string]any

func newManager(t *testing.T) *manager {
	t.Helper()
	parse := func(_ string, src []byte) (control.Spec, error) { return control.Spec{JSON: src}, nil }
	n := ushertest.Start(t, func(c *node.Config) {
		c.Kinds = control.Kinds{{Name: "hook", Parse: parse}, {Name: "source", Admin: true, Parse: parse}}
	}).Node
	m := &manager{t, n, api.New(), auth.Admin}
	addControl(m.api, n)
	return m
}

// expect sends "METHOD PATH" and checks the status, and that the response contains each
// of want, or lacks it if it starts with an exclamation mark.
func (m *manager) expect(request string, body any, status int, want ...string) []byte {
	m.t.Helper()
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	ctx := m.t.Context()
	if m.scope != "" {
		ctx = auth.WithPrincipal(ctx, auth.Principal{Name: "ci", Kind: auth.KindToken, Scope: m.scope})
	}
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequestWithContext(ctx, method, path, bytes.NewReader(data)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if m.api.ServeHTTP(w, r); w.Code != status {
		m.t.Errorf("%s: got %d %s, want %d", request, w.Code, w.Body, status)
	}
	for _, part := range want {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(w.Body.String(), text) == absent {
			m.t.Errorf("%s: got %s, want %s", request, w.Body, part)
		}
	}
	return w.Body.Bytes()
}

// expectAudit compares the log, oldest first, each record as "VIA ACTION".
func (m *manager) expectAudit(want ...string) {
	m.t.Helper()
	var list auditList
	if err := json.Unmarshal(m.expect("GET /v1/audit", nil, http.StatusOK), &list); err != nil {
		m.t.Fatal(err)
	}
	var got []string
	for _, r := range slices.Backward(list.Records) {
		got = append(got, string(r.Actor.Via)+" "+r.Action)
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("the audit log has %q, want %q", got, want)
	}
}

func TestReadersTextIsBoundedByTheInstallation(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	text := "audience: a\nwhen: {event: A}\ndescription: " + strings.Repeat("x", 4000) + "\n#" + strings.Repeat("x", 512<<10)
	m.scope = auth.Read
	m.expect("POST /v1/validate", fields{"text": text}, 409, `"code":"limit_reached"`, "may have 524288", "scope edit")
	m.expect("POST /v1/changes/preview", fields{"definitions": text}, 200)
	m.expect("POST /v1/changes/preview", fields{"definitions": strings.Repeat(text, 4)}, 409, "may have 2097152")
	m.scope = auth.Edit
	m.expect("POST /v1/validate", fields{"text": text}, 200, `"valid":true`)
	m.expect("POST /v1/definitions", fields{"text": text}, 200, `"changed":true`)
	m.scope = auth.Read
	m.expect("POST /v1/validate", fields{"text": text}, 200, `"valid":true`)
	m.expect("POST /v1/validate", fields{"text": text + strings.Repeat("x", 16_000)}, 409, `"code":"limit_reached"`)
}

func TestManageDefinitions(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	const buyers, carts = "# why\naudience: buyers\nwhen: {event: Order Completed}\n", "audience: carts\nwhen: {event: Product Added}\n"
	m.expect("GET /v1/definitions", nil, 200, `"definitions":[]`)
	m.expect("POST /v1/definitions", fields{"text": buyers, "dryRun": true}, 200, `"revision":0`, `"changed":false`, `"change":"added"`)
	m.expect("POST /v1/definitions", fields{"text": buyers, "dry_run": true}, 422, `"code":"unknown_field"`)
	m.expect("POST /v1/definitions?dryRun=true", fields{"text": buyers}, 422, `"code":"unknown_field"`)
	m.expect("POST /v1/definitions", fields{"text": "audience: x\nwhen: {evnt: A}"}, 422, `"code":"invalid_definition"`, "body.text:2:8")
	m.expect("POST /v1/definitions", fields{"text": "# nothing", "prune": true}, 422, `"code":"invalid_definition"`)
	m.expect("POST /v1/definitions", fields{"text": "hook: a", "prune": true}, 422, `"code":"invalid_request"`)
	m.expect("POST /v1/definitions", fields{"text": buyers + "---\n" + carts, "revision": 0, "wait": true}, 200, `"revision":1`, `"changed":true`, `"active":true`)
	m.expect("POST /v1/definitions", fields{"text": buyers, "revision": 0}, 409, `"code":"conflict"`)
	m.expect("POST /v1/definitions", fields{"text": buyers}, 200, `"changed":false`, "!carts")
	m.expect("POST /v1/validate", fields{"text": "audience: x\nwhen: {audience: buyers}"}, 200, `"valid":true`)
	m.expect("POST /v1/validate", fields{"text": "audience: x\nwhen: {audience: byers}"}, 200, `"valid":false`, `"line":2`, `"nearest":"buyers"`)
	for range 2 { // the first must give up its turn
		m.expect("POST /v1/validate", fields{"text": "audience: x\nwhen: {audience: buyers}\n#" + strings.Repeat("x", largeText)}, 200, `"valid":true`)
	}
	m.expect("GET /v1/definitions?limit=1", nil, 200, `"next":"buyers"`, "!carts")
	m.expect("GET /v1/definitions?limit=1&after=buyers", nil, 200, `"key":"carts"`, "!next")
	m.expect("GET /v1/definitions/buyers", nil, 200, `"text":"# why`, `"definition":{"audience":"buyers"`)
	m.expect("DELETE /v1/definitions/carts?version=2", nil, 409, `"code":"conflict"`)
	m.expect("DELETE /v1/definitions/carts?version=", nil, 422)
	m.expect("DELETE /v1/definitions/carts?dryRun", nil, 422)
	m.expect("DELETE /v1/definitions/carts?version=", nil, 422)
	m.expect("DELETE /v1/definitions/carts?dryRun=true;x", nil, 422)
	m.expect("DELETE /v1/definitions/carts?dryRun=false&dryRun=true", nil, 422)
	m.expect("DELETE /v1/definitions/carts?dryrun", nil, 422)
	m.expect("DELETE /v1/definitions/carts?dryRun=true", nil, 200, `"changed":false`)
	m.expect("DELETE /v1/definitions/carts?version=1&revision=1", nil, 200, `"change":"removed"`)
	m.expect("DELETE /v1/definitions/carts", nil, 404, `"code":"not_found"`)
	m.expect("GET /v1/definitions/carts", nil, 404, `"code":"not_found"`)
	m.expect("PATCH /v1/placeholders", fields{"add": []string{"guest"}}, 200, `"guest"`, `"default":false`)
	m.expect("PATCH /v1/placeholders", fields{"remove": []string{"other"}}, 422, `"code":"invalid_request"`)
	m.expectAudit("api definitions.apply", "api definitions.delete", "api placeholders.edit")
	m.expect("GET /v1/audit?object=carts&limit=1", nil, 200, `"id":2`, `"next":2`, `"actor":{"name":"ci","kind":"token","via":"api"}`)
	m.expect("GET /v1/audit?object=carts&after=2&since=2020-01-01T00:00:00Z", nil, 200, `"id":1`, "!next")
}

func TestManageResources(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	m.expect("PUT /v1/resources/source/crm", fields{"text": "source: crm"}, 200)
	m.scope = auth.Edit
	m.expect("PUT /v1/resources/hook/a", fields{"text": "hook: a\nid: 9007199254740993", "version": 0}, 200, `"change":"added"`)
	m.expect("PUT /v1/resources/hook/a", fields{"text": "hook: a", "version": 0}, 409, `"code":"conflict"`)
	m.expect("PUT /v1/resources/hook/a", fields{"text": "hook: b"}, 422)
	m.expect("PUT /v1/resources/hook/a", fields{"text": "hook: a\n---\naudience: x\nwhen: {event: A}"}, 422)
	m.expect("GET /v1/resources/hook/a", nil, 200, `"spec":{"hook":"a","id":9007199254740993}`, `"by":"ci"`)
	m.expect("GET /v1/resources/hook", nil, 200, `"name":"a"`, "!crm")
	m.expect("GET /v1/resources/audit", nil, 404)
	m.expect("GET /v1/resources/hook/*", nil, 404)
	m.expect("DELETE /v1/resources/audience/x", nil, 404)
	m.expect("POST /v1/definitions", fields{"text": "source: other"}, 403, `"code":"forbidden"`)
	m.expect("DELETE /v1/resources/source/crm", nil, 403, `"code":"forbidden"`)
	m.expect("DELETE /v1/resources/hook/a?version=1", nil, 200, `"change":"removed"`)
	m.expect("GET /v1/resources/hook/a", nil, 404)
	m.scope = auth.Admin
	m.expectAudit("api definitions.apply", "api definitions.apply", "api definitions.delete")
}

func TestManageCredentials(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	m.expect("POST /v1/keys", fields{"name": "a/b", "public": true, "rate": 5, "consent": []string{"Ads"}}, 201, `"key":"public_`, `"secret":"`)
	m.expect("POST /v1/keys", fields{"name": "a/b"}, 409, `"code":"already_exists"`)
	m.expect("PATCH /v1/keys/a%2Fb", fields{"consent": []string{}, "dropCrawlers": true, "deduplicateBy": "order_id"}, 200,
		`"rate":5`, `"dropCrawlers":true`, `"deduplicateBy":"order_id"`, "!Ads", "!secret")
	m.expect("PATCH /v1/keys/a%2Fb", fields{"deduplicateBy": "properties.order_id"}, 422, `"code":"invalid_request"`)
	m.expect("PATCH /v1/keys/a%2Fb", fields{"public": false}, 422, `"code":"unknown_field"`)
	m.expect("PATCH /v1/keys/a%2Fb", fields{"origins": []string{"shop"}}, 422, `"code":"invalid_request"`)
	m.expect("GET /v1/keys", nil, 200, `"name":"a/b"`, "!secret", "!public_")
	m.expect("POST /v1/keys", fields{"name": "job"}, 201, `"dropEchoes":true`, `"background":["identify"]`)
	m.expect("POST /v1/keys", fields{"name": "plain", "dropEchoes": false, "background": []string{}}, 201, `"dropEchoes":false`, "!background")
	m.expect("DELETE /v1/keys/a%2Fb", nil, 204)
	m.expect("DELETE /v1/keys/a%2Fb", nil, 404)

	m.expect("PUT /v1/accounts/ann", fields{"role": "editor"}, 200, `"password":"`)
	m.expect("PUT /v1/accounts/ann", fields{"role": "owner", "password": "correct horse battery"}, 422, "!horse")
	m.expect("GET /v1/accounts", nil, 200, `"role":"editor"`, "!hash", "!password")
	m.expect("DELETE /v1/accounts/ann", nil, 204)

	m.expect("POST /v1/tokens", fields{"name": "t", "scope": "read", "expiresIn": "soon"}, 422)
	m.expect("POST /v1/tokens", fields{"name": "t", "scope": "read", "expiresIn": "1d"}, 201, `"secret":"usher_`, `"expires":"`)
	m.expect("GET /v1/tokens", nil, 200, `"scope":"read"`, "!usher_")
	m.expect("DELETE /v1/tokens/t", nil, 204)
	m.expectAudit("api keys.create", "api keys.update", "api keys.create", "api keys.create", "api keys.revoke", "api accounts.create", "api accounts.remove", "api tokens.create", "api tokens.revoke")
}

func TestManageErasures(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	nc := m.node.Conn().NATS()
	if _, err := nc.RequestWithContext(t.Context(), "events.person-1", []byte(`{"type": "identify", "userId": "person-1", "anonymousId": "person-a"}`)); err != nil {
		t.Fatal(err)
	}
	m.expect("POST /v1/erasures", fields{"keys": []string{"person-1", ""}}, 422, `"code":"invalid_request"`)
	m.expect("POST /v1/erasures", fields{"keys": []string{"person-1", "person-2", "person-1"}, "linked": true}, 200,
		`{"key":"person-1","found":true}`, `{"key":"person-2","found":false}`, `{"key":"person-a","found":true,"linked":true}`)
	m.expect("POST /v1/erasures/lift", fields{"keys": []string{"person-2", "person-9"}}, 200, `"lifted":["person-2"]`)
	m.expect("POST /v1/erasures/lift", fields{"keys": []string{"person-2"}}, 200, `"lifted":[]`)

	// Clients of the NATS API bypass the write path, so the node records their requests.
	if err := node.Forget(t.Context(), nc, "person-3"); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Erase(t.Context(), nc, []membership.UserKey{"person-4"}, func(node.ErasureProgress) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Lift(t.Context(), nc, "person-4"); err != nil {
		t.Fatal(err)
	}
	m.expectAudit("api erasures.erase", "api erasures.lift", "nats erasures.erase", "nats erasures.erase", "nats erasures.lift")
	m.expect("GET /v1/audit", nil, 200, "2 named, 1 linked, 2 erased, 1 unknown", "!person")
}

// The routes stay closed if they are served without a guard.
func TestManageNeedsPrincipal(t *testing.T) {
	t.Parallel()
	m := &manager{t: t, api: api.New()}
	addControl(m.api, nil)
	for scope, status := range map[auth.Scope]int{"": 401, auth.Read: 403} {
		m.scope = scope
		m.expect("POST /v1/definitions", fields{"text": "x"}, status)
		m.expect("POST /v1/erasures", fields{"keys": []string{"x"}}, status)
		m.expect("DELETE /v1/tokens/x", nil, status)
		m.expect("GET /v1/audit", nil, status)
	}
}

// Earlier releases could give two keys or tokens one name, and the cursor is a name.
func TestPageKeepsEqualNamesTogether(t *testing.T) {
	t.Parallel()
	page, next := paginate(Page{Limit: 2}, []string{"c", "b", "a", "b"}, func(name *string) string { return *name })
	if !slices.Equal(page, []string{"a", "b", "b"}) || next != "b" {
		t.Errorf("got %q and the cursor %q, want a, b, b and the cursor b", page, next)
	}
}

func TestManageEntities(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	const account, team = "entity: account\n---\n", "audience: team\nscope: account\nwhen: {trait: plan, eq: pro}\n"
	if _, err := m.node.Conn().NATS().Request("traits.account:old", []byte(`{"userId":"account:old","traits":{"plan":"pro"}}`), time.Minute); err != nil {
		t.Fatal(err)
	}
	m.expect("POST /v1/definitions", fields{"text": account + team, "dryRun": true}, 200, "account:old")
	m.expect("POST /v1/definitions", fields{"text": account + team}, 409, `"code":"in_use"`, "account:old")
	m.expect("POST /v1/definitions", fields{"text": account + team, "reservePrefixes": true}, 200, `"kind":"entity"`)
	m.expect("POST /v1/definitions", fields{"text": team + "linger: 1m"}, 200, `"changed":true`, "!account:old")
	m.expect("GET /v1/definitions", nil, 200, `"key":"entity:account","kind":"entity"`, `"scope":"account"`)
	m.expect("GET /v1/definitions/entity:account", nil, 200, `"definition":{"entity":"account"}`)
	m.expect("DELETE /v1/definitions/entity:account", nil, 422, "used by team")
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	m.expect("GET /v1/address-index", nil, 200, `"traits":[]`)
	m.expect("PUT /v1/lists/vip", fields{"text": "ann@example.com", "byAddress": true, "dryRun": true}, 200, "no trait is indexed")
	m.expect("PUT /v1/address-index", fields{"traits": []string{"ann@example.com"}}, 422)
	m.expect("PUT /v1/address-index", fields{"traits": []string{"email", "email"}}, 200, `"traits":["email"]`)
	m.expect("POST /v1/erasures", fields{"keys": []string{"ann@example.com"}, "byAddress": true}, 200, `"erased":[]`, `"unmatched":["ann@example.com"]`)
	m.expect("POST /v1/erasures", fields{"keys": []string{"ann"}, "byAddress": true}, 422, "nobody was erased")
	m.expectAudit("api addresses.edit")
}

func TestOnlyAnAdministratorChangesAConsent(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	const buyers = "{audience: buyers, when: {event: Order Completed}}"
	m.expect("POST /v1/definitions", fields{"text": "consent: smsOptIn"}, 200, `"kind":"consent"`)
	m.scope = auth.Edit
	m.expect("GET /v1/definitions/consent:smsOptIn", nil, 200, `"consent":"smsOptIn"`)
	m.expect("POST /v1/definitions", fields{"text": "consent: smsOptIn\n---\n" + buyers}, 200)
	m.expect("POST /v1/definitions", fields{"text": "consent: paid"}, 403)
	m.expect("POST /v1/definitions", fields{"text": buyers, "prune": true}, 403)
	m.expect("DELETE /v1/definitions/consent:smsOptIn", nil, 403)
	m.scope = auth.Admin
	m.expect("DELETE /v1/definitions/consent:smsOptIn", nil, 200)
}
