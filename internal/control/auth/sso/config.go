// Package sso signs console users in through an OpenID Connect provider, with the
// authorization code flow and PKCE.
//
// A sign-in in progress is one random secret in the browser's cookie. The state, the nonce
// and the PKCE verifier are derived from it, so any node can handle the callback and
// nothing is stored for callers who are not yet authenticated.
package sso

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// CallbackPath is where the provider sends the browser, relative to the console.
const CallbackPath = "/console/oidc/callback"

// Config describes the provider and Usher's registration with it.
type Config struct {
	Issuer       string
	ClientID     string
	ClientSecret string
	// ConsoleURL is the console's address as browsers see it. Redirects go only there,
	// whatever a request's headers say.
	ConsoleURL string
	// Scopes are requested in addition to openid.
	Scopes []string
	// GroupsClaim names the claim with the user's groups. Dots reach into nested objects.
	// Default "groups".
	GroupsClaim string
	// Groups lists the groups that confer each role. The highest matching role applies.
	Groups map[auth.Role][]string
	// Emails lists the addresses, and the domains as @DOMAIN, that confer each role. The
	// provider must mark the user's address as verified.
	Emails map[auth.Role][]string
}

func count(byRole map[auth.Role][]string) (n int) {
	for _, names := range byRole {
		n += len(names)
	}
	return n
}

func (c *Config) validate() error {
	if err := checkURL("the issuer", c.Issuer); err != nil {
		return err
	}
	if err := checkURL("the console's URL", c.ConsoleURL); err != nil {
		return err
	}
	address := regexp.MustCompile(`^[^@\s,*]*@[^@\s,*]+$`)
	for _, role := range auth.Roles() {
		if slices.Contains(c.Groups[role], "") {
			return fmt.Errorf("a group of the role %s is empty", role)
		}
		for _, email := range c.Emails[role] {
			if !address.MatchString(email) {
				return fmt.Errorf("%q of the role %s is neither one address, such as ann@example.com, nor one domain, such as @example.com", email, role)
			}
		}
	}
	switch {
	case strings.HasSuffix(c.ConsoleURL, CallbackPath):
		return fmt.Errorf("the console's URL must not include %s", CallbackPath)
	case c.ClientID == "":
		return errors.New("the client ID is missing")
	case c.ClientSecret == "":
		return errors.New("the client secret is missing")
	case count(c.Groups)+count(c.Emails) == 0:
		return errors.New("no group or address has a role, so nobody could sign in")
	}
	return nil
}

// checkURL requires HTTPS, except on loopback.
func checkURL(what, address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || strings.ContainsAny(address, "?#") {
		return fmt.Errorf("%s must be an absolute URL without credentials, query or fragment", what)
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	if loopback := ip.IsLoopback() || u.Hostname() == "localhost"; u.Scheme != "https" && (u.Scheme != "http" || !loopback) {
		return fmt.Errorf("%s must use HTTPS, except on loopback: %q", what, address)
	}
	return nil
}
