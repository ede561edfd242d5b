package sso

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"

	"github.com/usher-audiences/usher/internal/control/auth"
)

func testConfig(issuer string) Config {
	return Config{
		Issuer: issuer, ClientID: "usher", ClientSecret: "secret", ConsoleURL: "https://usher.example.com/",
		Groups: map[auth.Role][]string{auth.Reader: {"staff"}, auth.Editor: {"marketing"}},
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// startProvider serves a provider whose authorization code is "CHALLENGE ID_TOKEN". Its
// UserInfo endpoint always describes bob, who is on the staff.
func startProvider(t *testing.T, key *ecdsa.PrivateKey, userInfo ...claims) string {
	t.Helper()
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	respond := func(w http.ResponseWriter, body claims) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body)
	}
	mux.Handle("/keys", &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.ES256}}})
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		issuer := "http://" + r.Host
		respond(w, claims{
			"issuer": issuer, "authorization_endpoint": issuer + "/auth", "token_endpoint": issuer + "/token", "jwks_uri": issuer + "/keys",
			"userinfo_endpoint": issuer + "/me", "id_token_signing_alg_values_supported": []string{oidc.ES256},
		})
	})
	mux.HandleFunc("/me", func(w http.ResponseWriter, _ *http.Request) {
		info := claims{"sub": "bob", "groups": "staff", "email": "bob@example.com", "email_verified": true}
		for _, more := range userInfo {
			maps.Copy(info, more)
		}
		respond(w, info)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		challenge, idToken, _ := strings.Cut(r.FormValue("code"), " ")
		if challenge != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}
		respond(w, claims{"access_token": "access", "token_type": "Bearer", "id_token": idToken})
	})
	return server.URL
}

// attempt is a sign-in that differs from a valid one.
type attempt struct {
	claims    claims
	query     url.Values
	key       *ecdsa.PrivateKey
	challenge string
}

// run begins a sign-in with one client and finishes it with another.
func (a *attempt) run(t *testing.T, cfg Config) (auth.Identity, error) {
	t.Helper()
	first, err1 := New(cfg)
	second, err2 := New(cfg)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	location, secret, err1 := first.Begin(t.Context())
	u, err2 := url.Parse(location)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	sent := u.Query()
	if strings.Contains(location, secret) || strings.Contains(location, derive("verifier", secret)) || sent.Get("redirect_uri") != "https://usher.example.com"+CallbackPath {
		t.Errorf("got the sign-in URL %s", location)
	}
	id := claims{
		"iss": cfg.Issuer, "aud": "usher", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), "nonce": sent.Get("nonce"),
		"email": "ann@example.com", "groups": []string{"staff", "marketing"},
	}
	maps.Copy(id, a.claims)
	payload, err := json.Marshal(id)
	if err != nil {
		t.Fatal(err)
	}
	if a.challenge == "" {
		a.challenge = sent.Get("code_challenge")
	}
	query := url.Values{"state": sent["state"], "code": {a.challenge + " " + oidctest.SignIDToken(a.key, "key", oidc.ES256, string(payload))}}
	maps.Copy(query, a.query)
	return second.Finish(t.Context(), secret, query)
}

func TestSignIn(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	cfg := testConfig(startProvider(t, key))
	for name, tt := range map[string]struct {
		attempt
		want string
		err  error
	}{
		"highest role":        {want: "{ann@example.com [ann] editor}"},
		"single group":        {attempt{claims: claims{"groups": "staff"}}, "{ann@example.com [ann] reader}", nil},
		"unverified email":    {attempt{claims: claims{"email_verified": false}}, "{ann [ann@example.com] editor}", nil},
		"groups in UserInfo":  {attempt{claims: claims{"groups": nil, "sub": "bob", "email": nil}}, "{bob@example.com [bob] reader}", nil},
		"email in UserInfo":   {attempt{claims: claims{"sub": "bob", "email": nil}}, "{bob@example.com [bob] editor}", nil},
		"only a user name":    {attempt{claims: claims{"email": nil, "preferred_username": "a@corp"}}, "{ann [a@corp] editor}", nil},
		"another's UserInfo":  {attempt{claims: claims{"groups": nil}}, "", ErrRefused},
		"no groups":           {attempt{claims: claims{"groups": []string{}}}, "", ErrNoRole},
		"similar groups":      {attempt{claims: claims{"groups": []any{"Staff", "staff-alumni", 1, claims{"staff": true}}}}, "", ErrNoRole},
		"wrong state":         {attempt{query: url.Values{"state": {"other"}}}, "", ErrState},
		"no state":            {attempt{query: url.Values{"state": nil}}, "", ErrState},
		"provider's refusal":  {attempt{query: url.Values{"error": {"access_denied"}}}, "", ErrRefused},
		"another's response":  {attempt{query: url.Values{"iss": {"https://other.example.com"}}}, "", ErrRefused},
		"another's code":      {attempt{challenge: "other"}, "", ErrRefused},
		"wrong nonce":         {attempt{claims: claims{"nonce": "other"}}, "", ErrRefused},
		"no nonce":            {attempt{claims: claims{"nonce": nil}}, "", ErrRefused},
		"no subject":          {attempt{claims: claims{"sub": ""}}, "", ErrRefused},
		"wrong audience":      {attempt{claims: claims{"aud": "other"}}, "", ErrRefused},
		"issued to another":   {attempt{claims: claims{"aud": []string{"usher", "other"}, "azp": "other"}}, "", ErrRefused},
		"wrong issuer":        {attempt{claims: claims{"iss": "https://other.example.com"}}, "", ErrRefused},
		"expired":             {attempt{claims: claims{"exp": 1}}, "", ErrRefused},
		"another's signature": {attempt{key: newKey(t)}, "", ErrRefused},
	} {
		if tt.key == nil {
			tt.key = key
		}
		user, err := tt.run(t, cfg)
		if !errors.Is(err, tt.err) || err == nil && fmt.Sprint(user) != tt.want || err != nil && user.Role != "" {
			t.Errorf("%s: got %v, %v; want %s, %v", name, user, err, tt.want, tt.err)
		}
	}
	c, err := New(cfg)
	if err == nil {
		_, err = c.Finish(t.Context(), "", url.Values{"state": {derive("state", "")}, "code": {"code"}})
	}
	if !errors.Is(err, ErrState) {
		t.Errorf("without a cookie: got %v, want %v", err, ErrState)
	}
}

func TestRoleByAddress(t *testing.T) {
	t.Parallel()
	const google = "https://accounts.google.com"
	cfg := &Config{GroupsClaim: "groups", Emails: map[auth.Role][]string{auth.Reader: {"@Example.com"}, auth.Administrator: {"kim@example.com"}}}
	for name, tt := range map[string]struct {
		user claims
		want auth.Role
	}{
		"address":                {claims{"email": "Kim@example.com", "email_verified": true}, auth.Administrator},
		"domain":                 {claims{"email": "ann@example.com", "email_verified": "true"}, auth.Reader},
		"unverified":             {claims{"email": "kim@example.com", "email_verified": false}, ""},
		"not marked":             {claims{"email": "kim@example.com"}, ""},
		"user name":              {claims{"preferred_username": "kim@example.com", "email_verified": true}, ""},
		"longer domain":          {claims{"email": "ann@notexample.com", "email_verified": true}, ""},
		"subdomain":              {claims{"email": "ann@guests.example.com", "email_verified": true}, ""},
		"domain as local part":   {claims{"email": `"a@example.com"@other.example`, "email_verified": true}, ""},
		"Kelvin sign":            {claims{"email": "\u212aim@example.com", "email_verified": true}, auth.Reader},
		"Google Workspace":       {claims{"iss": google, "hd": "example.com", "email": "ann@example.com", "email_verified": true}, auth.Reader},
		"private Google account": {claims{"iss": google, "email": "ann@example.com", "email_verified": true}, ""},
	} {
		if got, err := tt.user.role(cfg); got != tt.want || errors.Is(err, ErrNoRole) != (got == "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, tt.want)
		}
	}
}

func TestUnverifiedAddressConfersNothing(t *testing.T) {
	t.Parallel()
	key, admins := newKey(t), map[auth.Role][]string{auth.Administrator: {"ann@example.com", "bob@example.com"}}
	byEmail := testConfig(startProvider(t, key))
	asGroup := byEmail
	byEmail.Groups, byEmail.Emails, asGroup.Groups, asGroup.GroupsClaim = nil, admins, admins, "email"
	denied := asGroup
	denied.Issuer = startProvider(t, key, claims{"email_verified": false})
	for name, tt := range map[string]struct {
		cfg    Config
		claims claims
		err    error
	}{
		"verified":                     {byEmail, claims{"email_verified": true}, nil},
		"verified in UserInfo":         {byEmail, claims{"sub": "bob", "email": "bob@example.com"}, nil},
		"another verified in UserInfo": {byEmail, claims{"sub": "bob"}, ErrNoRole},
		"verified, as a group":         {asGroup, claims{"email_verified": true}, nil},
		"unstated, as a group":         {asGroup, claims{}, nil},
		"unverified in UserInfo":       {denied, claims{"sub": "bob", "email": "bob@example.com"}, ErrNoRole},
		"unverified, as a group":       {asGroup, claims{"email_verified": false}, ErrNoRole},
	} {
		user, err := (&attempt{key: key, claims: tt.claims}).run(t, tt.cfg)
		if !errors.Is(err, tt.err) || (user.Role == auth.Administrator) != (err == nil) {
			t.Errorf("%s: got %v, %v; want the error %v", name, user, err, tt.err)
		}
	}
}

func TestGroupsOverage(t *testing.T) {
	t.Parallel()
	cfg := &Config{GroupsClaim: "groups", Groups: testConfig("").Groups}
	for _, user := range []claims{{"_claim_names": map[string]any{"groups": "src1"}}, {"hasgroups": true}} {
		if _, err := user.role(cfg); !errors.Is(err, ErrTooManyGroups) {
			t.Errorf("%v: got %v, want %v", user, err, ErrTooManyGroups)
		}
	}
}

func TestIssuerWithAnotherFinalSlash(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	issuer := startProvider(t, key)
	a := &attempt{key: key, claims: claims{"iss": issuer}, query: url.Values{"iss": {issuer}}}
	if user, err := a.run(t, testConfig(issuer+"/")); err != nil || user.Role != auth.Editor {
		t.Errorf("got %v, %v; want an editor", user, err)
	}
}

func TestNestedGroupsClaim(t *testing.T) {
	t.Parallel()
	user := claims{"realm_access": map[string]any{"roles": []any{"staff"}}, "https://example.com/groups": []any{"marketing"}}
	for claim, want := range map[string]auth.Role{"realm_access.roles": auth.Reader, "https://example.com/groups": auth.Editor, "realm_access": "", "missing": ""} {
		if got, _ := user.role(&Config{GroupsClaim: claim, Groups: testConfig("").Groups}); got != want {
			t.Errorf("%s: got %q, want %q", claim, got, want)
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Config){
		"plain HTTP issuer":  func(c *Config) { c.Issuer = "http://id.example.com" },
		"plain HTTP console": func(c *Config) { c.ConsoleURL = "http://usher.example.com" },
		"relative console":   func(c *Config) { c.ConsoleURL = "//usher.example.com" },
		"query":              func(c *Config) { c.ConsoleURL += "?a=b" },
		"callback":           func(c *Config) { c.ConsoleURL = "https://usher.example.com" + CallbackPath },
		"no client":          func(c *Config) { c.ClientID = "" },
		"no secret":          func(c *Config) { c.ClientSecret = "" },
		"no groups":          func(c *Config) { c.Groups = nil },
		"bare domain":        func(c *Config) { c.Emails = map[auth.Role][]string{auth.Reader: {"example.com"}} },
		"wildcard":           func(c *Config) { c.Emails = map[auth.Role][]string{auth.Reader: {"*@example.com"}} },
		"empty group":        func(c *Config) { c.Groups[auth.Administrator] = []string{""} },
	} {
		cfg := testConfig("https://id.example.com")
		change(&cfg)
		if _, err := New(cfg); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}
