package gateway_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
)

// allocated returns the bytes that the process allocates during run. Its tests must not be parallel.
func allocated(run func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func list(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

func TestKeyIsCheckedBeforeTheBody(t *testing.T) {
	t.Parallel()
	g := newGateway(t, gateway.Config{Log: &store{}, Keys: oneKey("good")})
	for _, path := range []string{"/v1/batch?writeKey=bad", "/bad" + snowplow.Path, snowplow.Path + "?writeKey="} {
		for _, expect := range []string{"", "100-continue"} {
			body := strings.NewReader("\x1f\x8b is invalid gzip")
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, body)
			r.Header.Set("Expect", expect)
			w := httptest.NewRecorder()
			g.ServeHTTP(w, r)
			if w.Code != http.StatusUnauthorized {
				t.Errorf("%s: got %d %s, want 401", path, w.Code, w.Body)
			}
			if got, want := body.Len() == 0, expect == ""; got != want {
				t.Errorf("%s, Expect %q: body drained: got %t, want %t", path, expect, got, want)
			}
		}
	}
}

func TestRequestDoesNotExpandWithoutBound(t *testing.T) {
	const allocatedMax = 50 << 20
	long := strings.Repeat("X", 60_000)
	events := list(`{"event": "E", "userId": "u", "timestamp": "?"}`, 1000)
	wide := "{" + strings.Repeat(`"a": 0,`, 2000) + `"a": 0}`
	token := base64.RawURLEncoding.EncodeToString([]byte(`{"a": `+list(`{"":0}`, 200_000)+`}`)) + ".e30.e30"
	public := fixedKey{Public: true}
	for _, c := range []struct {
		name, body, header string
		key                fixedKey
		want               int
	}{
		{"an ordinary context", fmt.Sprintf(`{"context": {"a": %q}, "batch": %s}`, long[:2000], events), "", public, 200},
		{"a long context", fmt.Sprintf(`{"context": {"a": %q}, "batch": %s}`, long, events), "", public, 413},
		{"a wide context", fmt.Sprintf(`{"context": %s, "batch": %s}`, wide, events), "", public, 413},
		{"a long sentAt", fmt.Sprintf(`{"sentAt": %q, "batch": %s}`, long, events), "", public, 413},
		{
			"two contexts", fmt.Sprintf(`{"context": %s, "batch": [{"context": {"a": "NaN%s"}}]}`, wide, long),
			"", public, 200,
		},
		{"a long token", withContext(`{"visitorToken": "` + token + `"}`), "", public, 200},
		{"a long address", events, "X-Forwarded-For", public, 200},
		{"a long user agent", events, "User-Agent", public, 200},
		{
			"many consents", withContext(`{"consentManagement": {"allowedConsentIds": ` + list(`{"":0}`, 200_000) + `}}`),
			"", fixedKey{Consent: []string{"ads"}}, 200,
		},
	} {
		g := newGateway(t, gateway.Config{Log: discard{}, Keys: c.key, Addresses: true})
		var status int
		used := allocated(func() { status = post(t, g, "/v1/batch", c.body, c.header, long).Code })
		if status != c.want || used > allocatedMax {
			t.Errorf("%s: got %d with %d bytes allocated, want %d with at most %d", c.name, status, used, c.want, allocatedMax)
		}
	}
}
