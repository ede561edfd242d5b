package usher

import (
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// SignVisitor returns a token that lets a web page follow the audiences of a signed-in user, until the given
// time. It is a JSON Web Token (HS256) whose subject is the user. The secret is that of the page's write key
// (`usher keys create --public`). An empty secret or user gives [ErrNoKey].
//
// Call it in the site's backend, and only for the authenticated user. Never sign an id taken from the
// request, or any visitor could read another's audiences.
func SignVisitor(secret string, user UserKey, until time.Time) (string, error) {
	if secret == "" || user == "" {
		return "", fmt.Errorf("sign a visitor's token: %w", ErrNoKey)
	}
	claims := jwt.RegisteredClaims{Subject: string(user), ExpiresAt: jwt.NewNumericDate(until)}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	if err != nil {
		return "", fmt.Errorf("sign a visitor's token: %w", err)
	}
	return token, nil
}
