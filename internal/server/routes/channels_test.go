package routes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// withChannel returns an administrator, and the start of a channel's document. Its receiver echoes requests.
func withChannel(t *testing.T) (m *manager, channel string) {
	t.Helper()
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "got %s", body)
	}))
	t.Cleanup(receiver.Close)
	n := ushertest.Start(t, func(c *node.Config) {
		c.Kinds = control.Kinds{catalog.Resource(), catalog.ChannelResource()}
		c.OpenDestination = func(cfg preset.Config) (preset.Sender, error) {
			return catalog.Open(cfg, outbound.Policy{AllowPrivate: true})
		}
	}).Node
	m = &manager{t, n, api.New(), auth.Admin}
	addControl(m.api, n)
	return m, "channel: email\nurl: " + receiver.URL + "\naddress: {trait: email}\nconsent: none\n"
}

func (m *manager) applyText(text string, status int, want ...string) {
	m.t.Helper()
	m.expect("POST /v1/definitions", fields{"text": text, "wait": true}, status, want...)
}

func TestTrialHasExamplesInTheSitesShapes(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	const (
		launch = `
- {entity: order, id: order_id, events: [Ordered], owned: true}
- {attribute: first_name, value: {trait: firstName}}
- {audience: review, scope: order, when: {event: Ordered}, carry: {order: {last: order_id, of: Ordered}, lines: {last: lines, of: Ordered, keep: 5}}}
- {destination: ask, audience: review, channel: email, map: {order: {formula: data.order}, lines: {formula: data.?lines}, name: {formula: user.?first_name}}}`
		plain = `
- {audience: buyers, when: {event: Ordered}, carry: {email: {trait: email}}}
- {destination: mail, audience: buyers, mode: trigger, url: 'https://mail.invalid', map: {to: {formula: data.email}}}`
		test     = "POST /v1/destinations/ask/test"
		examples = `got {\"lines\":[{\"sku\":\"TEST-1001\"},{\"sku\":\"TEST-1002\"}],\"name\":\"Alex\",\"order\":999000001,\"to\":\"qa\"}`
	)
	m.applyText(channel+"test_addresses: [qa]", 200)
	order := `{"userId":"ann","event":"Ordered","properties":{"order_id":7,"lines":[{"sku":"private"}]}}`
	if _, err := m.node.Conn().NATS().Request(subject.Events("ann"), []byte(order), testutil.Timeout); err != nil {
		t.Fatal(err)
	}
	m.expect("POST /v1/destinations/preview", fields{"text": launch, "sendTo": "qa"}, 200, examples, "!private")
	m.applyText(launch+plain, 200)
	m.expect(test, nil, 200, examples)
	m.expect(test, fields{"data": fields{"order": "A-1", "lines": nil}, "attributes": fields{"first_name": nil}}, 200, `got {\"order\":\"A-1\",\"to\":\"qa\"}`)
	m.expect(test, fields{"data": []int{1}}, 422)
	m.expect("POST /v1/destinations/mail/test", nil, 422, "no example for an address")
}

func TestEditorLaunchesTestsAndPausesACampaign(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	const (
		launch  = "[{audience: cart, when: {event: A}}, {destination: remind, audience: cart, channel: email, map: {template: t}}]"
		plain   = "{destination: crm, url: 'https://crm.invalid', audience: other}"
		preview = "POST /v1/destinations/preview"
		remind  = "POST /v1/destinations/remind/"
	)
	m.applyText(launch, 422, `there is no channel \"email\"`)
	m.applyText(channel+"---\n{audience: other, when: {event: B}}\n---\n"+plain, 200)
	m.expect(preview, fields{"text": launch, "sendTo": "qa"}, 422, "test_addresses")
	m.applyText(channel+"test_addresses: [qa, qb]", 200)

	m.scope = auth.Edit
	m.expect("GET /v1/resources/channel", nil, 200, `"test_addresses":["qa","qb"]`)
	m.expect(preview, fields{"text": launch}, 200, `!"response"`)
	m.expect(preview, fields{"text": launch, "sendTo": "qb"}, 200, `got {\"template\":\"t\",\"to\":\"qb\"}`)
	m.expect(preview, fields{"text": launch, "sendTo": "ann"}, 422)
	m.applyText(launch, 200)
	m.expect(remind+"test", fields{"attributes": fields{preset.AddressAttribute: "ann"}}, 200, `got {\"template\":\"t\",\"to\":\"qa\"}`)
	m.expect(remind+"test", fields{"sendTo": "ann"}, 422)
	m.expect(remind+"test", fields{"key": "ann"}, 422)
	m.expect(remind+"pause", nil, 200, `"state":"paused"`, `"channel":"email"`, `"mode":"trigger"`)
	m.expect(remind+"resume", nil, 200, "!paused")

	for _, verb := range []string{"test", "pause", "resume", "skip"} {
		m.expect("POST /v1/destinations/crm/"+verb, nil, 403)
	}
	m.expect(preview, fields{"text": plain}, 403)
	m.applyText(channel, 403)
	m.applyText("{destination: remind, audience: cart, url: 'https://crm.invalid'}", 403)
	m.applyText("{destination: crm, audience: cart, channel: email}", 403)
	m.applyText("{destination: remind, audience: cart, channel: email, map: {to: ann}}", 422)

	m.scope = auth.Admin
	m.expect("DELETE /v1/resources/channel/email", nil, 409, `"code":"in_use"`, "remind")
	m.applyText(channel+"map: {template: fixed}", 409, "remind")
	m.scope = auth.Edit
	m.expect("DELETE /v1/resources/destination/remind", nil, 200)
	m.expect("DELETE /v1/resources/channel/email", nil, 403)
	m.scope = auth.Admin
	m.expect("DELETE /v1/resources/channel/email", nil, 200)
}

func TestEditorCannotWeakenAnExclusion(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	const (
		earlier = "{audience: blocked, when: {trait: blocked, eq: true}}"
		blocked = "audience: blocked\nwhen: {any: [{audience: angry}, {not: {audience: allowed}}, {trait: list_bounced, exists: true}]}\n"
	)
	m.expect("PUT /v1/lists/allowed", fields{"text": "ann"}, 200)
	m.expect("PUT /v1/lists/bounced", fields{"text": "ann"}, 200)
	m.applyText(earlier, 200)
	m.applyText(channel+"exclude: blocked\n---\n"+blocked+`---
- {attribute: complaints, value: {trait: complaints}}
- {audience: angry, when: {attribute: complaints, gte: 1}}
- {audience: cart, when: {event: A}}`, 200)
	m.applyText(blocked+"status: paused", 422, "must be an active audience")

	m.scope = auth.Edit
	for _, text := range []string{
		earlier,
		blocked + "cooldown: 1d",
		"{audience: angry, status: paused, when: {attribute: complaints, gte: 1}}",
		"{attribute: complaints, value: {trait: other}}",
		"{cap: few, audiences: [cart, blocked], max_entries: {count: 1, within: 1d}}",
	} {
		m.applyText(text, 403, "channel email")
	}
	change := fields{"files": map[string][]byte{"f": []byte(earlier)}}
	var plan struct{ ID string }
	testutil.Must(t, json.Unmarshal(m.expect("POST /v1/changes/plan", change, 200), &plan))
	change["plan"] = plan.ID
	m.expect("POST /v1/changes", change, 403)
	m.expect("DELETE /v1/definitions/blocked", nil, 409)
	m.expect("DELETE /v1/definitions/bounced", nil, 403)
	m.expect("POST /v1/definitions", fields{"text": "{audience: cart, when: {event: A}}", "prune": true}, 409)
	m.expect("PUT /v1/lists/allowed", fields{"text": "ann\nbob"}, 403)
	m.expect("PUT /v1/lists/bounced", fields{"text": "bob"}, 403)
	m.applyText("{audience: cart, when: {all: [{event: B}, {audience: angry}]}}", 200)
}

func TestEditorCanOnlyAddToAnExcludedList(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	const upload = "PUT /v1/lists/blocked"
	m.expect(upload, fields{"text": "ann"}, 200)
	m.applyText(channel+"exclude: blocked", 200)
	m.scope = auth.Edit
	m.expect(upload, fields{"text": "ann\nbob"}, 200)
	testutil.Eventually(t, func() error {
		var result struct{ Added int }
		testutil.Must(t, json.Unmarshal(m.expect(upload, fields{"text": "ann\nbob", "dryRun": true}, 200), &result))
		if result.Added > 0 {
			return fmt.Errorf("users who are not members: got %d, want 0", result.Added)
		}
		return nil
	})
	m.expect(upload, fields{"text": "bob"}, 403)
	m.scope = auth.Admin
	m.expect(upload, fields{"text": "bob\nshop:1"}, 200, `"removed":1`)
	m.applyText(strings.Replace(channel, "email", "sms", 1)+"exclude: others\n---\n{audience: others, when: {not: {audience: blocked}}}", 200)
	m.scope = auth.Edit
	m.expect(upload, fields{"text": "ann\nbob\nshop:1\ncy"}, 403, "only an administrator can change it")
	m.expect("POST /v1/definitions", fields{"text": "{entity: shop, id: id, events: [A]}", "reservePrefixes": true}, 403, "exclusion")
}

func TestEditorCannotChangeAConsentsValues(t *testing.T) {
	t.Parallel()
	m, _ := withChannel(t)
	m.applyText("consent: news", http.StatusOK)
	m.scope = auth.Edit
	for _, keys := range []string{"withdrawn: never", "granted: [true, null]", "resubscribe: explicit"} {
		m.applyText("{consent: news, "+keys+"}", http.StatusForbidden, "changing a consent")
	}
}

func TestOnlyAnAdministratorPausesAChannel(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	m.expect("GET /v1/channels", nil, 200, `"channels":[]`)
	m.applyText(channel+"test_addresses: [qa]\n---\n[{audience: cart, when: {event: A}}, {destination: remind, audience: cart, channel: email}]", 200)
	m.expect("POST /v1/channels/missing/pause", nil, 404)
	m.expect("POST /v1/channels/email/pause", nil, 200, `"paused":true`, `"campaigns":1`)

	m.scope = auth.Edit
	for _, verb := range []string{"pause", "resume", "skip"} {
		m.expect("POST /v1/channels/email/"+verb, nil, 403)
	}
	m.expect("POST /v1/destinations/remind/resume", nil, 200, `"state":"paused"`, `"channelPaused":true`, `!"paused":true`)
	m.expect("POST /v1/destinations/remind/test", nil, 200, `"outcome":"delivered"`)

	m.scope = auth.Admin
	m.expect("POST /v1/channels/email/resume", nil, 200, `"paused":false`)
	m.expect("POST /v1/channels/email/pause", nil, 200)
	m.expect("DELETE /v1/resources/destination/remind", nil, 200)
	m.expect("DELETE /v1/resources/channel/email", nil, 200)
	m.applyText(channel, 200)
	m.expect("GET /v1/channels", nil, 200, `"paused":false`)
}
