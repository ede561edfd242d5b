package address

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// keyPrefix is not valid UTF-8. Every decoder of ids replaces such a byte, so no user or entity has the key of an
	// address, and no producer can send a message to one.
	keyPrefix = "\xff"
	hashSize  = 16 // bytes

	// SecretSize is the length of a [Secret] in bytes.
	SecretSize = 32
)

// Secret keys the hashes that stand for addresses. An installation has one, which never changes.
type Secret []byte

// Key returns the key that holds the record of a [Canonical] address.
func (s Secret) Key(canonical string) membership.UserKey {
	return membership.UserKey(keyPrefix + s.hash("address", canonical))
}

// MessageID returns a message's id as an address's slot holds it. The plain id is an unkeyed hash of the recipient's
// id, which must not outlive their erasure.
func (s Secret) MessageID(plain string) string { return s.hash("message", plain) }

func (s Secret) hash(kind, text string) string {
	mac := hmac.New(sha256.New, s)
	mac.Write([]byte(kind + " " + text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:hashSize])
}

// IsKey reports whether a key is an address's, and not a user's or an entity's.
func IsKey(key membership.UserKey) bool { return strings.HasPrefix(string(key), keyPrefix) }

// Digest returns the form in which a user's state holds an earlier [Canonical] address. It is erased with the user, so
// it needs no secret.
func Digest(canonical string) uint64 {
	sum := sha256.Sum256([]byte(canonical))
	return binary.BigEndian.Uint64(sum[:])
}
