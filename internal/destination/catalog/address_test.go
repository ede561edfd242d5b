package catalog

import (
	"errors"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
)

func TestAddresses(t *testing.T) {
	t.Parallel()
	const (
		mirror  = "url: https://crm.example\n"
		trigger = mirror + "mode: trigger\n"
		vendor  = "url: https://vendor.example\ncredentials: ${KEY}\n"
		email   = "email: {formula: 'data.?email'}"
	)
	for _, c := range []struct {
		document, fields string
		skipped          bool // an entry that carries only name and a blank phone
	}{
		{trigger + "map: {user: {formula: userId}, " + email + "}", "map.email", true},
		{trigger + "address: none\nmap: {" + email + "}", "", false},
		{trigger + "map: {to: [{" + email + "}], from: {email: {formula: data.name}}}", "map.to.0.email", true},
		{trigger + "map: {to: {formula: userId}, " + email + "}", "map.email map.to", false},
		{trigger + "map: {phoneNumber: {formula: data.phone}}", "map.phoneNumber", true},
		{trigger + "map: {contact: {formula: 'data[\"push_token\"]'}}", "map.contact", true},
		{trigger + "map: {cart: {token: {formula: 'data.?cart'}}, email: {formula: userId}}", "", false},
		{trigger + "address: [map.a]\nmap: {a: {b: {formula: 'transition.data.?handle'}}}", "map.a.b", true},
		{mirror + "map: {hash: {formula: 'sha256(data.phone.trim())'}}", "map.hash", true},
		{mirror + "map: {" + email + "}", "map.email", true},
		{mirror + "map: {id: {formula: key}, " + email + "}", "map.email", false},
		{mirror + "map: {id: {formula: key}, email: {formula: data.email}}", "map.email", true},
		{"url: https://crm.example/{m}\nparams: {m: {formula: data.email}}", "params.m", true},
		{vendor + "to: fcm\nmap: {token: {formula: 'data.?t'}}", "map.token", true},
		{vendor + "to: klaviyo\nmode: trigger\nmap: {profile: {" + email + "}}", "map.profile.email", true},
		{vendor + "to: klaviyo\nmap: {profile: {" + email + "}}", "map.profile.email", false},
		{vendor + "to: braze\nmode: trigger\nmap: {" + email + "}", "map.email", false},
		{vendor + "to: segment\nmode: trigger\nmap: {traits: {" + email + "}}", "map.traits.email", false},
	} {
		cfg, err := Parse("f.yaml", []byte("destination: d\n"+c.document))
		if err == nil {
			cfg, err = Parse("stored", Marshal(cfg))
		}
		if err != nil {
			t.Fatal(err)
		}
		encoder, err := Encoder(cfg)
		if err != nil {
			t.Fatal(err)
		}
		var fields []string
		for _, a := range encoder.Addresses() {
			fields = append(fields, a.Field())
		}
		_, err = encoder.Encode("id", conformance.Transition(t, usher.Entered, "ann", map[string]any{"name": "Ann", "phone": " "}))
		if got := strings.Join(fields, " "); got != c.fields || c.skipped != errors.Is(err, preset.ErrNoAddress) || !c.skipped && err != nil {
			t.Errorf("%s\ngot %q and %v, want %q and skipped %t", c.document, got, err, c.fields, c.skipped)
		}
	}
	for _, address := range []string{"email", "[]", "[none, map.email]", "{a: b}"} {
		if _, err := Parse("f.yaml", []byte("destination: d\n"+trigger+"map: {"+email+"}\naddress: "+address)); err == nil {
			t.Errorf("address: %s was accepted", address)
		}
	}
}

func TestAnonymousUserWithoutAddress(t *testing.T) {
	t.Parallel()
	for document, skipped := range map[string]bool{
		"to: braze\nmap: {email: {formula: 'data.?email'}}":              true,
		"to: klaviyo\nmap: {profile: {email: {formula: 'data.?email'}}}": true,
		"to: braze": false, // a mistake in the document
	} {
		cfg, err := Parse("f.yaml", []byte("destination: d\nurl: https://vendor.example\ncredentials: ${KEY}\n"+document))
		if err != nil {
			t.Fatal(err)
		}
		encoder, err := Encoder(cfg)
		if err != nil {
			t.Fatal(err)
		}
		_, err = encoder.Encode("id", conformance.Transition(t, usher.Entered, "anon-1", nil))
		if err == nil || errors.Is(err, preset.ErrNoAddress) != skipped {
			t.Errorf("%s: got %v, want skipped %t", document, err, skipped)
		}
	}
}
