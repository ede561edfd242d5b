package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

const scopes = `{entity: order, id: order_id, events: [Order Fulfilled], owned: true}
---
{entity: account, id: account_id, events: [Task Completed]}
---
{audience: review, scope: order, when: {event: Order Fulfilled, within: 1d}, carry: {email: {trait: email, on_change: true}}}
---
{audience: team, scope: account, when: {event: Task Completed, within: 1d}}
---
{audience: reachable, when: {trait: consent, eq: true}}
---
{attribute: email, value: {trait: email}}
---
{attribute: seats, scope: account, value: {trait: seats}}
`

func TestScopes(t *testing.T) {
	t.Parallel()
	const braze = "to: braze, credentials: '${KEY}', "
	for fields, want := range map[string]string{
		"audience: review, mode: trigger, require: reachable, map: {to: {formula: user.email}}": "",
		"audience: reachable, mode: trigger, map: {to: {formula: user.email}}":                  "",
		braze + "audience: review, mode: trigger":                                               "",
		"audience: review":     "",
		"audience: team":       "",
		braze + "users: known": "",
		"audience: team, map: {names: {formula: 'because.map(user, user.condition)'}}": "",

		braze + "audience: review":                                            "one state for each person",
		"audience: review, map: {email: {formula: data.email}}":               "one state for each person",
		braze + "audience: team, mode: trigger":                               "has no owner",
		"audience: team, body: segment":                                       "has no owner",
		"audience: team, mode: trigger, require: reachable":                   "account has none",
		"audience: team, users: known":                                        "account has none",
		"audience: team, mode: trigger, map: {all: {formula: user}}":          "account has none",
		"audience: review, mode: trigger, require: team":                      "team has scope account",
		"audience: review, mode: trigger, map: {n: {formula: user.seats}}":    "seats has scope account",
		"audience: review, mode: trigger, map: {to: {formula: user.?e_mail}}": `unknown attribute "e_mail"`,
		"audience: review, mode: trigger, require: consented":                 `unknown audience "consented"`,
		"audience: review, require: reachable":                                "needs mode: trigger",
		"audience: review, map: {to: {formula: user.email}}":                  "only a trigger",
		"mode: trigger, require: reachable":                                   "needs an audience",
	} {
		text := scopes + fmt.Sprintf("---\n{destination: d, url: 'https://d.example', %s}\n", fields)
		docs, err := parseFile(text)
		if err == nil {
			err = docs.CheckComplete()
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	if _, err := ParseWebhooks("f", []byte("d: {to: http, url: 'https://d.example', audience: a, mode: trigger, require: }")); err == nil {
		t.Error("an empty require was accepted")
	}
}

// Nothing checks the scope of a webhook's audience beforehand, so the encoder must.
func TestPresetsAddressTheOwner(t *testing.T) {
	t.Parallel()
	const alias = "map: {user_alias: {alias_name: {formula: anonymousId}, alias_label: web}}"
	for _, c := range []struct{ fields, ids, want string }{
		{"to: braze, mode: trigger, " + alias, `"userId":"ann","anonymousId":"a",`, `"external_id":"ann"`},
		{"to: braze, mode: trigger, " + alias, `"anonymousId":"a",`, `"alias_name":"a"`},
		{"to: segment, mode: trigger", `"userId":"ann",`, `"entity_key":"order:A"`},
		{"to: klaviyo, mode: trigger, map: {profile: {email: {formula: user.email}}}", `"userId":"ann",`, `"email":"ann@example.com","external_id":"ann"`},
		{"to: fcm, mode: trigger, map: {token: {formula: user.token}}", `"userId":"ann",`, preset.ErrNoAddress.Error()},
		{"to: segment, mode: trigger", ``, "has no owner"},
		{"to: segment", `"userId":"ann",`, "one state for each person"},
	} {
		cfg, err := Parse("f", []byte("{destination: d, url: 'https://d.example', credentials: '${KEY}', "+c.fields+"}"))
		var entry usher.Transition
		wire := `{"type":"entered","audience":"review","key":"order:A","scope":"order",` + c.ids + `"position":"1-1-0"}`
		if err = errors.Join(err, json.Unmarshal([]byte(wire), &entry)); err != nil {
			t.Fatal(err)
		}
		encoder, _ := Encoder(cfg)
		item, err := encoder.EncodeFor("id", &entry, usher.Values{"email": "ann@example.com"})
		if got := fmt.Sprint(string(item.Body), err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.fields, got, c.want)
		}
	}
}

func TestOnlyTriggersWarnOfTheirRule(t *testing.T) {
	t.Parallel()
	const absence = "{sequence: [{event: A}, {absent: B, for: 1m}], lasts: 1d}"
	for _, c := range []struct{ mode, when, remedy string }{
		{"trigger", absence, "hold_for"},
		{"trigger", "{event: A}, max_entries: {count: 1, per: day}", "new_entries_only"},
		{"trigger", absence + ", hold_for: 14m, max_entries: {count: 1, per: day, new_entries_only: true}", ""},
		{"trigger", "{changed: tracking, within: 1d}", "a-message-for-each-change"},
		{"trigger", "{changed: tracking, within: 1d}, max_entries: {count: 1, per: day, new_entries_only: true}", ""},
		{"trigger", "{changed: tracking, within: 1d}, cooldown: 7d", ""},
		{"mirror", "{changed: tracking, within: 1d}", ""},
		{"mirror", absence + ", max_entries: {count: 1, per: day}", ""},
	} {
		const format = "[{audience: a, when: %s}, {audience: follower, follow: true, when: {audience: a}}, " +
			"{destination: d, audience: %s, url: 'https://d.example', mode: %s}]"
		for _, key := range []string{"a", "follower"} {
			docs, err := parseFile(fmt.Sprintf(format, c.when, key, c.mode))
			testutil.Must(t, err)
			got := ""
			for _, w := range docs.Warnings(1_800_000) {
				if !w.Note {
					got += w.Remedy
				}
			}
			if (got == "") != (c.remedy == "") || !strings.Contains(got, c.remedy) {
				t.Errorf("a %s of %s, on %s: got the remedy %q, want %q", c.mode, key, c.when, got, c.remedy)
			}
		}
	}
}

func TestAddingFromMembersWarnsUnlessTheDestinationStartsAgain(t *testing.T) {
	t.Parallel()
	stored := func(key usher.AudienceKey, setting string) *control.Resource {
		spec := fmt.Appendf(nil, "{destination: d, url: 'https://d.example', audience: %s, %s}", key, setting)
		return &control.Resource{Audiences: []usher.AudienceKey{key}, Spec: spec}
	}
	for before, want := range map[*control.Resource]bool{
		stored("a", "mode: trigger"): true,
		stored("a", "mode: mirror"):  true,
		stored("a", "from: members"): false,
		stored("b", "mode: mirror"):  false,
	} {
		got := Resource().EditWarning(control.Edit{Before: before, After: stored("a", "from: members")})
		if (got != "") != want {
			t.Errorf("after %s: got %q, want a warning: %t", before.Spec, got, want)
		}
	}
}
