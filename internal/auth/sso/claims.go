package sso

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/auth"
)

// claims is what the provider says about a user.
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

// name returns the email address, or the subject if there is none or the provider
// marks it as unverified.
func (c claims) name() string {
	email, _ := c["email"].(string)
	if verified := c["email_verified"]; email != "" && (verified == nil || verified == true || verified == "true") {
		return email
	}
	subject, _ := c["sub"].(string)
	return subject
}

// role returns the highest role of the groups in a claim, which is a string or a list.
func (c claims) role(claim string, groups map[auth.Role][]string) (auth.Role, error) {
	value := c.find(claim)
	if value == nil {
		return "", fmt.Errorf("%w: the provider sent no %q claim", ErrNoRole, claim)
	}
	member, isList := value.([]any)
	if !isList {
		member = []any{value}
	}
	for _, role := range slices.Backward(auth.Roles()) {
		for _, group := range groups[role] {
			if slices.Contains(member, any(group)) {
				return role, nil
			}
		}
	}
	return "", ErrNoRole
}
