package sso

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/usher-audiences/usher/internal/control/auth"
)

const (
	// requestTimeout bounds each request to the provider.
	requestTimeout = 10 * time.Second
	// discoveryRetry is how long a failed discovery is reported without a new attempt.
	discoveryRetry = time.Second
)

// Errors that refuse a sign-in. Any other error means that the provider is unavailable.
var (
	// ErrState means that this browser did not start the sign-in, or took too long.
	ErrState = errors.New("the sign-in expired or was started in another browser or at another address")
	// ErrRefused means that the provider refused the user, or its response was invalid.
	ErrRefused = errors.New("the identity provider did not confirm the sign-in")
	// ErrNoRole means that neither the user's groups nor the address confer a role.
	ErrNoRole = errors.New("neither your groups nor your email address give access to Usher")
	// ErrTooManyGroups means that the provider sent a reference instead of the groups, as
	// Microsoft Entra does beyond 200.
	ErrTooManyGroups = errors.New("the identity provider left out your groups because you are in too many: " +
		"ask its administrator to send app roles instead, or only the groups that are assigned to Usher")
)

// Client is an OpenID Connect relying party. It is safe for concurrent use.
type Client struct {
	cfg  Config
	http *http.Client

	mu       sync.Mutex
	provider *oidc.Provider // nil until discovery succeeds
	err      error
	failed   time.Time
}

// New checks the configuration. The provider is first contacted at the first sign-in,
// so that its outage does not keep a node from starting.
func New(cfg Config) (*Client, error) {
	cfg.ConsoleURL, cfg.GroupsClaim = strings.TrimRight(cfg.ConsoleURL, "/"), cmp.Or(cfg.GroupsClaim, "groups")
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.Scopes = append([]string{oidc.ScopeOpenID}, slices.DeleteFunc(slices.Clone(cfg.Scopes), func(s string) bool { return s == oidc.ScopeOpenID })...)
	return &Client{cfg: cfg, http: &http.Client{Timeout: requestTimeout}}, nil
}

// ConsoleURL returns where browsers go after signing in.
func (c *Client) ConsoleURL() string { return c.cfg.ConsoleURL + "/" }

// Begin returns the provider's sign-in URL, and a secret that the browser must present
// with the callback.
func (c *Client) Begin(ctx context.Context) (location, secret string, err error) {
	provider, err := c.discover(ctx)
	if err != nil {
		return "", "", err
	}
	secret = rand.Text()
	return c.oauth(provider).AuthCodeURL(derive("state", secret),
		oidc.Nonce(derive("nonce", secret)), oauth2.S256ChallengeOption(derive("verifier", secret))), secret, nil
}

// Finish checks the callback's query against the browser's secret and returns the user.
// A user without a role is returned with the error, for the log.
func (c *Client) Finish(ctx context.Context, secret string, query url.Values) (auth.Identity, error) {
	switch {
	case secret == "" || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(derive("state", secret))) == 0:
		return auth.Identity{}, ErrState
	case query.Has("error") || query.Get("code") == "":
		return auth.Identity{}, fmt.Errorf("%w: error %.64q: %.200q", ErrRefused, query.Get("error"), query.Get("error_description"))
	case query.Has("iss") && !c.isIssuer(query.Get("iss")):
		return auth.Identity{}, fmt.Errorf("%w: the response names another issuer", ErrRefused)
	}
	provider, err := c.discover(ctx)
	if err != nil {
		return auth.Identity{}, err
	}
	ctx = oidc.ClientContext(ctx, c.http)
	token, err := c.oauth(provider).Exchange(ctx, query.Get("code"), oauth2.VerifierOption(derive("verifier", secret)))
	if refusal := new(oauth2.RetrieveError); errors.As(err, &refusal) && refusal.Response.StatusCode < http.StatusInternalServerError {
		return auth.Identity{}, fmt.Errorf("%w: the token endpoint returned %d %.64q", ErrRefused, refusal.Response.StatusCode, refusal.ErrorCode)
	}
	if err != nil {
		return auth.Identity{}, fmt.Errorf("exchange the code: %w", err)
	}
	user, err := c.verify(ctx, provider, token, derive("nonce", secret))
	if err != nil {
		return auth.Identity{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err := c.addUserInfo(ctx, provider, token, user); err != nil {
		return auth.Identity{}, err
	}
	identity := user.identity()
	identity.Role, err = user.role(&c.cfg)
	return identity, err
}

// verify returns the claims of the ID token, if it was issued for this sign-in.
func (c *Client) verify(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, nonce string) (claims, error) {
	raw, _ := token.Extra("id_token").(string)
	id, err := provider.Verifier(&oidc.Config{ClientID: c.cfg.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	var user claims
	if err := id.Claims(&user); err != nil {
		return nil, err
	}
	party, hasParty := user["azp"]
	switch {
	case id.Nonce != nonce:
		return nil, errors.New("the ID token has another nonce")
	case id.Subject == "":
		return nil, errors.New("the ID token has no subject")
	case (hasParty || len(id.Audience) > 1) && party != c.cfg.ClientID:
		return nil, errors.New("the ID token was issued to another client")
	}
	return user, nil
}

// addUserInfo gets the claims that the ID token lacks from the UserInfo endpoint. A failure refuses the
// sign-in only if the role depends on the response.
func (c *Client) addUserInfo(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, user claims) error {
	lacksEmail := user.text("email") == ""
	lacksVerification := user["email_verified"] == nil
	roleNeedsGroups := count(c.cfg.Groups) > 0 && user.find(c.cfg.GroupsClaim) == nil
	roleNeedsEmail := count(c.cfg.Emails) > 0 && (lacksEmail || lacksVerification)
	groupNeedsVerification := c.cfg.GroupsClaim == "email" && lacksVerification
	required := roleNeedsGroups || roleNeedsEmail
	wanted := required || lacksEmail || groupNeedsVerification
	if !wanted || provider.UserInfoEndpoint() == "" {
		return nil
	}
	var more claims
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err == nil {
		err = info.Claims(&more)
	}
	switch {
	case err == nil && info.Subject == user["sub"]:
		user.complete(more)
		return nil
	case !required:
		return nil
	case err != nil:
		return fmt.Errorf("read the user's claims: %w", err)
	default:
		return fmt.Errorf("%w: the UserInfo response describes another user", ErrRefused)
	}
}

func (c *Client) discover(ctx context.Context) (*oidc.Provider, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.provider == nil && time.Since(c.failed) >= discoveryRetry {
		ctx = oidc.ClientContext(context.WithoutCancel(ctx), c.http) // the result is shared
		c.provider, c.err = oidc.NewProvider(ctx, c.cfg.Issuer)
		if other := new(oidc.IssuerMismatchError); errors.As(c.err, &other) && c.isIssuer(other.Discovered) {
			c.provider, c.err = oidc.NewProvider(ctx, other.Discovered)
		}
		if c.err != nil {
			c.err, c.failed = fmt.Errorf("discover the identity provider: %w", c.err), time.Now()
		}
	}
	return c.provider, c.err
}

// isIssuer ignores a final slash, because both spellings have the same discovery document.
func (c *Client) isIssuer(issuer string) bool {
	return strings.TrimSuffix(issuer, "/") == strings.TrimSuffix(c.cfg.Issuer, "/")
}

func (c *Client) oauth(provider *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{
		ClientID: c.cfg.ClientID, ClientSecret: c.cfg.ClientSecret, Endpoint: provider.Endpoint(),
		RedirectURL: c.cfg.ConsoleURL + CallbackPath, Scopes: c.cfg.Scopes,
	}
}

// derive returns 43 characters that reveal neither the secret nor its other derivations.
func derive(purpose, secret string) string {
	sum := sha256.Sum256([]byte(purpose + ":" + secret))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}
