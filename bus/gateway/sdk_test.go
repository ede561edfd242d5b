package gateway_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// Each test here covers a behaviour without which SDKs lose, duplicate or misroute events.

// post sends a body; headers are pairs.
func post(t *testing.T, g http.Handler, path, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	return w
}

// TestBodyIsWhatItIs checks that the body's encoding is detected regardless of the headers, also without a
// length.
func TestBodyIsWhatItIs(t *testing.T) {
	t.Parallel()
	log := &store{}
	server := httptest.NewServer(newGateway(t, gateway.Config{Log: log}))
	defer server.Close()
	for _, kind := range []string{"application/json", "text/plain", "application/x-www-form-urlencoded", ""} {
		for _, body := range []string{seen, zipped(seen)} {
			for _, encoding := range []string{"", "gzip"} {
				if encoding != "" && body == seen {
					continue
				}
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/v1/track", io.MultiReader(strings.NewReader(body))) // so it is chunked
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Content-Type", kind)
				r.Header.Set("Content-Encoding", encoding)
				answer, err := http.DefaultClient.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				_ = answer.Body.Close()
				if got := log.stored(t); answer.StatusCode != http.StatusOK || len(got) != 1 || got[0]["event"] != "Seen" {
					t.Errorf("%q %q: got %d, stored %v", kind, encoding, answer.StatusCode, got)
				}
			}
		}
	}
}

// TestErrorsAreUnderstood checks that every refusal has the status that SDKs need, and a body with a code and
// a message.
func TestErrorsAreUnderstood(t *testing.T) {
	t.Parallel()
	down := newGateway(t, gateway.Config{Log: &store{err: context.DeadlineExceeded}})
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: oneKey("good")})
	large := `{"batch": [` + seen + strings.Repeat(" ", 5<<20) + `]}`
	for _, c := range []struct {
		name, path, body, key string
		to                    http.Handler
		want                  int
		says                  string
	}{
		{"a wrong key", "/v1/track", seen, "bad", g, http.StatusUnauthorized, "invalid write key"},
		{"no key", "/v1/track", seen, "", g, http.StatusUnauthorized, "invalid write key"},
		{"a key that cannot be checked", "/v1/track", seen, "unknown", g, http.StatusServiceUnavailable, "key"},
		{"no JSON", "/v1/track", "event=Seen", "good", g, http.StatusBadRequest, "JSON"},
		{"half of it", "/v1/track", seen[:20], "good", g, http.StatusBadRequest, "JSON"},
		{"half of a gzip", "/v1/track", zipped(seen)[:30], "good", g, http.StatusBadRequest, "cut off"},
		{"too large", "/v1/batch", large, "good", g, http.StatusRequestEntityTooLarge, "too large"},
		{"a zip bomb", "/v1/batch", zipped(large), "good", g, http.StatusRequestEntityTooLarge, "too large"},
		{"no such path", "/v1/nothing", seen, "good", g, http.StatusNotFound, "/v1/batch"},
		{"a log that is away", "/v1/track", seen, "good", down, http.StatusServiceUnavailable, "stored"},
	} {
		w := post(t, c.to, c.path, c.body, "Authorization", "Bearer "+c.key, "Origin", "https://shop.example")
		var said struct{ Code, Message string }
		err := json.Unmarshal(w.Body.Bytes(), &said)
		if w.Code != c.want || err != nil || said.Code == "" || !strings.Contains(said.Message, c.says) {
			t.Errorf("%s: got %d %s, want %d with %q", c.name, w.Code, w.Body, c.want, c.says)
		}
		if got := w.Header().Get("Access-Control-Allow-Origin"); got != "https://shop.example" {
			t.Errorf("%s: a page cannot read it: %q", c.name, got)
		}
	}
}

// TestBadEvent checks that an invalid event is rejected without failing its batch. One with only an invalid
// second id is reported too, but still counts.
func TestBadEvent(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply("audience: seen\nwhen: {event: Seen, count: 2, within: lifetime}\n")
	rejected, err := i.Node.Conn().NATS().SubscribeSync(subject.RejectedAll)
	if err != nil {
		t.Fatal(err)
	}
	g := newGateway(t, gateway.Config{Log: i.Node.Conn()})
	w := post(t, g, "/v1/batch", `{"batch": [`+seen+`, 7, {"event": "Seen"}, {"type": "nonsense", "userId": "ann"}, {"event": "Seen", "userId": "ann", "properties": {"n": NaN}}, {"type": "identify", "userId": "ann", "anonymousId": {}}, `+seen+`]}`)
	var said struct {
		Success  bool
		Rejected []struct{ Event int }
	}
	if err := json.Unmarshal(w.Body.Bytes(), &said); w.Code != http.StatusOK || err != nil || !said.Success || len(said.Rejected) != 5 || said.Rejected[0].Event != 1 {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	i.Await(usher.Entered, "seen", "ann")
	for range said.Rejected {
		if _, err := rejected.NextMsg(time.Minute); err != nil {
			t.Error(err)
		}
	}
}

// TestAnswersInTime: SDKs give up after 10 s, and some never.
func TestAnswersInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		w := post(t, newGateway(t, gateway.Config{Log: hanging{}}), "/v1/track", seen)
		if took := time.Since(start); w.Code != http.StatusServiceUnavailable || took >= 10*time.Second {
			t.Errorf("got %d after %v", w.Code, took)
		}
	})
}

// hanging is a log that never stores or responds.
type hanging struct{}

func (hanging) Ingest(ctx context.Context, _ []bus.Event) error {
	<-ctx.Done()
	return ctx.Err()
}

// connected is the health of a gateway whose log is always there.
func connected() error { return nil }

// TestRestartDoesNotShow checks that connected clients are served until the end, and told to reconnect
// elsewhere.
func TestRestartDoesNotShow(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := gateway.Serve(l, newGateway(t, gateway.Config{Log: &store{}}), connected, nil)
	address := "http://" + l.Addr().String()
	ask := func(path string) (status int, closed bool) {
		t.Helper()
		answer, err := http.Post(address+path, "", strings.NewReader(seen))
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		return answer.StatusCode, answer.Close
	}
	if status, closed := ask("/v1/track"); status != http.StatusOK || closed {
		t.Errorf("got %d, closed %t", status, closed)
	}
	ctx, noticed := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- server.Stop(ctx, time.Hour, func() error { return nil }) }()
	testutil.Eventually(t, func() error { // as a load balancer does
		if status, _ := ask("/healthz"); status == http.StatusOK {
			return errors.New("the stopping server still reports that it is healthy")
		}
		return nil
	})
	if status, closed := ask("/v1/track"); status != http.StatusOK || !closed {
		t.Errorf("while it stops: got %d, closed %t", status, closed)
	}
	noticed()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// TestFilledIn covers fields that SDKs put elsewhere or omit.
func TestFilledIn(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log})
	for _, c := range []struct{ name, path, body, member, want string }{
		{"time", "/v1/track", `{"event": "E", "userId": "u", "originalTimestamp": "2026-01-02T03:04:05.678Z"}`, "timestamp", `"2026-01-02T03:04:05.678Z"`},
		{"traits", "/v1/identify", `{"userId": "u", "context": {"traits": {"plan": "pro"}}}`, "traits", `{"plan":"pro"}`},
		{"no traits of others", "/v1/track", `{"event": "E", "userId": "u", "context": {"traits": {"plan": "pro"}}}`, "traits", `null`},
		{"a page's name", "/v1/page", `{"userId": "u", "properties": {"name": "Pricing"}}`, "name", `"Pricing"`},
		{"the kind", "/v1/p", `{"userId": "u"}`, "type", `"page"`},
		{"context of the batch", "/v1/batch", `{"context": {"a": 1, "b": 1}, "batch": [{"event": "E", "userId": "u", "context": {"b": 2}}]}`, "context", `{"a":1,"b":2}`},
		{"null is not there", "/v1/track", `{"event": "E", "userId": "", "anonymousId": "a", "name": null}`, "userId", `null`},
		{"messageId", "/v1/track", `{"event": "E", "userId": "u", "messageId": "m \ud83d\ude00"}`, "messageId", `"m 😀"`},
	} {
		if w := post(t, g, c.path, c.body); w.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", c.name, w.Code, w.Body)
		}
		if got, _ := json.Marshal(log.stored(t)[0][c.member]); string(got) != c.want {
			t.Errorf("%s: %s is %s, want %s", c.name, c.member, got, c.want)
		}
	}
	post(t, g, "/v1/batch", `{"batch": [`+seen+`, `+seen+`]}`)
	if got := log.stored(t); got[0]["messageId"] == nil || got[0]["messageId"] == got[1]["messageId"] {
		t.Errorf("events without a messageId get %v and %v", got[0]["messageId"], got[1]["messageId"])
	}
}

// TestClocks: a wrong clock is corrected, and an old sentAt is no wrong clock.
func TestClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, now := &store{}, time.Now()
		g := newGateway(t, gateway.Config{Log: log})
		for _, c := range []struct {
			name      string
			sent, age time.Duration // before now, and of the event when it was sent
			headers   []string
			want      time.Duration // before now
		}{
			{"on time", 0, 2 * time.Second, nil, 2 * time.Second},
			{"a clock that is ahead", -time.Hour, 2 * time.Second, nil, 2 * time.Second},
			{"a clock that is far behind", time.Hour, 2 * time.Second, nil, 2 * time.Second},
			{"a retry with the first sentAt", 5 * time.Minute, 2 * time.Second, nil, 5*time.Minute + 2*time.Second},
			{"a late retry that says so", time.Hour, 2 * time.Second, []string{"X-Retry-Count", "9"}, time.Hour + 2*time.Second},
			{"an event of last year", 0, 365 * 24 * time.Hour, nil, 365 * 24 * time.Hour},
		} {
			sent := now.Add(-c.sent)
			body := `{"event": "E", "userId": "u", "timestamp": "` + sent.Add(-c.age).Format(time.RFC3339Nano) + `", "sentAt": "` + sent.Format(time.RFC3339Nano) + `"}`
			post(t, g, "/v1/track", body, c.headers...)
			text, _ := log.stored(t)[0]["timestamp"].(string)
			if got, err := time.Parse(time.RFC3339Nano, text); err != nil || !got.Equal(now.Add(-c.want)) {
				t.Errorf("%s: got %s, want %s", c.name, text, now.Add(-c.want))
			}
		}
	})
}

// TestEveryAnonymousID checks that an anonymousId beside a userId causes no identity merge by itself: one SDK
// generates a new one for each event.
func TestEveryAnonymousID(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply("audience: twice\nwhen: {event: Seen, count: 2, within: lifetime}\n---\naudience: left\nwhen: {event: Left, within: lifetime}\n")
	g := newGateway(t, gateway.Config{Log: i.Node.Conn()})
	post(t, g, "/v1/track", `{"event": "Seen", "anonymousId": "a"}`)
	post(t, g, "/v1/track", `{"event": "Seen", "userId": "ann", "anonymousId": "a"}`)
	post(t, g, "/v1/track", `{"event": "Left", "userId": "ann"}`)
	i.Await(usher.Entered, "left", "ann")
	if twice, err := i.Client.IsMember(t.Context(), "twice", "ann"); err != nil || twice {
		t.Errorf("ann has what the anonymous one did: %t, %v", twice, err)
	}
	post(t, g, "/v1/identify", `{"userId": "ann", "anonymousId": "a"}`)
	i.Await(usher.Entered, "twice", "ann")
}

// TestPaths: with a slash at the end, and below a path of the site's own.
func TestPaths(t *testing.T) {
	t.Parallel()
	log := &store{}
	g := newGateway(t, gateway.Config{Log: log})
	for _, path := range []string{"/v1/import/", "/v1/b", "/usher/v1/batch", "/a/b/v1/batch/", "/beacon/v1/batch", "/api/s/track", "/v1/v1/t"} {
		if w := post(t, g, path, seen); w.Code != http.StatusOK || len(log.stored(t)) != 1 {
			t.Errorf("%s: got %d %s", path, w.Code, w.Body)
		}
	}
}

// TestPreflight: a browser may send whatever headers the SDK has, and asks before
// there is a key.
func TestPreflight(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: oneKey("good")})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodOptions, "/v1/track", nil)
	asked := "anonymousid,authorization,content-type,rsa-retry-attempt,sentat"
	r.Header.Set("Origin", "https://shop.example")
	r.Header.Set("Access-Control-Request-Headers", asked)
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	for name, want := range map[string]string{
		"Access-Control-Allow-Origin": "https://shop.example", "Access-Control-Allow-Credentials": "true", "Access-Control-Allow-Headers": asked,
		"Access-Control-Allow-Methods": "GET, POST, OPTIONS", "Access-Control-Max-Age": "7200", "Access-Control-Expose-Headers": "Retry-After",
	} {
		if got := w.Header().Get(name); w.Code != http.StatusNoContent || got != want {
			t.Errorf("%d, %s: got %q, want %q", w.Code, name, got, want)
		}
	}
}

// TestWhereTheKeyStands checks the five places for a write key, of which headers take precedence.
func TestWhereTheKeyStands(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: oneKey("good")})
	keyed := strings.Replace(seen, "{", `{"writeKey": "good", `, 1)
	masked := strings.Replace(seen, "{", `{"writeKey": "***", `, 1)
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("good:"))
	for _, c := range []struct {
		name, path, body string
		headers          []string
	}{
		{"Basic", "/v1/track", masked, []string{"Authorization", basic}},
		{"Bearer", "/v1/track", masked, []string{"Authorization", "Bearer good"}},
		{"X-Write-Key", "/v1/track", masked, []string{"X-Write-Key", "good:secret"}},
		{"query", "/v1/track?writeKey=good", masked, nil},
		{"body", "/v1/track", keyed, nil},
	} {
		if w := post(t, g, c.path, c.body, c.headers...); w.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", c.name, w.Code, w.Body)
		}
	}
}

// TestSettings checks that the settings make Segment's browser SDK send to this gateway, one event at a time,
// and nothing to its vendor.
func TestSettings(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://shop.example/usher/v1/projects/KEY/settings", nil)
	r.Header.Set("X-Forwarded-Proto", "https")
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	const want = `{"integrations":{"Segment.io":{"apiHost":"shop.example/usher/v1","apiKey":"KEY",` +
		`"deliveryStrategy":{"config":{"size":1,"timeout":10},"strategy":"batching"},"protocol":"https"}},"metrics":{"sampleRate":0}}`
	if got := strings.TrimSpace(w.Body.String()); w.Code != http.StatusOK || got != want {
		t.Errorf("got %d %s, want %s", w.Code, got, want)
	}
}

// TestAddresses checks that visitors' addresses are stored only if configured.
func TestAddresses(t *testing.T) {
	t.Parallel()
	const sent = `{"event": "E", "userId": "u", "context": {"ip": "192.0.2.1", "page": {}}}`
	for _, c := range []struct {
		asked     bool
		body, via string
		want      any
	}{
		{false, sent, "192.0.2.2", nil},
		{false, seen, "192.0.2.2", nil},
		{true, sent, "192.0.2.2", "192.0.2.1"},
		{true, seen, "192.0.2.2, 10.0.0.1", "192.0.2.2"},
		{true, seen, "", "192.0.2.1"}, // as httptest has it
	} {
		log := &store{}
		post(t, newGateway(t, gateway.Config{Log: log, Addresses: c.asked}), "/v1/track", c.body, "X-Forwarded-For", c.via)
		context, _ := log.stored(t)[0]["context"].(map[string]any)
		if got := context["ip"]; got != c.want {
			t.Errorf("asked for: %t, %s via %s: got %v, want %v", c.asked, c.body, c.via, got, c.want)
		}
	}
}
