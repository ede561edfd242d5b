package feed

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/tracker/visitortoken"
)

// ErrToken is returned for a token that is forged, expired or for another visitor.
var ErrToken = errors.New("invalid token")

const (
	// anonymousMin is the minimum length of an anonymous ID. Event SDKs generate UUIDs.
	anonymousMin = 16
	// tokenLife is the lifetime of an anonymous visitor's token.
	tokenLife = 24 * time.Hour
)

// visitor is the subject of a token.
type visitor struct {
	key       usher.UserKey
	anonymous bool
	until     time.Time
}

// anonymousSecret derives the key that signs a site's anonymous tokens. It differs from the site's secret,
// which signs its users' tokens, so neither kind can pass as the other.
func anonymousSecret(secret string) string {
	sum := hmac.New(sha256.New, []byte(secret))
	_, _ = sum.Write([]byte("anonymous visitors")) // never fails
	return hex.EncodeToString(sum.Sum(nil))
}

// signAnonymous returns a token for the random ID that an event SDK gave a browser.
func signAnonymous(secret, id string) (string, error) {
	if len(id) < anonymousMin {
		return "", fmt.Errorf("%w: anonymousId must have at least %d characters, so that it cannot be guessed", ErrToken, anonymousMin)
	}
	return usher.SignVisitor(anonymousSecret(secret), usher.UserKey(id), time.Now().Add(tokenLife))
}

// verify checks a site's token of either kind.
func verify(secret, token string) (visitor, error) {
	user, until, err := visitortoken.Read(secret, token)
	anonymous := errors.Is(err, jwt.ErrTokenSignatureInvalid)
	if anonymous {
		user, until, err = visitortoken.Read(anonymousSecret(secret), token)
	}
	if err != nil {
		return visitor{}, fmt.Errorf("%w: %w", ErrToken, err)
	}
	return visitor{key: usher.UserKey(user), anonymous: anonymous, until: until}, nil
}
