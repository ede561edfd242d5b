package catalog_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

const everyField = `description: "Reminders \x85 \x7f"
audience: cart
to: http
url: https://crm.example/users/{user}
params: {user: {formula: userId}}
secret: ["${NEW}", "${file:/run/old}"]
headers: {Authorization: "Bearer ${KEY}", X-Version: 2, Idempotency-Key: {formula: id}}
body: usher
mode: trigger
from: now
users: known
max_age: 90m
rate: 100/m
batch: 1
concurrency: 4
attempts: 3
map: {cart: [{formula: data.cart}, 12345678901234567890, 1.5, true, null, "no"], empty: {}}
`

func TestEveryField(t *testing.T) {
	t.Parallel()
	want := preset.Config{
		Name: "crm", Description: "Reminders \u0085 \x7f", Audience: "cart", To: "http", URL: "https://crm.example/users/{user}",
		Params: map[string]any{"user": preset.Formula("userId")}, Secrets: []string{"${NEW}", "${file:/run/old}"},
		Headers: map[string]any{"Authorization": "Bearer ${KEY}", "X-Version": "2", "Idempotency-Key": preset.Formula("id")},
		Body:    "usher", Mode: preset.Trigger, KnownOnly: true, MaxAge: 90 * time.Minute, Rate: 100.0 / 60, Batch: 1, Concurrency: 4, Attempts: 3,
		Map: map[string]any{
			"cart":  []any{preset.Formula("data.cart"), json.Number("12345678901234567890"), json.Number("1.5"), true, nil, "no"},
			"empty": map[string]any{},
		},
	}
	for _, src := range []string{"destination: crm\n" + everyField, string(catalog.Marshal(want))} {
		if got, err := catalog.Parse("f.yaml", []byte(src)); err != nil || !reflect.DeepEqual(got, want) { //nolint:govet // only Store can hold an error, and it is nil
			t.Errorf("got %+v (%v) from %s", got, err, src)
		}
	}
	all, err := catalog.ParseWebhooks("f.yaml", []byte("crm:\n  "+strings.ReplaceAll(everyField, "\n", "\n  ")))
	if err != nil || !reflect.DeepEqual(all, []preset.Config{want}) { //nolint:govet // only Store can hold an error, and it is nil
		t.Errorf("got %+v (%v) from the webhooks file", all, err)
	}
}

func TestErrorsHavePlaces(t *testing.T) {
	t.Parallel()
	const web, vendor = "url: https://crm.example\n", "credentials: ${KEY}\n"
	// The last line of each has the mistake.
	for src, want := range map[string]string{
		web + "audiense: cart":                               `unknown field "audiense"`,
		web + "audience: [a, b]":                             "audience",
		web + "url: https://other.example":                   "duplicate",
		web + "to: brase":                                    "preset",
		web + "audience:":                                    "empty",
		web + "secret: ''":                                   "empty",
		web + "mode: push":                                   "mode",
		web + "rate: 100":                                    "rate",
		web + "rate: 0/s":                                    "rate",
		web + "attempts: -1":                                 "attempts",
		web + "attempts: 1.5":                                "attempts",
		web + "batch: 2":                                     "batch",
		web + "body: track":                                  "body",
		web + "max_age: 10m":                                 "max_age",
		web + "mode: trigger\nmax_age: soon":                 "max_age",
		web + "mode: trigger\nfrom: members":                 "from",
		web + "credentials: ${KEY}":                          "credentials",
		web + "secret: []":                                   "secret",
		web + "headers:\n  Host: other.example":              "headers.Host",
		web + "headers:\n  Range: bytes=0-3":                 "headers.Range",
		web + "headers:\n  webhook-id: x":                    "headers.webhook-id",
		web + "headers:\n  X-A: a\n  x-a: b":                 "twice",
		web + "headers:\n  X-A: [a]":                         "headers.X-A",
		web + "map:\n  a:\n  - 1\n  - formula: data.":        "map.a.1",
		web + "map:\n  a: {formula: key, else: 1}":           "only key",
		web + "map:\n  formula: data":                        "name its fields",
		web + "map:\n  key: ${KEY}":                          "map.key",
		web + "map:\n  zip: 01234":                           "quotes",
		web + "map: &a {b: *a}":                              "",
		web + "---\nb: 1":                                    "one document",
		"url: crm.example":                                   "url",
		"url: https://crm.example/{user}":                    "params",
		"params: {v: a}\nurl: https://{v}.example/":          "{v}",
		vendor + "to: segment\nheaders: {A: {formula: key}}": "batches",
		vendor + "to: segment\nsecret: ${KEY}":               "secret",
		vendor + "to: klaviyo\nmap: {event: x}":              "map.event",
		vendor + "to: fcm\nmap: {data: {}}":                  "token",
		vendor + web + "to: braze\nbatch: 76":                "75",
	} {
		_, err := catalog.Parse("f.yaml", []byte("destination: crm\n"+src))
		found, _ := errors.AsType[audience.Diagnostics](err)
		if len(found) == 0 || found[0].Line != strings.Count(src, "\n")+2 || !strings.Contains(found[0].Message, want) {
			t.Errorf("%q: got %.300v, want %q on the last line", src, err, want)
		}
	}
}

func TestLiteralSecrets(t *testing.T) {
	t.Parallel()
	const web = "url: https://crm.example\n"
	for src, refused := range map[string]bool{
		web + "secret: whsec_s3cr3t":                     true,
		web + "secret: ['${A}', whsec_s3cr3t]":           true,
		web + "headers: {authorization: Basic s3cr3t}":   true,
		web + "headers: {X-API-Key: s3cr3t}":             true,
		web + "headers: {X-Other: Bearer s3cr3t}":        true,
		"to: segment\ncredentials: s3cr3t":               true,
		"to: segment\ncredentials: /s3cr3t/${A}":         true,
		"url: https://s3cr3t:@crm.example":               true,
		"url: https://${USER}:s3cr3t@crm.example":        true,
		"url: https://crm.example?a=1&api_key=s3cr3t":    true,
		"url: https://hooks.slack.com/services/s3cr3t":   true,
		"url: https://me:${file:/run/key}@crm.example":   false,
		"url: https://crm.example/a@b?token=${A}&page=1": false,
		"url: ${HOOK}":                       false,
		web + "headers: {X-Routing-Key: eu}": false,
	} {
		text := []byte("destination: crm\n" + src)
		_, err := catalog.Parse("f.yaml", text)
		found, _ := errors.AsType[audience.Diagnostics](err)
		if (err != nil) != refused || strings.Contains(found.WithSource("f.yaml", text).Error(), "s3cr3t") {
			t.Errorf("%q: got %v, want refused: %v", src, err, refused)
		}
	}
}

// TestReleasedWebhooksFile has the forms that the first release accepted.
func TestReleasedWebhooksFile(t *testing.T) {
	t.Parallel()
	all, err := catalog.ParseWebhooks("f.yaml", []byte(`---
mail: &mail
  url: https://WRITE-KEY:@mail.example/{v1}/track
  body: segment
  secret: ${EMPTY}
  audience:
  attempts: 0
2024:
  <<: *mail
  body: ""
  secret: whsec_${TAIL}
  audience: 2024
  attempts: 3
`))
	const address = "https://WRITE-KEY:@mail.example/{v1}/track"
	want := []preset.Config{
		{Name: "2024", To: "http", Mode: preset.Mirror, URL: address, Secrets: []string{"whsec_${TAIL}"}, Audience: "2024", Attempts: 3},
		{Name: "mail", To: "http", Mode: preset.Mirror, URL: address, Secrets: []string{"${EMPTY}"}, Body: "segment"},
	}
	if err != nil || !reflect.DeepEqual(all, want) { //nolint:govet // only Store can hold an error, and it is nil
		t.Fatalf("got %+v (%v)", all, err)
	}
	env := map[string]string{"EMPTY": "", "TAIL": "c2VjcmV0"}
	for _, cfg := range all {
		if _, err := catalog.Open(cfg, outbound.Policy{Trusted: true, Env: func(name string) (string, bool) { return env[name], true }}); err != nil {
			t.Error(err)
		}
	}
	for _, src := range []string{"", "{}", "[]", "crm:", "crm: {url: 'https://crm.example'}", "a_b: {url: 'https://crm.example', body: segment}"} {
		if _, err := catalog.ParseWebhooks("f.yaml", []byte(src)); err == nil {
			t.Errorf("%q was accepted", src)
		}
	}
}
