package fcm_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/oauth2/jws" //nolint:staticcheck // verifies what x/oauth2 signs with it

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
	"github.com/usher-audiences/usher/internal/destination/preset/fcm"
)

const accessToken = "test-access-token-0123456789"

// google stands for Google's token endpoint and FCM's documented rules.
type google struct {
	key    *rsa.PrivateKey
	tokens atomic.Int32
}

func newGoogle(t *testing.T) *google {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	return &google{key: key}
}

// account returns a service account's key file.
func (g *google) account(server string) string {
	key := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(g.key)})
	text, _ := json.Marshal(map[string]string{
		"type": "service_account", "project_id": "shop", "client_email": "usher@shop.example",
		"private_key": string(key), "token_uri": server + conformance.TokenPath,
	})
	return string(text)
}

func fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error": {"code": %d, "details": [{"errorCode": %q}]}}`, status, code)
}

func (g *google) issueToken(w http.ResponseWriter, r *http.Request) {
	assertion := r.PostFormValue("assertion")
	claims, err := jws.Decode(assertion)
	if err != nil || jws.Verify(assertion, &g.key.PublicKey) != nil || !strings.HasSuffix(claims.Scope, "/auth/firebase.messaging") {
		http.Error(w, "invalid_grant: "+assertion, http.StatusBadRequest)
		return
	}
	g.tokens.Add(1)
	fmt.Fprintf(w, `{"access_token": %q, "token_type": "Bearer", "expires_in": 3600}`, accessToken)
}

func (g *google) serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == conformance.TokenPath {
		g.issueToken(w, r)
		return
	}
	var request struct {
		Message struct {
			Token              string
			Data, Notification map[string]string
		}
	}
	err := json.NewDecoder(r.Body).Decode(&request)
	m, size := request.Message, 0
	for _, fields := range []map[string]string{m.Data, m.Notification} {
		for key, value := range fields {
			size += len(key) + len(value)
		}
	}
	switch {
	case r.URL.Path != "/v1/projects/shop/messages:send":
		http.NotFound(w, r)
	case r.Header.Get("Authorization") != "Bearer "+accessToken:
		fail(w, http.StatusUnauthorized, "")
	case err != nil || m.Token == "" || size > 4096 || m.Data["from"] != "":
		fail(w, http.StatusBadRequest, "INVALID_ARGUMENT")
	case m.Token == "uninstalled":
		fail(w, http.StatusNotFound, "UNREGISTERED")
	case m.Token == "other-app":
		fail(w, http.StatusForbidden, "SENDER_ID_MISMATCH")
	case m.Token == "expired-apns-key":
		fail(w, http.StatusUnauthorized, "THIRD_PARTY_AUTH_ERROR")
	case m.Token == "over-quota":
		fail(w, http.StatusTooManyRequests, "QUOTA_EXCEEDED")
	default:
		fmt.Fprint(w, `{"name": "projects/shop/messages/1"}`)
	}
}

func (g *google) subject() conformance.Subject {
	return conformance.Subject{New: fcm.New, Secret: g.account, Vendor: g.serve, Config: preset.Config{
		Credentials: "${KEY}",
		Map: map[string]any{
			"token": preset.Formula("key"), "data": map[string]any{"note": conformance.Note},
			"notification": map[string]any{"title": "Your cart"},
		},
	}}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	conformance.Run(t, newGoogle(t).subject())
}

func TestMessage(t *testing.T) {
	t.Parallel()
	g := newGoogle(t)
	s := g.subject()
	s.Secret = func(server string) string { // the variable names the key file
		path := filepath.Join(t.TempDir(), "key.json")
		if err := os.WriteFile(path, []byte(g.account(server)), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	transition := conformance.Transition(t, usher.Entered, "device", map[string]any{"note": []any{map[string]any{"sku": 7}}})
	s.Start(t).Deliver(transition).Equal(t, `{"message": {"token": "device", "notification": {"title": "Your cart"},
		"data": {"note": "[{\"sku\":7}]", "usher_id": "`+transition.ID()+`", "usher_audience": "cart", "usher_type": "entered",
			"usher_cause": "deadline", "usher_position": "1795428000123-48213-0"}}}`)
}

func TestRetryWaitsTenSeconds(t *testing.T) {
	t.Parallel()
	if got := newGoogle(t).subject().Start(t).Limits().RetryWaitMin; got != 10*time.Second {
		t.Errorf("got %v, want 10s", got)
	}
}

func TestErrorsOfOneDevice(t *testing.T) {
	t.Parallel()
	g := newGoogle(t)
	r := g.subject().Start(t)
	send := func(token string) preset.Result { return r.Send(conformance.Transition(t, usher.Entered, token, nil)) }
	for _, token := range []string{"uninstalled", "other-app", "expired-apns-key"} {
		if got := send(token); got.Outcome != preset.Rejected || got.Unregistered != (token == "uninstalled") {
			t.Errorf("%s: got %+v", token, got)
		}
	}
	if got := send("over-quota"); got.Outcome != preset.Throttled || got.RetryAfter != time.Minute {
		t.Errorf("got %+v, want a pause of a minute", got)
	}
	for _, status := range []int{http.StatusNotFound, http.StatusUnauthorized} {
		r.Respond(status, "")
		if got := send("device"); got.Outcome != preset.Blocked {
			t.Errorf("%d without a code: got %+v", status, got)
		}
	}
	r.Intercept(nil)
	if got := send("device"); got.Outcome != preset.Delivered || g.tokens.Load() != 2 {
		t.Errorf("got %+v after %d tokens, want one token and a second after 401", got, g.tokens.Load())
	}
}

func TestTokenURIIsBound(t *testing.T) {
	t.Parallel()
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the assertion was sent to another host") }))
	defer elsewhere.Close()
	g := newGoogle(t)
	named, redirected := g.subject(), g.subject()
	named.Secret = func(string) string { return g.account(elsewhere.URL) }
	redirected.Vendor = http.RedirectHandler(elsewhere.URL, http.StatusTemporaryRedirect).ServeHTTP
	for _, s := range []conformance.Subject{named, redirected} {
		if got := s.Start(t).Send(conformance.Transition(t, usher.Entered, "device", nil)); got.Outcome != preset.Blocked || !errors.Is(got.Err, outbound.ErrSecret) {
			t.Errorf("got %+v, want ErrSecret", got)
		}
	}
}

func TestTokenFailures(t *testing.T) {
	t.Parallel()
	revoked, down := newGoogle(t).subject(), newGoogle(t).subject()
	revoked.Secret = newGoogle(t).account
	down.Vendor = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
	for want, s := range map[preset.Outcome]conformance.Subject{preset.Blocked: revoked, preset.Retry: down} {
		got := s.Start(t).Send(conformance.Transition(t, usher.Entered, "device", nil))
		if got.Outcome != want || strings.Contains(got.Err.Error(), "eyJ") { // the start of an assertion
			t.Errorf("got %+v, want %s without the assertion", got, want)
		}
	}
}

// sent is the part of a request that names the device and the lifetime.
type sent struct {
	Message struct {
		Token, FID    string
		Android       struct{ TTL string }
		APNS, Webpush struct{ Headers map[string]string }
	}
}

func decode(t *testing.T, item preset.Item) (s sent) {
	t.Helper()
	if err := json.Unmarshal(item.Body, &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDevices(t *testing.T) {
	t.Parallel()
	s := newGoogle(t).subject()
	s.Config.Map = map[string]any{"token": preset.Formula("data.?token"), "fid": preset.Formula("data.?fid")}
	r := s.Start(t)
	many := make([]string, 51)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	for want, data := range map[string]map[string]any{
		"phone/ tablet/":      {"token": []any{"phone", "", nil, "tablet", "phone"}},
		"/new old/":           {"token": "old", "fid": "new"},
		"has no address":      {"token": []any{}},
		"a list of text":      {"token": []any{"phone", 7}},
		"limit is 50 devices": {"token": many},
	} {
		item, err := r.Encode("id", conformance.Transition(t, usher.Entered, "ann", data))
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
			continue
		}
		var got []string
		for _, part := range item.Split() {
			m := decode(t, part).Message
			got = append(got, m.Token+"/"+m.FID)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestLifetime(t *testing.T) {
	t.Parallel()
	g := newGoogle(t)
	for _, c := range []struct {
		maxAge, age, want time.Duration
	}{{10 * time.Minute, 4 * time.Minute, 6 * time.Minute}, {time.Minute, time.Hour, 0}, {1000 * time.Hour, 0, 672 * time.Hour}} {
		s := g.subject()
		s.Config.MaxAge = c.maxAge
		s.Config.Map["webpush"] = map[string]any{"headers": map[string]any{"Urgency": "high"}}
		r, transition := s.Start(t), conformance.Transition(t, usher.Entered, "device", nil)
		synctest.Test(t, func(t *testing.T) {
			transition.At = time.Now().Add(-c.age)
			m, seconds := decode(t, r.Items(transition)[0]).Message, fmt.Sprint(int(c.want.Seconds()))
			if m.Android.TTL != seconds+"s" || m.Webpush.Headers["TTL"] != seconds || m.Webpush.Headers["Urgency"] != "high" ||
				m.APNS.Headers["apns-expiration"] != fmt.Sprint(time.Now().Add(c.want).Unix()) {
				t.Errorf("%+v: got %+v", c, m)
			}
		})
	}
	s := g.subject()
	s.Config.MaxAge = time.Minute
	s.Config.Map["android"], s.Config.Map["webpush"] = map[string]any{"ttl": "5s"}, map[string]any{"headers": map[string]any{"ttl": "5"}}
	m := decode(t, s.Start(t).Items(conformance.Transition(t, usher.Entered, "device", nil))[0]).Message
	if m.Android.TTL != "5s" || len(m.Webpush.Headers) != 1 {
		t.Errorf("got %+v, want the map's lifetimes", m)
	}
}

func TestLifetimeFollowsAChannelsHours(t *testing.T) {
	t.Parallel()
	s := newGoogle(t).subject()
	s.Config.MaxAge = time.Hour
	r, transition := s.Start(t), conformance.Transition(t, usher.Entered, "device", nil)
	synctest.Test(t, func(t *testing.T) {
		transition.At = time.Now().Add(-10 * time.Hour)
		item, err := r.EncodeUntil("id", transition, nil, time.Now().Add(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		if got := decode(t, item).Message.Android.TTL; got != "60s" {
			t.Errorf("got %s, want 60s", got)
		}
	})
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	r := newGoogle(t).subject().Start(t)
	r.Refuse(`{"error": {"details": [{"errorCode": "INVALID_ARGUMENT"}, {"fieldViolations": [{"field": "message.token", "description": "ann"}]}]}}`,
		"INVALID_ARGUMENT, field token")
	r.Refuse(`{"error": {"status": "INVALID_ARGUMENT", "details": [{"fieldViolations": [{"field": "message.data[ann].value"}]}]}}`,
		"INVALID_ARGUMENT, field data")
}
