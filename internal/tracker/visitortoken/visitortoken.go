// Package visitortoken checks the tokens that a site's backend signs for its users, with the
// secret of a public write key.
package visitortoken

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const (
	// clockSkewMax is how far the signer's clock may differ from the gateway's.
	clockSkewMax = 10 * time.Second
	// expiryMax separates the units of exp: in seconds it is the year 33658, in
	// milliseconds the year 2001.
	expiryMax = 1_000_000_000_000
	// tokenMax bounds a token, in bytes. Its JSON is decoded before its signature can be checked.
	tokenMax = 64 << 10
)

// visitorClaims keeps sub as it was written, because many backends sign a numeric user ID.
type visitorClaims struct {
	jwt.RegisteredClaims
	Subject json.RawMessage `json:"sub"`
}

// Read checks a token, and returns its user and the end of its validity.
func Read(secret, token string) (user string, until time.Time, err error) {
	if len(token) > tokenMax {
		return "", time.Time{}, errors.New("the token is longer than 64 KiB")
	}
	var claims visitorClaims
	_, err = jwt.ParseWithClaims(token, &claims, func(*jwt.Token) (any, error) { return []byte(secret), nil },
		jwt.WithValidMethods([]string{jwt.SigningMethodHS256.Alg()}), jwt.WithExpirationRequired(), jwt.WithLeeway(clockSkewMax))
	// A signer that writes exp in milliseconds usually writes nbf that way too, so name this fault first.
	verified := err == nil || errors.Is(err, jwt.ErrTokenInvalidClaims)
	if verified && claims.ExpiresAt != nil && claims.ExpiresAt.Unix() >= expiryMax {
		return "", time.Time{}, errors.New("exp must be a Unix time in seconds, not milliseconds")
	}
	if err != nil {
		return "", time.Time{}, err
	}
	key := subjectKey(claims.Subject)
	if key == "" {
		return "", time.Time{}, errors.New("sub must be the user ID, as a string or an integer")
	}
	return key, claims.ExpiresAt.Add(clockSkewMax), nil
}

// subjectKey returns the user key in a JSON string or integer, and "" for other values. An
// integer keeps its digits: a float64 would turn a 64-bit ID into another user's.
func subjectKey(sub json.RawMessage) string {
	var text string
	if json.Unmarshal(sub, &text) == nil {
		return text
	}
	if strings.Trim(string(sub), "-0123456789") == "" {
		return string(sub)
	}
	return ""
}
