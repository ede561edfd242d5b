package gateway_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/rules/membership"
)

const pageView = `{"e": "pv", "url": "https://shop.example/", "duid": "d"}`

func trackerBatch(events ...string) string { return `{"data": [` + strings.Join(events, ",") + `]}` }

// TestSnowplowStatuses checks that a tracker retries exactly the requests that can succeed later, and that neither
// a response nor the log has the key.
func TestSnowplowStatuses(t *testing.T) {
	t.Parallel()
	const key = "server_SECRET"
	var logged bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: oneKey(key), Logger: logger})
	down := newGateway(t, gateway.Config{Log: &store{err: context.DeadlineExceeded}, Keys: oneKey(key), Logger: logger})
	shop := newGateway(t, gateway.Config{Log: &store{}, Keys: fixedKey{Origins: []string{"https://other.example"}}})
	page := newGateway(t, gateway.Config{Log: &store{}, Keys: fixedKey{Public: true}})
	valid, path := trackerBatch(pageView), "/"+key+snowplow.Path
	backlog := valid + strings.Repeat(" ", 5<<20)
	for _, c := range []struct {
		name, path, body, header string
		to                       http.Handler
		want                     int
	}{
		{"a key in the path", path, valid, "", g, http.StatusOK},
		{"below a prefix", "/shop/v1" + path, valid, "", g, http.StatusOK},
		{"a collector with a trailing slash", "/" + key + "/" + snowplow.Path, valid, "", g, http.StatusOK},
		{"a key in a header", "/usher" + snowplow.Path, valid, key, g, http.StatusOK},
		{"no key", snowplow.Path, valid, "", g, http.StatusUnauthorized},
		{"a wrong key", "/" + key + "2" + snowplow.Path, valid, "", g, http.StatusUnauthorized},
		{"another origin", path, valid, "", shop, http.StatusForbidden},
		{"no batch", path, pageView, "", g, http.StatusBadRequest},
		{"the path of GET requests", "/any/i", "", "", g, http.StatusBadRequest},
		{"a path of the site's own", "/" + key + "/com.example/track", valid, "", g, http.StatusBadRequest},
		{"a server's backlog", path, backlog, "", g, http.StatusOK},
		{"a backlog whose key cannot be checked", "/unknown" + snowplow.Path, backlog, "", g, http.StatusServiceUnavailable},
		{"too large for a public key", path, backlog, "", page, http.StatusUnprocessableEntity},
		{"too large for a server key", path, valid + strings.Repeat(" ", 16<<20), "", g, http.StatusUnprocessableEntity},
		{"a key that cannot be checked", "/unknown" + snowplow.Path, valid, "", g, http.StatusServiceUnavailable},
		{"a log that is away", path, valid, "", down, http.StatusServiceUnavailable},
	} {
		w := post(t, c.to, c.path, c.body, "X-Write-Key", c.header, "Origin", "https://shop.example")
		if w.Code != c.want || strings.Contains(w.Body.String(), key) {
			t.Errorf("%s: got %d %s, want %d without the key", c.name, w.Code, w.Body, c.want)
		}
		origin, credentials := w.Header().Get("Access-Control-Allow-Origin"), w.Header().Get("Access-Control-Allow-Credentials")
		if origin != "https://shop.example" || credentials != "true" {
			t.Errorf("%s: got the origin %q and credentials %q, want the page's and true", c.name, origin, credentials)
		}
	}
	if logged.Len() == 0 || strings.Contains(logged.String(), key) {
		t.Errorf("got the log %q, want warnings without the key", &logged)
	}
}

// reasons returns the index and reason of each event that a response lists, the rejected ones first.
func reasons(t *testing.T, w *httptest.ResponseRecorder) []string {
	t.Helper()
	var response struct {
		Rejected, Dropped []struct {
			Event  int
			Reason string
		}
	}
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil || w.Code != http.StatusOK {
		t.Fatalf("got %d %s, want 200", w.Code, w.Body)
	}
	var all []string
	for _, r := range slices.Concat(response.Rejected, response.Dropped) {
		all = append(all, fmt.Sprint(r.Event, " ", r.Reason))
	}
	return all
}

func TestSnowplowResponseNamesTheTrackersEvents(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true, ServerOnly: []string{"Order Completed"}}})
	body := trackerBatch(
		`{"e": "pp", "duid": "d"}`,
		`{"e": "ue", "ue_px": "!", "uid": "u"}`,
		`{"e": "pv", "p": "web"}`,
		`{"e": "pv", "p": "srv"}`,
		`{"e": "tr", "tr_id": "7", "uid": "u"}`,
		`{"e": "pv", "duid": "d", "dtm": "soon"}`,
		`{"e": "pv", "uid": "u", "duid": "`+strings.Repeat("d", 300)+`"}`,
		`{"e": "pv", "uid": "undefined", "duid": "d"}`,
	)
	want := []string{"1 not_json", "3 no_key", "5 bad_timestamp", "6 sign_in_refused", "4 server_only", "0 page_ping", "2 anonymous_tracking"}
	if got := reasons(t, post(t, g, "/k"+snowplow.Path, body)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	var keys []string
	for _, e := range log.events {
		keys = append(keys, string(e.Key))
		if !bytes.Contains(e.Payload, []byte(`"origin":"public"`)) {
			t.Errorf("got %s, want a public event", e.Payload)
		}
	}
	if want := []string{"u", "nobody", "d", "u", "d"}; !slices.Equal(keys, want) {
		t.Errorf("stored under %q, want %q", keys, want)
	}
}

func TestSnowplowPingsAreStoredOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &store{}
		g := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Rate: 2}})
		pings := trackerBatch(slices.Repeat([]string{`{"e": "pp", "duid": "d"}`}, 5)...)
		post(t, g, "/k"+snowplow.Path, pings) // dropped, so they use none of the rate
		post(t, g, "/k"+snowplow.Path+"?pings=true", pings)
		if got := log.stored(t); len(got) != 5 || got[0]["event"] != "page_ping" {
			t.Errorf("got %v, want 5 page_ping events", got)
		}
		if w := post(t, g, "/k"+snowplow.Path+"?pings=true", pings); w.Code != http.StatusTooManyRequests {
			t.Errorf("beyond the rate: got %d, want 429", w.Code)
		}
	})
}

func TestSnowplowDeviceClockIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &store{}
		g := newGateway(t, gateway.Config{Log: log})
		now, hour := time.Now().UnixMilli(), time.Hour.Milliseconds()
		for _, c := range []struct {
			field          string
			at, sent, want int64
		}{
			{"dtm", now + hour - 500, now + hour, now - 500},
			{"dtm", now - hour - 500, now - hour, now - 500},
			{"dtm", 1000, 1500, now - 500},
			{"dtm", now - hour, now, now - hour},
			{"ttm", now - hour, now + hour, now - hour},
		} {
			event := fmt.Sprintf(`{"e": "pv", "duid": "d", %q: "%d", "stm": "%d"}`, c.field, c.at, c.sent)
			post(t, g, "/k"+snowplow.Path, trackerBatch(event))
			if got, want := log.stored(t)[0]["timestamp"], membership.FormatTime(c.want); got != want {
				t.Errorf("%s: got %v, want %s", event, got, want)
			}
		}
	})
}

func TestSnowplowServerAnonymizationStoresNoAddress(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log, Addresses: true})
	for header, want := range map[string]bool{"": true, "*": false} {
		post(t, g, "/k"+snowplow.Path, trackerBatch(pageView), "SP-Anonymous", header)
		if got := strings.Contains(fmt.Sprint(log.stored(t)), "ip:"); got != want {
			t.Errorf("SP-Anonymous %q: address stored: got %t, want %t", header, got, want)
		}
	}
}

func TestSnowplowEntityGrantsConsent(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: fixedKey{Consent: []string{"ads"}}})
	const entities = `{"data": [{"schema": "iglu:usher/context/jsonschema/1-0-0", "data": {"consent": {"categoryPreferences": {"ads": true}}}}]}`
	w := post(t, g, "/k"+snowplow.Path, trackerBatch(fmt.Sprintf(`{"e": "pv", "duid": "d", "co": %q}`, entities), pageView))
	if got, want := reasons(t, w), []string{"1 no_consent"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
