package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
)

func ago(d time.Duration) string { return time.Now().Add(-d).UTC().Format("2006-01-02T15:04:05.000Z") }

// inDigits writes the digits of a text in the script whose zero is given.
func inDigits(zero rune, text string) string {
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return zero + r - '0'
		}
		return r
	}, text)
}

// TestOfflineBatchKeepsItsOrder: a cart from two hours ago precedes the order from
// one hour ago, although the phone uploads it later.
func TestOfflineBatchKeepsItsOrder(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	k.Apply("audience: unpaid\nwhen: {event: Product Added, since: Order Completed, within: 1d}\n---\naudience: done\nwhen: {event: Done}\n")
	server, public := k.create(&bus.WriteKey{Name: "backend"}), k.create(&bus.WriteKey{Name: "app", Public: true})
	k.send(server, "", "/v1/track", `{"event": "Order Completed", "userId": "buyer", "timestamp": "`+ago(time.Hour)+`"}`)
	for _, user := range []string{"buyer", "other"} {
		k.send(public, "", "/v1/b", fmt.Sprintf(`{"batch": [{"type": "track", "event": "Product Added", "userId": %q, "timestamp": %q,
			"context": {"library": {"name": "analytics-kotlin"}}}], "sentAt": %q}`, user, ago(2*time.Hour), ago(119*time.Minute)))
	}
	k.Await(usher.Entered, "unpaid", "other")
	k.send(server, "", "/v1/track", `{"event": "Done", "userId": "buyer"}`)
	k.Await(usher.Entered, "done", "buyer")
	if unpaid, err := k.Client.IsMember(t.Context(), "unpaid", "buyer"); err != nil || unpaid {
		t.Errorf("the buyer has an unpaid cart: %t, %v", unpaid, err)
	}
}

func TestOldSentAtBySDK(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		log := &store{}
		g := newGateway(t, gateway.Config{Log: log})
		for _, c := range []struct {
			library, userAgent string
			sent, want         time.Duration // before now
		}{
			{"analytics-kotlin", "", 2 * time.Hour, 2 * time.Hour},
			{"", "analytics-kotlin/1.16.3", 40 * day, 40 * day},
			{"analytics-swift", "analytics-ios/1.7.0", 2 * time.Hour, 2 * time.Hour},
			{"Analytics.CSharp", "", 2 * time.Hour, 2 * time.Hour},
			{"analytics-ios", "analytics-ios/4.1.8", 2 * time.Hour, 0}, // writes sentAt for each attempt
			{"analytics-swift", "", -time.Hour, 0},                     // the clock is ahead
			{"analytics-kotlin", "", 3650 * day, 0},                    // the clock was reset
		} {
			post(t, g, "/v1/b", fmt.Sprintf(`{"batch": [{"event": "E", "userId": "u", "timestamp": %[1]q, "context": {"library": {"name": %[2]q}}}], "sentAt": %[1]q}`,
				ago(c.sent), c.library), "User-Agent", c.userAgent)
			if got := log.stored(t)[0]["timestamp"]; got != ago(c.want) {
				t.Errorf("%+v: got %v, want %s", c, got, ago(c.want))
			}
		}
	})
}

func TestLocalizedTimestamps(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log})
	const at = "2026-01-02T15:04:05.678Z"
	for _, c := range []struct {
		timestamp, rest string
		want            any // nil: the event counts at its arrival
		rejected        bool
	}{
		{inDigits('\u0660', at), "", at, false},     // Arabic-Indic
		{inDigits('\u06f0', at), "", at, false},     // Persian
		{inDigits('\u0966', at), "", at, false},     // Devanagari
		{inDigits('\U00011136', at), "", at, false}, // Chakma
		{"\u200f" + inDigits('\u0660', "2026-01-02T15:04:05\u066b678Z"), "", at, false},
		{"2026-01-02T15.04.05.678Z", "", at, false},
		{"2026-01-02T3:04:05.678 PMZ", "", at, false},
		{"2026-01-02T4:04:05\u202fp.m..678+0100", "", at, false},
		{"2026-01-02T12:04:05 AMZ", "", "2026-01-02T00:04:05.000Z", false},
		{"1404-10-12T15:04:05.678Z", `, "sentAt": "1404-10-12T15:04:06.000Z"`, nil, false}, // the Persian calendar
		{"2026-01-02T午後3:04:05Z", `, "context": {"library": {"name": "analytics-swift"}}`, nil, false},
		// The caller's mistake must not become an event of today.
		{"01/02/2026", `, "sentAt": "` + at + `"`, "01/02/2026", true},
		{"yesterday", "", "yesterday", true},
	} {
		w := post(t, g, "/v1/track", `{"event": "E", "userId": "u", "timestamp": "`+c.timestamp+`"`+c.rest+`}`)
		if got := log.stored(t)[0]["timestamp"]; got != c.want || strings.Contains(w.Body.String(), "bad_timestamp") != c.rejected {
			t.Errorf("%s: got %v and %s, want %v", c.timestamp, got, w.Body, c.want)
		}
	}
}

// TestOrdersOfOtherSDKsCount covers a phone set to Arabic and Jitsu's routes for servers.
func TestOrdersOfOtherSDKsCount(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	k.Apply("audience: buyer\nwhen: {event: Order Completed}\n")
	key, now := k.create(&bus.WriteKey{Name: "app", Public: true}), inDigits('\u0660', ago(0))
	const order = `{"type": "track", "event": "Order Completed", "userId": `
	for user, c := range map[usher.UserKey]struct{ path, body string }{
		"phone": {"/v1/b", `{"batch": [` + order + `"phone", "timestamp": "` + now + `"}], "sentAt": "` + now + `"}`},
		"track": {"/api/s/s2s/track", order + `"track"}`},
		"event": {"/api/s/s2s/event", order + `"event"}`},
		"batch": {"/jitsu/api/s/s2s/batch", `{"batch": [` + order + `"batch"}]}`},
	} {
		if w := k.send(key, "", c.path, c.body); w.Code != http.StatusOK {
			t.Fatalf("%s: got %d %s", c.path, w.Code, w.Body)
		}
		k.Await(usher.Entered, "buyer", user)
	}
}

func TestRudderAndroidSettings(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	newGateway(t, gateway.Config{Log: &store{}}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/sourceConfig?p=android&v=1.22.0&bv=30", nil))
	var got struct {
		Source struct{ Config json.RawMessage }
	}
	const want = `{"statsCollection":{"errors":{"enabled":false},"metrics":{"enabled":false}}}`
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || string(got.Source.Config) != want {
		t.Errorf("got %s, %v, want the config %s", w.Body, err, want)
	}
}
