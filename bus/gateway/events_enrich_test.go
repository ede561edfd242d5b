package gateway_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// storedCall is the part of a stored call that a gateway can add to.
type storedCall struct {
	Traits  map[string]any
	Context struct {
		Active   any
		Location struct{ Country string }
	}
	size int
}

func storeCall(t *testing.T, key fixedKey, members string, headers ...string) (call storedCall) {
	t.Helper()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log, Keys: key, CountryHeader: "CF-IPCountry"})
	if w := post(t, g, "/v1/batch", "{"+members+"}", headers...); len(log.events) != 1 {
		t.Fatalf("%.200s: got %d events and %s, want one", members, len(log.events), w.Body)
	}
	testutil.Must(t, json.Unmarshal(log.events[0].Payload, &call))
	call.size = len(log.events[0].Payload)
	return call
}

func TestTimezoneIsCopied(t *testing.T) {
	t.Parallel()
	const (
		user, guest = `"type":"identify","userId":"u",`, `"type":"identify","anonymousId":"a",`
		tokyo       = `"context":{"timezone":"Asia/Tokyo"}`
	)
	copies := fixedKey{Public: true, CopyTimezone: true}
	locks := func(name string) fixedKey {
		return fixedKey{Public: true, CopyTimezone: true, ServerOnlyTraits: []string{name}}
	}
	for _, c := range []struct {
		key           fixedKey
		members, want string
	}{
		{copies, user + tokyo, "timezone:Asia/Tokyo"},
		{fixedKey{CopyTimezone: true}, user + tokyo, "timezone:Asia/Tokyo"},
		{fixedKey{Public: true}, user + tokyo, ""},
		{copies, guest + `"traits":{"a":1},` + tokyo, "a:1 timezone:Asia/Tokyo"},
		{copies, guest + `"traits":{ },` + tokyo, ""},
		{copies, guest + `"userId":"undefined",` + tokyo, ""},
		{copies, user + `"traits":{},"context":{"timezone":"Asia/Tokyo","traits":{"a":1}}`, "a:1 timezone:Asia/Tokyo"},
		{copies, user + `"traits":{"timezone":"Europe/Paris"},` + tokyo, "timezone:Europe/Paris"},
		{copies, user + `"traits":{"timezone":null},` + tokyo, "timezone:<nil>"},
		{copies, user + `"traits":{"a":1},"context":{"timezone":"Asia/Tokyo","traits":{"timezone":"Europe/Paris"}}`, "a:1"},
		{copies, user + `"context":{"timezone":"GMT+0100"}`, ""},
		{copies, user + `"context":{"timezone":"UTC"}`, ""},
		{copies, user + `"context":{"timezone":"Etc/UTC"}`, ""},
		{copies, user + `"traits":{"timezone":"UTC"},"context":{"timezone":"UTC"}`, "timezone:UTC"},
		{copies, user + `"context":{"timezone":"Asia\/Calcutta"}`, "timezone:Asia/Calcutta"},
		{copies, `"type":"group","userId":"u","groupId":"g",` + tokyo, ""},
		{locks("time*"), user + tokyo, ""},
		{locks("a"), guest + `"traits":{"a":1},` + tokyo, ""},
	} {
		if got := fmt.Sprint(storeCall(t, c.key, c.members).Traits); got != "map["+c.want+"]" {
			t.Errorf("%s: got the traits %s, want [%s]", c.members, got, c.want)
		}
	}
}

func TestBackgroundCallsAreInactive(t *testing.T) {
	t.Parallel()
	key := fixedKey{Background: []string{"identify", "group", "Email *"}, ParseUserAgent: true}
	for members, want := range map[string]any{
		`"type":"identify"`: false,
		`"type":"identify","anonymousId":null,"context":{"page":{}}`:  false,
		`"type":"identify","context":{"userAgent":"` + windows + `"}`: false,
		`"type":"identify","anonymousId":"a"`:                         nil,
		`"type":"identify","context":{"page":{"path":"/"}}`:           nil,
		`"type":"identify","context":{"device":{"id":"d"}}`:           nil,
		`"type":"identify","context":{"active":true}`:                 true,
		`"type":"group","groupId":"g"`:                                false,
		`"event":"Email Delivered","anonymousId":"a"`:                 false,
		`"type":"track","event":"Order Completed"`:                    nil,
		`"type":"page","name":"Email Settings"`:                       nil,
	} {
		if got := storeCall(t, key, `"userId":"u",`+members).Context.Active; got != want {
			t.Errorf("%s: got context.active %v, want %v", members, got, want)
		}
	}
	if got := storeCall(t, fixedKey{}, `"userId":"u","type":"identify"`).Context.Active; got != nil {
		t.Errorf("a key without the option: got context.active %v, want none", got)
	}
}

func TestCountryComesFromTheVisitorsOwnRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		public                bool
		members, header, want string
	}{
		{true, "", "de", "DE"},
		{true, `,"context":{"location":{"city":"Bonn"}}`, "DE", "DE"},
		{true, `,"context":{"location":{"country":"France"}}`, "DE", "France"},
		{true, `,"receivedAt":"2026-01-02T03:04:05Z"`, "US", ""},
		{false, "", "US", ""},
		{true, "", "XX", ""},
		{true, "", "T1", ""},
		{true, "", "DE, US", ""},
	} {
		call := storeCall(t, fixedKey{Public: c.public}, `"event":"E","userId":"u"`+c.members, "CF-IPCountry", c.header)
		if got := call.Context.Location.Country; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestDerivedFieldsNeverMakeAnEventTooLarge(t *testing.T) {
	t.Parallel()
	const call = `"type":"identify","userId":"u","context":{"timezone":"Asia/Tokyo"},"traits":{"notes":"%s"}`
	room := rules.EventMax - storeCall(t, fixedKey{Public: true}, fmt.Sprintf(call, "")).size
	key := fixedKey{Public: true, ParseUserAgent: true, CopyTimezone: true}
	got := storeCall(t, key, fmt.Sprintf(call, strings.Repeat("x", room)), "User-Agent", windows, "CF-IPCountry", "DE")
	if got.size != rules.EventMax {
		t.Errorf("got %d bytes, want %d", got.size, rules.EventMax)
	}
}
