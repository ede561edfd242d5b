package sso

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// aliasMax bounds the bytes of an alias. It is the limit of a subject, and fits any address.
const aliasMax = 255

// claims holds the provider's statements about a user.
type claims map[string]any

// find returns the claim with a name, or else the value at that dotted path, or nil.
func (c claims) find(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	first, rest, _ := strings.Cut(name, ".")
	if nested, ok := c[first].(map[string]any); ok {
		return claims(nested).find(rest)
	}
	return nil
}

func (c claims) text(name string) string {
	value, _ := c[name].(string)
	return value
}

// verified reports whether the provider vouches for the email address.
func (c claims) verified() bool { return c["email_verified"] == true || c["email_verified"] == "true" }

// unverified reports whether the provider marks the address as unverified. Some say neither.
func (c claims) unverified() bool { return c["email_verified"] != nil && !c.verified() }

// complete adds the claims that c lacks. An address stays with its own verification.
func (c claims) complete(more claims) {
	if c.text("email") == "" {
		c["email"], c["email_verified"] = more["email"], more["email_verified"]
	}
	for name, value := range more {
		if c[name] == nil && (name != "email_verified" || c.text("email") == more.text("email")) {
			c[name] = value
		}
	}
}

// identity names the user by the email address, or by the subject if there is none or it is
// unverified. Users can often choose their other names, so those are only aliases.
func (c claims) identity() auth.Identity {
	user := auth.Identity{Name: c.text("email")}
	if user.Name == "" || c.unverified() {
		user.Name = c.text("sub")
	}
	for _, claim := range []string{"email", "preferred_username", "upn", "sub"} {
		if alias := c.text(claim); alias != "" && alias != user.Name && len(alias) <= aliasMax && !slices.Contains(user.Aliases, alias) {
			user.Aliases = append(user.Aliases, alias)
		}
	}
	return user
}

// role returns the highest role that the user's groups or address confer.
func (c claims) role(cfg *Config) (auth.Role, error) {
	groups := c.groups(cfg.GroupsClaim)
	for _, role := range slices.Backward(auth.Roles()) {
		inGroup := slices.ContainsFunc(cfg.Groups[role], func(group string) bool { return slices.Contains(groups, any(group)) })
		if inGroup || slices.ContainsFunc(cfg.Emails[role], c.hasAddress) {
			return role, nil
		}
	}
	lacksGroups := count(cfg.Groups) > 0 && c.find(cfg.GroupsClaim) == nil
	switch {
	case lacksGroups && (c.find("_claim_names."+cfg.GroupsClaim) != nil || c["hasgroups"] != nil):
		return "", ErrTooManyGroups
	case lacksGroups:
		return "", fmt.Errorf("%w: the provider sent no %q claim", ErrNoRole, cfg.GroupsClaim)
	case count(cfg.Emails) > 0 && !c.verified(), cfg.GroupsClaim == "email" && c.unverified():
		return "", fmt.Errorf("%w: the provider sent no verified email address", ErrNoRole)
	default:
		return "", ErrNoRole
	}
}

// groups returns the values of a claim that is a string or a list.
func (c claims) groups(claim string) []any {
	if claim == "email" && c.unverified() {
		return nil
	}
	if list, ok := c.find(claim).([]any); ok {
		return list
	}
	return []any{c.find(claim)}
}

// hasAddress reports whether the user's verified address is the given one, or is at the
// given @DOMAIN.
func (c claims) hasAddress(pattern string) bool {
	email, pattern := lowerASCII(c.text("email")), lowerASCII(pattern)
	domain, isDomain := strings.CutPrefix(pattern, "@")
	switch {
	case !c.verified():
		return false
	case !isDomain:
		return email == pattern
	case strings.TrimPrefix(c.text("iss"), "https://") == "accounts.google.com" && lowerASCII(c.text("hd")) != domain:
		return false // a private Google account keeps a verified address after its owner has lost the mailbox
	default:
		return strings.HasSuffix(email, pattern)
	}
}

// lowerASCII leaves other letters alone: the Kelvin sign must not become a k.
func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
}
