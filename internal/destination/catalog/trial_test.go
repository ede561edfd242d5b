package catalog_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// trialBody returns the body of a test to an address, for a channel's or a destination's document.
func trialBody(t *testing.T, document, address string) string {
	t.Helper()
	var cfg preset.Config
	var err error
	if strings.HasPrefix(document, "channel:") {
		cfg, err = catalog.OnChannel(preset.Config{Name: "d", Channel: "c", Audience: "a"}, []byte("{consent: none, credentials: '${KEY}', "+document+"}"))
	} else {
		cfg, err = catalog.Parse("", []byte("{destination: d, audience: a, credentials: '${KEY}', "+document+"}"))
	}
	if err != nil {
		t.Fatal(err)
	}
	encoder, err := catalog.Encoder(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var entry usher.Transition
	wire := `{"type":"entered","audience":"a","version":1,"key":"usher-test","userId":"usher-test","n":1,"position":"1-0-0",
		"at":"2026-01-01T00:00:00.000Z","cause":"test","data":{"email":"` + address + `"}}`
	if err := json.Unmarshal([]byte(wire), &entry); err != nil {
		t.Fatal(err)
	}
	item, err := encoder.EncodeTrial("id", &entry, preset.WithAddress(usher.Values{"name": "Invented"}, address))
	if err != nil {
		t.Fatal(err)
	}
	return string(item.Body)
}

func TestTrialWritesNothingToTheTestersProfile(t *testing.T) {
	t.Parallel()
	const (
		email, phone = "qa@example.com", "+12025550123"
		braze        = "to: braze, url: 'https://braze.example', "
		name         = "{formula: user.name}"
	)
	for _, c := range []struct{ document, address, want, without string }{
		{
			"channel: c, to: klaviyo, address: {trait: email}, map: {profile: {first_name: " + name + "}}", email,
			`{"attributes":{"email":"qa@example.com"},"type":"profile"}`, "usher-test",
		},
		{
			"channel: c, to: klaviyo, address: {trait: phone, field: profile.phone_number}, map: {profile: {email: " + name + "}}", phone,
			`{"attributes":{"phone_number":"+12025550123"},"type":"profile"}`, "usher-test",
		},
		{"to: klaviyo, map: {profile: {email: {formula: data.email}}}", email, `{"attributes":{"email":"qa@example.com"},"type":"profile"}`, "usher-test"},
		{"to: klaviyo", email, `{"external_id":"usher-test"}`, email},
		{"channel: c, " + braze + "address: {trait: email}", email, `"email":"qa@example.com"`, "external_id"},
		{"channel: c, " + braze + "address: {trait: phone, field: phone}, map: {email: " + name + "}", phone, `"phone":"+12025550123"`, "email"},
		{braze + "map: {email: {formula: data.email}, email_subscribe: opted_in}", email, `"external_id":"usher-test"`, "email_subscribe"},
		{
			"channel: c, to: segment, address: {trait: email}, map: {context: {traits: {name: " + name + "}}}", email,
			`"traits":{"email":"qa@example.com"}`, "userId",
		},
		{"to: segment", email, `"userId":"usher-test"`, "anonymousId"},
		{"channel: c, to: fcm, address: {trait: token}", "device", `"token":"device"`, "usher-test"},
	} {
		if got := trialBody(t, c.document, c.address); !strings.Contains(got, c.want) || strings.Contains(got, c.without) {
			t.Errorf("%s: got %s, want %s and no %s", c.document, got, c.want, c.without)
		}
	}
}

func TestTestersShareNoIDInSegment(t *testing.T) {
	t.Parallel()
	id := func(address string) string {
		var call struct{ AnonymousID string }
		if err := json.Unmarshal([]byte(trialBody(t, "channel: c, to: segment, address: {trait: email}", address)), &call); err != nil {
			t.Fatal(err)
		}
		return call.AnonymousID
	}
	if first, again, other := id("a@example.com"), id("a@example.com"), id("b@example.com"); first != again || first == other {
		t.Errorf("got the IDs %q, %q and %q, want the first two alike and the third different", first, again, other)
	}
}
