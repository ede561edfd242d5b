package signed_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
	"github.com/usher-audiences/usher/internal/destination/preset/signed"
)

const (
	secret    = "whsec_c2VjcmV0IG9mIHRoZSBjdXJyZW50IGtleQ=="
	oldSecret = "whsec_c2VjcmV0IG9mIHRoZSBwcmV2aW91cyBrZXk="
)

// verifier accepts the requests that are signed with a secret.
func verifier(secret string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if key, err := standardwebhooks.NewWebhook(secret); err != nil || key.Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
}

func subject(cfg preset.Config) conformance.Subject {
	cfg.Secrets = append(cfg.Secrets, "${KEY}")
	return conformance.Subject{New: signed.New, Config: cfg, Secret: func(string) string { return secret }, Vendor: verifier(secret)}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	conformance.Run(t, subject(preset.Config{Map: map[string]any{"note": conformance.Note}}))
}

func TestDefaultBodyIsTheTransition(t *testing.T) {
	t.Parallel()
	transition := conformance.Transition(t, usher.Entered, "ann", map[string]any{"total": 12.5})
	call := subject(preset.Config{}).Start(t).Deliver(transition)
	want, err := json.Marshal(transition)
	if err != nil || string(call.Body) != string(want) || call.Header.Get("Webhook-Id") != transition.ID() {
		t.Errorf("got %s with %v, want %s (%v)", call.Body, call.Header, want, err)
	}
}

func TestSegmentBody(t *testing.T) {
	t.Parallel()
	transition := conformance.Transition(t, usher.Exited, "anon-1", nil)
	subject(preset.Config{Body: "segment"}).Start(t).Deliver(transition).Equal(t, `{
		"type": "track", "event": "Audience Exited", "anonymousId": "anon-1", "messageId": "`+transition.ID()+`",
		"timestamp": "2026-11-23T10:00:00.123Z",
		"properties": {"audience_key": "cart", "cart": false, "cause": "deadline", "position": "1795428000123-48213-0"},
		"context": {"active": false, "personas": {"computation_class": "audience", "computation_id": "cart", "computation_key": "cart"},
			"usher": {"cause": "deadline", "position": "1795428000123-48213-0"}}}`)
}

func TestRotation(t *testing.T) {
	t.Parallel()
	for _, known := range []string{secret, oldSecret} {
		s := subject(preset.Config{Secrets: []string{oldSecret}})
		s.Vendor = verifier(known)
		s.Start(t).Deliver(conformance.Transition(t, usher.Entered, "ann", nil))
	}
}

func TestGone(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[preset.Outcome]preset.Config{
		preset.Gone:     {},
		preset.Rejected: {URL: "/users/{user}", Params: map[string]any{"user": preset.Formula("key")}},
	} {
		r := subject(cfg).Start(t)
		r.Respond(http.StatusGone, "")
		if got := r.Send(conformance.Transition(t, usher.Entered, "ann", nil)); got.Outcome != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestMappedURLAndHeaders(t *testing.T) {
	t.Parallel()
	r := subject(preset.Config{
		URL:     "/caf\u00e9 x/{v}/end?q={v}&fixed=1", // package url re-encodes such a path
		Params:  map[string]any{"v": preset.Formula("data.path")},
		Headers: map[string]any{"x-team": "growth", "X-Value": preset.Formula("data.header")},
	}).Start(t)
	with := func(path, header any) *usher.Transition {
		return conformance.Transition(t, usher.Entered, "ann", map[string]any{"path": path, "header": header})
	}
	for value, want := range map[any]string{
		"../../admin": "..%2F..%2Fadmin", "a?b=c&d#e": "a%3Fb%3Dc%26d%23e", "@host:1/ +%2F\\": "%40host%3A1%2F%20%2B%252F%5C",
		"${KEY}{v}": "%24%7BKEY%7D%7Bv%7D", "a\r\nb": "a%0D%0Ab", 12345678: "12345678",
	} {
		call := r.Deliver(with(value, "${KEY}"))
		if want := "/caf%C3%A9%20x/" + want + "/end?q=" + want + "&fixed=1"; call.URI != want {
			t.Errorf("%q: got %s, want %s", value, call.URI, want)
		}
		if call.Header.Get("X-Value") != "${KEY}" || call.Header.Get("X-Team") != "growth" {
			t.Errorf("got headers %v", call.Header)
		}
	}
	for _, c := range []struct {
		path, header any
		field        string
	}{
		{"..", "a", "params.v"}, {".", "a", "params.v"}, {"", "a", "params.v"}, {nil, "a", "params.v"}, {[]any{"a"}, "a", "params.v"},
		{strings.Repeat("a", 3000), "a", "params.v"}, {"a", "a\r\nX-Admin: 1", "headers.X-Value"}, {"a", "a\x00", "headers.X-Value"},
	} {
		if _, err := r.Encode("id", with(c.path, c.header)); err == nil || !strings.HasPrefix(err.Error(), c.field) {
			t.Errorf("%.20q and %q: got %v, want an error in %s", c.path, c.header, err, c.field)
		}
	}
}

func TestFormIsSentAndSigned(t *testing.T) {
	t.Parallel()
	data := map[string]any{"id": 12345678901, "name": "Zoë & co=1+1", "tags": []any{"a b", true, nil, []any{1}}}
	call := subject(preset.Config{Form: true, Map: map[string]any{
		"id": preset.Formula("data.id"), "name": preset.Formula("data.name"), "tags[]": preset.Formula("data.tags"),
		"missing": preset.Formula("data.?coupon"), "none": []any{}, "empty": "", "vars": map[string]any{"1": "<b>"},
	}}).Start(t).Deliver(conformance.Transition(t, usher.Entered, "ann", data))
	want := url.Values{
		"id": {"12345678901"}, "name": {"Zoë & co=1+1"}, "tags[]": {"a b", "true", "", "[1]"},
		"empty": {""}, "vars": {`{"1":"<b>"}`},
	}.Encode()
	if string(call.Body) != want {
		t.Errorf("got %s, want %s", call.Body, want)
	}
}
