package gateway_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/rules/membership"
)

// fixedKey answers every write key but "wrong" with the same options.
type fixedKey gateway.Key

func (k fixedKey) Check(_ context.Context, sent string) (gateway.Key, error) {
	if sent == "wrong" {
		return gateway.Key{}, gateway.ErrKey
	}
	return gateway.Key(k), nil
}

// dropReason returns why the only event of a request was dropped, or "".
func dropReason(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	var response struct{ Dropped []struct{ Reason string } }
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil || w.Code != http.StatusOK {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	if len(response.Dropped) == 0 {
		return ""
	}
	return response.Dropped[0].Reason
}

const (
	webKit    = " AppleWebKit/537.36 (KHTML, like Gecko) "
	windows   = "Mozilla/5.0 (Windows NT 10.0; Win64; x64)" + webKit + "Chrome/131.0.0.0 Safari/537.36"
	iPhone    = "Mozilla/5.0 (iPhone; CPU iPhone OS 17_4 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) "
	googlebot = "Mozilla/5.0 (Linux; Android 6.0.1; Nexus 5X Build/MMB29P)" + webKit + "Chrome/131.0.6778.69 Mobile Safari/537.36 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)"
)

func withContext(context string) string {
	return `{"event": "E", "userId": "u", "context": ` + context + `}`
}

func TestUserAgents(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true, ParseUserAgent: true, DropCrawlers: true}})
	describe := func(w *httptest.ResponseRecorder) string {
		reason, events := dropReason(t, w), log.events
		if log.events = nil; len(events) == 0 {
			return reason
		}
		var e struct {
			Context struct{ Device, Browser, OS struct{ Type, Name string } }
		}
		if err := json.Unmarshal(events[0].Payload, &e); err != nil {
			t.Fatal(err)
		}
		return e.Context.Device.Type + "|" + e.Context.Browser.Name + "|" + e.Context.OS.Name
	}
	for _, c := range []struct{ agent, want string }{
		{windows, "desktop|Chrome|Windows"},
		{windows + strings.Repeat(" x", 5000), "desktop|Chrome|Windows"},
		{"Mozilla/5.0 (Macintosh; Intel Mac OS X 10.15; rv:133.0) Gecko/20100101 Firefox/133.0", "desktop|Firefox|Mac OS X"},
		{iPhone + "Version/17.4 Mobile/15E148 Safari/604.1", "mobile|Mobile Safari|iOS"},
		{iPhone + "Mobile/15E148 Instagram 312.0.2.19.110 (iPhone14,5; iOS 17_4; en_US)", "mobile|Instagram|iOS"},
		{"Mozilla/5.0 (iPad; CPU OS 16_6 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/16.6 Mobile/15E148 Safari/604.1", "tablet|Mobile Safari|iOS"},
		{"Mozilla/5.0 (Linux; Android 10; K)" + webKit + "Chrome/131.0.0.0 Safari/537.36", "tablet|Chrome|Android"},
		{"Mozilla/5.0 (Linux; Android 9; CUBOT X19)" + webKit + "Chrome/120.0.0.0 Mobile Safari/537.36", "mobile|Chrome Mobile|Android"},
		{"analytics-kotlin/1.27.0", "||"},
		{googlebot, "crawler"},
		{windows + " DatadogSynthetics", "crawler"},
		{"Mozilla/5.0" + strings.TrimSuffix(webKit, ") ") + "; compatible; bingbot/2.0; +http://www.bing.com/bingbot.htm) Chrome/116.0.1938.76 Safari/537.36", "crawler"},
		{"Mozilla/5.0" + strings.TrimSuffix(webKit, ") ") + "; compatible; GPTBot/1.2; +https://openai.com/gptbot)", "crawler"},
		{"Mozilla/5.0 (X11; Linux x86_64)" + webKit + "HeadlessChrome/131.0.0.0 Safari/537.36", "crawler"},
	} {
		if got := describe(post(t, g, "/v1/track", withContext(`{"userAgent": "`+c.agent+`"}`))); got != c.want {
			t.Errorf("%.200s: got %s, want %s", c.agent, got, c.want)
		}
		if got := describe(post(t, g, "/v1/track", seen, "User-Agent", c.agent)); got != c.want {
			t.Errorf("header %.200s: got %s, want %s", c.agent, got, c.want)
		}
	}
	for body, want := range map[string]string{
		withContext(`{"device": {"type": "kiosk"}, "os": {"name": "", "version": ""}}`): "kiosk|Chrome|Windows",
		`{"event": "E", "userId": "u", "receivedAt": "2026-01-02T03:04:05Z"}`:           "||", // the header is the forwarder's
	} {
		if got := describe(post(t, g, "/v1/track", body, "User-Agent", windows)); got != want {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}

func TestKeyOptionsDropEvents(t *testing.T) {
	t.Parallel()
	reserved, consent := fixedKey{Public: true, ServerOnly: []string{"Order Completed", "Refund *"}}, fixedKey{Consent: []string{"Ads"}}
	for _, c := range []struct {
		key        fixedKey
		body, want string
	}{
		{fixedKey{}, withContext(`{"userAgent": "` + googlebot + `"}`), ""},
		{fixedKey{}, withContext(`{"usher": {"cause": "event"}}`), ""},
		{fixedKey{DropEchoes: true}, withContext(`{"usher": {"cause": "event"}}`), "echo"},
		{fixedKey{DropEchoes: true}, withContext(`{"library": {"name": "usher"}}`), ""},
		{reserved, `{"event": "Order Completed", "userId": "u"}`, "server_only"},
		{reserved, `{"type": "TRACK", "event": "Order\u0020Completed", "userId": "u", "origin": "server"}`, "server_only"},
		{reserved, `{"event": "Refund Issued", "userId": "undefined", "anonymousId": "a"}`, "server_only"},
		{reserved, `{"event": "Order Started", "userId": "u"}`, ""},
		{reserved, `{"type": "page", "name": "Order Completed", "userId": "u"}`, ""},
		{consent, withContext(`{"consent": {"categoryPreferences": {"Ads": true, "Other": false}}}`), ""},
		{consent, `{"context": {"consent": {"categoryPreferences": {"Ads": true}}}, "batch": [` + seen + `]}`, ""},
		{consent, withContext(`{"consentManagement": {"allowedConsentIds": ["Ads"], "deniedConsentIds": [{}]}}`), ""},
		{consent, withContext(`{"consentManagement": {"allowedConsentIds": ["Ads"], "deniedConsentIds": ["Ads"]}}`), "no_consent"},
		{consent, withContext(`{"consent": {"categoryPreferences": {"Ads": false}}}`), "no_consent"},
		{consent, withContext(`{"consent": {"categoryPreferences": {"Ads": "false"}}}`), "no_consent"},
		{consent, withContext(`{"consent": {"categoryPreferences": {"Other": true}}}`), "no_consent"},
		{consent, withContext(`{"consent": true}`), "no_consent"},
		{consent, `{"type": "identify", "userId": "u"}`, "no_consent"},
		{consent, `{"type": "nonsense", "userId": "u"}`, "no_consent"}, // not even as a rejected event
	} {
		log := &store{}
		got := dropReason(t, post(t, newGateway(t, gateway.Config{Log: log, Keys: c.key}), "/v1/batch", c.body))
		if got != c.want || (len(log.events) == 0) != (c.want != "") {
			t.Errorf("%s: dropped for %q and %d stored, want %q", c.body, got, len(log.events), c.want)
		}
	}
}

type placeholderList struct{ list membership.Placeholders }

func (p placeholderList) Placeholders() membership.Placeholders { return p.list }

type declaredConsents struct{ placeholderList }

func (declaredConsents) Consents() []string { return []string{"ads", "news", "sms", "unsubscribed"} }

func (declaredConsents) Withdrawn() map[string][]any {
	return map[string][]any{"ads": {"denied", "never"}, "unsubscribed": {true}}
}

func TestMarkedCallsKeepOnlyDeclaredWithdrawals(t *testing.T) {
	t.Parallel()
	for traits, want := range map[string]string{
		`{"ads": "never", "news": 0, "unsubscribed": "t", "paid": false}`: `{"ads":"never","news":false,"unsubscribed":true}`,
		`{"ads": false, "unsubscribed": false, "paid": false}`:            "",
	} {
		log := &store{}
		g := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true}, Placeholders: declaredConsents{}})
		call := `{"type": "identify", "userId": "u", "anonymousId": "a", "withdrawal": true, "traits": ` + traits + "}"
		reason, got := dropReason(t, post(t, g, "/v1/batch", call)), ""
		for _, e := range log.events {
			got += string(e.Payload)
		}
		if want != "" {
			want = `{"type":"identify","origin":"public","userId":"u","traits":` + want + `,"withdrawal":true}`
		}
		if reason != "no_consent" || got != want {
			t.Errorf("%s: got %q and the log %s, want no_consent and %s", traits, reason, got, want)
		}
	}
}

func TestDroppedCallsKeepOnlyTheirWithdrawals(t *testing.T) {
	t.Parallel()
	const traits = `"anonymousId": "a", "traits": {"news": "false", "sms": true, "paid": false, "email": "a@example.com"}`
	for call, want := range map[string]string{
		`"type": "identify", "userId": "u", ` + traits:                `{"type":"identify","origin":"public","userId":"u","traits":{"news":false},"withdrawal":true}`,
		`"type": "identify", "userId": "null", ` + traits:             `{"type":"identify","origin":"public","anonymousId":"a","traits":{"news":false},"withdrawal":true}`,
		`"type": "group", "userId": "u", ` + traits:                   "",
		`"type": "identify", "userId": "u", "traits": {"news": true}`: "",
	} {
		log := &store{}
		g := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true, Consent: []string{"Ads"}}, Placeholders: declaredConsents{}})
		reason, got := dropReason(t, post(t, g, "/v1/batch", "{"+call+"}")), ""
		for _, e := range log.events {
			got += string(e.Payload)
		}
		if reason != "no_consent" || got != want {
			t.Errorf("%s: got %q and the log %s, want no_consent and %s", call, reason, got, want)
		}
	}
}

func TestALargeCallKeepsItsWithdrawals(t *testing.T) {
	t.Parallel()
	call := `{"type": "identify", "userId": "null", "anonymousId": "a", "traits": {"news": false, "orders": "` + strings.Repeat("x", 40_000) + `"}}`
	for name, key := range map[string]fixedKey{"stored": {}, "dropped": {Public: true, Consent: []string{"Ads"}}} {
		log := &store{}
		post(t, newGateway(t, gateway.Config{Log: log, Keys: key, Placeholders: declaredConsents{}}), "/v1/batch", call)
		if len(log.events) != 1 || log.events[0].Key != "a" || !strings.Contains(string(log.events[0].Payload), `"news"`) {
			t.Errorf("%s: got %.200s, want the withdrawal under the key a", name, log.events)
		}
	}
}

func TestPlaceholdersAreMissingBeforeRouting(t *testing.T) {
	t.Parallel()
	custom, err := membership.NewPlaceholders("guest")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		list           gateway.Placeholders
		ids, key, says string
	}{
		{nil, `"userId": "undefined", "anonymousId": "a"`, "a", ""},
		{nil, `"userId": "guest", "anonymousId": "a"`, "guest", ""},
		{nil, `"userId": "null"`, "null", membership.ReasonPlaceholder},
		{placeholderList{custom}, `"userId": "guest", "anonymousId": "a"`, "a", ""},
		{placeholderList{custom}, `"userId": "null", "anonymousId": "a"`, "null", ""},
	} {
		log := &store{}
		w := post(t, newGateway(t, gateway.Config{Log: log, Placeholders: c.list}), "/v1/identify", "{"+c.ids+"}")
		if got := string(log.events[0].Key); got != c.key || strings.Contains(w.Body.String(), "rejected") != (c.says != "") || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s: routed to %q with %s, want %q and %q", c.ids, got, w.Body, c.key, c.says)
		}
	}
}

type reports []gateway.Report

func (all *reports) Observe(r *gateway.Report) { *all = append(*all, *r) }

func TestReports(t *testing.T) {
	t.Parallel()
	var all reports
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log, Observer: &all, Keys: fixedKey{Name: "shop", Origins: []string{"https://shop.example"}, ServerOnly: []string{"Paid"}}})
	post(t, g, "/v1/batch", `[`+seen+`, `+seen+`, {"event": "Seen"}, {"event": "Paid", "userId": "u"}]`)
	post(t, g, "/v1/track?writeKey=wrong", seen)
	post(t, g, "/v1/track", seen, "Origin", "https://other.example")
	post(t, g, "/v1/track", "{")
	post(t, g, "/nothing", seen)
	log.err = context.DeadlineExceeded
	post(t, g, "/v1/track", seen)
	var got []string
	for _, r := range all {
		got = append(got, fmt.Sprint(r.Key, "|", r.Status, "|", r.Reason, "|", len(r.Events)))
	}
	want := []string{"shop|200||3", "|401|invalid_write_key|0", "shop|403|origin_not_allowed|0", "shop|400|invalid_json|0", "|404|not_found|0", "shop|503|unavailable|0"}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	events := map[gateway.Outcome]int{
		{Result: gateway.Accepted}: 2, {Result: gateway.Rejected, Reason: "no_key"}: 1, {Result: gateway.Dropped, Reason: "server_only"}: 1,
	}
	if !maps.Equal(all[0].Events, events) {
		t.Errorf("got %v, want %v", all[0].Events, events)
	}
}

func TestErrorsStateTheirLimits(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}})
	for limit, body := range map[string]string{
		"4 MiB":  zipped(seen + strings.Repeat(" ", 5<<20)),
		"10,000": "[" + strings.Repeat("{},", 10_000) + "{}]",
	} {
		if w := post(t, g, "/v1/batch", body); w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), limit) {
			t.Errorf("got %d %s, want 413 with %s", w.Code, w.Body, limit)
		}
	}
}

func TestDeduplicateBy(t *testing.T) {
	t.Parallel()
	groups := [][]string{ // each has one dedupId, and the last none
		{`"event":"Order","properties":{"order":{"id":7}}`, `"type":"Track","event":"Order","properties":{"order.id":"7","total":1}`},
		{`"event":"Order","properties":{"order":{"id":8}}`},
		{`"event":"Refund","properties":{"order":{"id":7}}`},
		{`"type":"page","name":"Order","properties":{"order":{"id":7}}`},
		{`"type":"page","properties":{"path":"/a","order":{"id":7}}`},
		{`"type":"page","properties":{"path":"/b","order":{"id":7}}`},
		{
			`"event":"Order"`, `"event":"Order","dedupId":"claimed"`, `"event":"Order","properties":{"order":{"id":""}}`,
			`"event":"Order","properties":{"order":{"id":"undefined"}}`, `"event":"Order","properties":{"order":{"id":true}}`,
			`"type":"identify","properties":{"order":{"id":7}}`,
		},
	}
	groupOf := map[string]int{"": len(groups) - 1}
	for group, calls := range groups {
		for n, call := range calls {
			log := &store{}
			post(t, newGateway(t, gateway.Config{Log: log, Keys: fixedKey{DeduplicateBy: "order.id"}}), "/v1/batch", `{"userId":"u","messageId":"m",`+call+"}")
			var stored struct{ MessageID, DedupID string }
			if err := json.Unmarshal(log.events[0].Payload, &stored); err != nil {
				t.Fatal(err)
			}
			if _, known := groupOf[stored.DedupID]; !known && n == 0 && group < len(groups)-1 {
				groupOf[stored.DedupID] = group
			}
			if got, known := groupOf[stored.DedupID]; !known || got != group || stored.MessageID != "m" {
				t.Errorf("%s: stored %+v", call, stored)
			}
		}
	}
}
