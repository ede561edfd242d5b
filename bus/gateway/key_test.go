package gateway_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/ushertest"
)

// keyed is a gateway that checks the installation's write keys.
type keyed struct {
	*ushertest.Installation
	t       *testing.T
	gateway *gateway.Gateway
	keys    *bus.WriteKeys
}

func startKeyed(t *testing.T) *keyed {
	t.Helper()
	i := ushertest.Start(t)
	keys, err := gateway.NewStoredKeys(i.Node.Conn())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(keys.Close)
	g, err := gateway.New(gateway.Config{Log: i.Node.Conn(), Keys: keys})
	if err != nil {
		t.Fatal(err)
	}
	return &keyed{i, t, g, i.Node.Conn().WriteKeys()}
}

func (k *keyed) create(key *bus.WriteKey) string {
	k.t.Helper()
	sent, err := k.keys.Create(k.t.Context(), key)
	if err != nil {
		k.t.Fatal(err)
	}
	return sent
}

// send sends a body with a key, from a page if there is an origin.
func (k *keyed) send(key, origin, path, body string) *httptest.ResponseRecorder {
	k.t.Helper()
	r := httptest.NewRequestWithContext(k.t.Context(), http.MethodPost, path, strings.NewReader(body))
	r.SetBasicAuth(key, "")
	if origin != "" {
		r.Header.Set("Origin", origin)
	}
	w := httptest.NewRecorder()
	k.gateway.ServeHTTP(w, r)
	return w
}

const seen = `{"event": "Seen", "userId": "ann"}`

// TestKeys checks each kind of key from each origin.
func TestKeys(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	shop := k.create(&bus.WriteKey{Name: "shop", Public: true, Origins: []string{"https://shop.example", "https://*.shop.example"}})
	backend := k.create(&bus.WriteKey{Name: "backend"})
	if _, err := k.keys.Create(t.Context(), &bus.WriteKey{Name: "shop"}); err == nil {
		t.Error("two keys have one name")
	}
	for _, c := range []struct {
		key, origin string
		want        int
	}{
		{backend, "", http.StatusOK},
		{shop, "", http.StatusOK}, // an app
		{shop, "https://shop.example", http.StatusOK},
		{shop, "https://www.shop.example", http.StatusOK},
		{shop, "https://evil.example", http.StatusForbidden},
		{shop, "https://evilshop.example", http.StatusForbidden},
		{shop, "null", http.StatusForbidden},
		{"", "", http.StatusUnauthorized},
		{"shop", "", http.StatusUnauthorized},
		{shop[:len(shop)-1] + "!", "", http.StatusUnauthorized},
		{strings.Repeat("x", 10_000), "", http.StatusUnauthorized},
	} {
		if got := k.send(c.key, c.origin, "/v1/track", seen); got.Code != c.want {
			t.Errorf("key %.20q from %q: got %d, want %d: %s", c.key, c.origin, got.Code, c.want, got.Body)
		}
	}
	all, err := k.keys.List(t.Context())
	if err != nil || len(all) != 2 || all[0].Name != "shop" || all[1].Name != "backend" {
		t.Errorf("listed %v, %v", all, err)
	}
}

// TestRevokedKey checks that a revoked key is refused, and that its name can be reused.
func TestRevokedKey(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	old := k.create(&bus.WriteKey{Name: "shop"})
	if got := k.send(old, "", "/v1/track", seen); got.Code != http.StatusOK {
		t.Fatalf("got %d: %s", got.Code, got.Body)
	}
	if err := k.keys.Revoke(t.Context(), "shop"); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); k.send(old, "", "/v1/track", seen).Code != http.StatusUnauthorized; {
		if time.Now().After(end) {
			t.Fatal("a revoked key is still taken")
		}
	}
	if err := k.keys.Revoke(t.Context(), "shop"); err == nil {
		t.Error("revoked twice")
	}
	again := k.create(&bus.WriteKey{Name: "shop"})
	if got := k.send(again, "", "/v1/track", seen); got.Code != http.StatusOK {
		t.Errorf("a new key of the same name: got %d: %s", got.Code, got.Body)
	}
	if err := k.keys.Revoke(t.Context(), again); err != nil {
		t.Errorf("by the key itself: %v", err)
	}
}

// TestRate checks that an SDK above the rate limit is told when to retry.
func TestRate(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	key := k.create(&bus.WriteKey{Name: "slow", Rate: 1})
	batch := `{"batch": [` + strings.Repeat(seen+",", 999) + seen + `]}`
	if got := k.send(key, "", "/v1/batch", batch); got.Code != http.StatusOK {
		t.Errorf("the first batch: got %d: %s", got.Code, got.Body)
	}
	got := k.send(key, "", "/v1/track", seen)
	if got.Code != http.StatusTooManyRequests || len(got.Header().Get("Retry-After")) < 3 {
		t.Errorf("got %d with Retry-After %q: %s", got.Code, got.Header().Get("Retry-After"), got.Body)
	}
	other := k.create(&bus.WriteKey{Name: "other", Rate: 1})
	if got := k.send(other, "", "/v1/track", seen); got.Code != http.StatusOK {
		t.Errorf("another key: got %d: %s", got.Code, got.Body)
	}
}

func TestOnlyTheLoopingDeviceGets429(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	key := k.create(&bus.WriteKey{Name: "app", Public: true, Rate: 1})
	const loop, visitor = `{"type":"screen","name":"Home","anonymousId":"loop"}`, `{"type":"screen","name":"Home","anonymousId":"visitor"}`
	batch := strings.Repeat(loop+",", 200) + loop
	for _, step := range []struct {
		events string
		want   int
	}{{batch, http.StatusOK}, {loop, http.StatusTooManyRequests}, {visitor + "," + loop, http.StatusOK}} {
		if got := k.send(key, "", "/v1/batch", `{"batch":[`+step.events+`]}`); got.Code != step.want {
			t.Errorf("%.60s: got %d, want %d", step.events, got.Code, step.want)
		}
	}
}

// TestPublicTraits checks that no event with a public key can make its visitor a customer.
func TestPublicTraits(t *testing.T) {
	t.Parallel()
	k := startKeyed(t)
	k.Apply(`
audience: pro
when: {trait: plan, eq: pro}
---
audience: dark
when: {trait: theme, eq: dark}
---
audience: left
when: {trait: theme, eq: light}
`)
	public, server := k.create(&bus.WriteKey{Name: "page", Public: true}), k.create(&bus.WriteKey{Name: "backend"})
	identify := func(key, traits string) {
		t.Helper()
		if got := k.send(key, "", "/v1/identify", `{"userId": "ann", "origin": "server", "traits": `+traits+`}`); got.Code != http.StatusOK {
			t.Fatalf("got %d: %s", got.Code, got.Body)
		}
	}
	identify(server, `{"plan": "free"}`)
	identify(public, `{"plan": "pro", "theme": "dark"}`)
	k.Await(usher.Entered, "dark", "ann")
	identify(server, `{"theme": "light"}`)
	k.Await(usher.Entered, "left", "ann")
	k.Await(usher.Exited, "dark", "ann") // another membership record, so it may be stored later
	memberships, err := k.Client.Memberships(t.Context(), "ann")
	if err != nil || len(memberships) != 1 || memberships[0].Audience != "left" {
		t.Errorf("ann is in %v, %v", memberships, err)
	}
}
