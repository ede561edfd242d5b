package feed

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/usher-audiences/usher"
)

// ErrToken is returned for a token that cannot be used: forged, expired, or for
// somebody else.
var ErrToken = errors.New("invalid token")

const (
	// anonymousMin is how long an anonymous id has to be. Event SDKs make UUIDs.
	anonymousMin = 16
	// tokenLife is how long an anonymous visitor's token is good for.
	tokenLife = 24 * time.Hour
	// clockSkewMax is how far the signer's clock may differ from the gateway's.
	clockSkewMax = 10 * time.Second
	// expiryMax separates the units of exp: in seconds it is the year 33658, in
	// milliseconds the year 2001.
	expiryMax = 1_000_000_000_000
)

// visitor is who a token is for.
type visitor struct {
	key       usher.UserKey
	anonymous bool
	until     time.Time
}

// anonymousSecret signs the tokens of a site's anonymous visitors. The site's own
// secret is for its users: so no token is good as the other kind.
func anonymousSecret(secret string) string {
	sum := hmac.New(sha256.New, []byte(secret))
	_, _ = sum.Write([]byte("anonymous visitors")) // never fails
	return hex.EncodeToString(sum.Sum(nil))
}

// signAnonymous returns a token for a visitor who has not signed in, by the random
// id that the event SDK has given the browser.
func signAnonymous(secret, id string) (string, error) {
	if len(id) < anonymousMin {
		return "", fmt.Errorf("%w: anonymousId must have at least %d characters, so that it cannot be guessed", ErrToken, anonymousMin)
	}
	return usher.SignVisitor(anonymousSecret(secret), usher.UserKey(id), time.Now().Add(tokenLife))
}

// verify reads a token of a site.
func verify(secret, token string) (visitor, error) {
	v, err := read(secret, token)
	if errors.Is(err, jwt.ErrTokenSignatureInvalid) {
		v, err = read(anonymousSecret(secret), token)
		v.anonymous = true
	}
	if err != nil {
		return visitor{}, fmt.Errorf("%w: %w", ErrToken, err)
	}
	return v, nil
}

// visitorClaims keeps sub as it was written, because many backends sign a numeric user ID.
type visitorClaims struct {
	jwt.RegisteredClaims
	Subject json.RawMessage `json:"sub"`
}

func read(secret, token string) (visitor, error) {
	var claims visitorClaims
	_, err := jwt.ParseWithClaims(token, &claims, func(*jwt.Token) (any, error) { return []byte(secret), nil },
		jwt.WithValidMethods([]string{jwt.SigningMethodHS256.Alg()}), jwt.WithExpirationRequired(), jwt.WithLeeway(clockSkewMax))
	// A signer that writes exp in milliseconds usually writes nbf that way too, so name this fault first.
	verified := err == nil || errors.Is(err, jwt.ErrTokenInvalidClaims)
	if verified && claims.ExpiresAt != nil && claims.ExpiresAt.Unix() >= expiryMax {
		return visitor{}, errors.New("exp must be a Unix time in seconds, not milliseconds")
	}
	if err != nil {
		return visitor{}, err
	}
	key := subjectKey(claims.Subject)
	if key == "" {
		return visitor{}, errors.New("sub must be the user ID, as a string or an integer")
	}
	return visitor{key: key, until: claims.ExpiresAt.Add(clockSkewMax)}, nil
}

// subjectKey returns the user key in a JSON string or integer, and "" for other values. An
// integer keeps its digits: a float64 would turn a 64-bit ID into another user's.
func subjectKey(sub json.RawMessage) usher.UserKey {
	var text string
	if json.Unmarshal(sub, &text) == nil {
		return usher.UserKey(text)
	}
	if strings.Trim(string(sub), "-0123456789") == "" {
		return usher.UserKey(sub)
	}
	return ""
}
