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
	"github.com/usher-audiences/usher/internal/wire/visitortoken"
)

// ErrToken is returned for a token that cannot be used: forged, expired, or for
// somebody else.
var ErrToken = errors.New("invalid token")

const (
	// anonymousMin is how long an anonymous id has to be. Event SDKs make UUIDs.
	anonymousMin = 16
	// tokenLife is how long an anonymous visitor's token is good for.
	tokenLife = 24 * time.Hour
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

func read(secret, token string) (visitor, error) {
	user, until, err := visitortoken.Read(secret, token)
	return visitor{key: usher.UserKey(user), until: until}, err
}
