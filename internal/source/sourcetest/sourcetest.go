// Package sourcetest has the fixtures that the tests of sources and their drivers share.
package sourcetest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// File writes a temporary file and returns its path.
func File(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// WantRows fails the test if the lines differ.
func WantRows(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Env returns a lookup in these variables.
func Env(variables map[string]string) func(string) (string, bool) {
	return func(name string) (string, bool) { return variables[name], variables[name] != "" }
}

// Key returns the same RSA key at each call.
var Key = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

// KeyPEM returns [Key] in PEM format.
func KeyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(Key())})
}

// VerifiedClaims returns the claims of a token that [Key] has signed.
func VerifiedClaims(token string) (jwt.MapClaims, error) {
	claims := jwt.MapClaims{}
	_, err := jwt.ParseWithClaims(token, claims, func(*jwt.Token) (any, error) { return &Key().PublicKey, nil }, jwt.WithExpirationRequired())
	return claims, err
}

// Line writes a row as "key object", or "bad: why".
func Line(key, object []byte, bad error) string {
	if bad != nil {
		return "bad: " + bad.Error()
	}
	return string(key) + " " + string(object)
}
