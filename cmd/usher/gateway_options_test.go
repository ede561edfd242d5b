package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// exchange sends a POST request, or a GET request if the body is empty, and returns
// the response's body.
func exchange(t *testing.T, url, body string) string {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestKeyOptionsAndGatewayMetrics: options that are set on an existing key take effect,
// and both kinds of gateway count what they did.
func TestKeyOptionsAndGatewayMetrics(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--gateway", "127.0.0.1:0", "--gateway-notice", "0", "--gateway-public-url", "https://shop.example/usher")
	g := begin(t, "", nil, "gateway", "--nats", i.url, "--listen", "127.0.0.1:0", "--notice", "0",
		"--metrics", "127.0.0.1:0", "--public-url", "https://shop.example/usher")
	standalone := g.err.await(t, `events +(http\S+)\n +metrics +(\S+)\n`)
	out, _ := mustRun(t, "keys", "create", "shop", "--public", "--rate", "1000", "--server-only-traits", "status,plan_*", "--require-consent", "Ads", "--nats", i.url)
	key := strings.TrimSpace(out)
	mustRun(t, "keys", "update", "shop", "--server-only", "Order *", "--require-consent", "", "--nats", i.url)
	if out, _ := mustRun(t, "keys", "list", "--nats", i.url); !strings.HasSuffix(out, "1000 events/s  --parse-user-agent  --drop-echoes  --copy-timezone  --server-only \"Order *\"  --server-only-traits \"status,plan_*\"\n") {
		t.Errorf("keys list: got %s", out)
	}
	for _, flags := range [][]string{{"job", "--background="}, {"app", "--public", "--parse-user-agent=false", "--copy-timezone=false"}} {
		mustRun(t, append([]string{"keys", "create", "--drop-echoes=false", "--nats", i.url}, flags...)...)
		if out, _ := mustRun(t, "keys", "list", "--nats", i.url); !strings.HasSuffix(out, "any rate\n") {
			t.Errorf("%q: got %s, want a last key without options", flags, out)
		}
	}
	for events, metrics := range map[string]string{i.err.await(t, `events +(http\S+)`)[1]: i.http + "/metrics", standalone[1]: standalone[2]} {
		exchange(t, events+"/v1/batch?writeKey="+key, `[{"event": "Seen", "userId": "u", "traits": {"plan_id": 1}}, {"event": "Order Completed", "userId": "u"}]`)
		exchange(t, events+"/v1/track?writeKey=wrong", `{}`)
		got := exchange(t, metrics, "")
		for _, want := range []string{
			`usher_gateway_requests_total{key="shop",reason="",status="200"} 1`,
			`usher_gateway_requests_total{key="",reason="invalid_write_key",status="401"} 1`,
			`usher_gateway_events_total{key="shop",reason="",result="accepted"} 1`,
			`usher_gateway_events_total{key="shop",reason="server_only",result="dropped"} 1`,
			`usher_gateway_dropped_traits_total{key="shop"} 1`,
			`usher_gateway_ingest_duration_seconds_count 1`,
		} {
			if !strings.Contains(got, want+"\n") {
				t.Errorf("%s lacks %s", metrics, want)
			}
		}
		if got := exchange(t, events+"/v1/projects/"+key+"/settings", ""); !strings.Contains(got, `"apiHost":"shop.example/usher/v1"`) {
			t.Errorf("settings: got %s", got)
		}
	}
	g.cancel(&interruption{syscall.SIGTERM})
	if code := g.end(t); code != 0 {
		t.Errorf("the gateway ended with code %d: %s", code, g.err)
	}
}

func TestGatewayUsageErrors(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"gateway", "--public-url", "shop.example/usher"},
		{"gateway", "--public-url", "https://shop.example/?a"},
		{"gateway", "--public-url", "https://shop.example/v1/"},
		{"keys", "create", "backend", "--server-only", "Order Completed"},
		{"keys", "create", "backend", "--server-only-traits", "status"},
		{"keys", "create", "shop", "--public", "--server-only-traits", "traits.status"},
		{"keys", "create", "shop", "--public", "--server-only-traits", "*_id"},
		{"keys", "create", "shop", "--public", "--server-only-traits", "status, plan"},
		{"keys", "create", "shop", "--require-consent", ""},
		{"keys", "create", "shop", "--public", "--background", "identify"},
		{"keys", "create", "backend", "--background", "identify,Email Sent"},
		{"forward", "MAIL", "--background", "* Sent"},
		{"gateway", "--country-header", "CF-IPCountry: DE"},
	} {
		if code, _, err := usherRun(t, args...); code != 2 || !strings.Contains(err, args[len(args)-2]) {
			t.Errorf("%q: got code %d: %s", args, code, err)
		}
	}
}

// TestRecordingAsTheSDKSentIt: simulate and replay find the time in originalTimestamp
// and the name among the properties, and treat a placeholder id as missing.
func TestRecordingAsTheSDKSentIt(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	for _, e := range [][2]string{{"slow", "00"}, {"slow", "20"}, {"quick", "21"}, {"quick", "22"}} {
		log.WriteString(`{"type": "screen", "userId": "undefined", "anonymousId": "` + e[0] + `", "originalTimestamp": "2026-12-17T10:` + e[1] + `:00Z", "properties": {"name": "Cart"}, "channel": "mobile"}` + "\n")
	}
	audiences := write(t, "a.yaml", "{audience: cart-twice, when: {screen: Cart, count: 2, within: 10m}}")
	out, _ := mustRun(t, "simulate", "--audiences", audiences, "--log", write(t, "log.jsonl", log.String()))
	var entered struct{ Key, At string }
	if err := json.Unmarshal([]byte(out), &entered); err != nil || entered.Key != "quick" || entered.At != "2026-12-17T10:22:00.000Z" {
		t.Errorf("simulate: got %s, %v", out, err)
	}
	s, err := openLog(t.Context(), &terminal{in: strings.NewReader("\ufeff" + log.String())}, "-", &logFlags{})
	if err != nil {
		t.Fatal(err)
	}
	line, err := s.Next()
	var published struct{ Name, Timestamp, Channel string }
	if err != nil || json.Unmarshal(line.Payload, &published) != nil || line.Key != "slow" || line.Timestamp.UTC().Hour() != 10 ||
		published.Name != "Cart" || published.Timestamp != "2026-12-17T10:00:00Z" || published.Channel != "mobile" {
		t.Errorf("replay: got %s under %q, %v", line.Payload, line.Key, err)
	}
}

func TestKeyThatLearnsZonesNamesRepeatableTriggers(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--partitions", "1")
	mustRun(t, "apply", "--nats", i.url, write(t, "a.yaml", `
- {audience: birthday, when: {trait: born, yearly: true, within_last: 1d, tz: {trait: timezone}}}
- {destination: greet, audience: birthday, to: workers, mode: trigger}`))
	for _, c := range []struct {
		command string
		warns   bool
	}{
		{"keys create site --public", true},
		{"keys update site --rate 5", false},
		{"keys create hook", false},
		{"keys update hook --copy-timezone", true},
	} {
		_, stderr := mustRun(t, append(strings.Fields(c.command), "--nats", i.url)...)
		if got := strings.Contains(stderr, "greet"); got != c.warns {
			t.Errorf("%s: got %q, want a warning: %t", c.command, stderr, c.warns)
		}
	}
}
