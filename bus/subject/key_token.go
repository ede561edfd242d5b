package subject

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Encode returns the token of a user's key. The bytes of a character that a
// subject token cannot hold (space, '.', '*', '>', the ASCII control
// characters) and of '%' become a percent sign and two upper-case hexadecimal
// digits. Everything else stays, also what is not ASCII; a byte that is not
// part of valid UTF-8 is encoded, so that a subject is always valid UTF-8.
//
// It returns ErrNoKey or ErrKeyTooLong for a key that has no token. It does
// not allocate for a key that needs no encoding.
func Encode(key string) (Token, error) {
	if err := checkLength(key); err != nil {
		return "", err
	}
	escapes := countEscapes(key)
	if escapes == 0 {
		return Token(key), nil
	}
	b := make([]byte, 0, len(key)+2*escapes)
	for i := 0; i < len(key); {
		size, plain := next(key[i:])
		if plain {
			b = append(b, key[i:i+size]...)
		} else {
			high, low := key[i]>>4, key[i]&0xF
			b = append(b, '%', upperHex[high], upperHex[low])
		}
		i += size
	}
	return Token(b), nil
}

// Decode returns a token's key. It accepts only the output of Encode: an unneeded escape, lower-case digits
// or an unescaped special character give ErrNotEncoded. Otherwise one user could have two tokens, and so two
// partitions.
func Decode(t Token) (string, error) {
	key, ok := unescape(string(t))
	if !ok {
		return "", fmt.Errorf("decode %q: %w", string(t), ErrNotEncoded)
	}
	again, err := Encode(key)
	if err != nil {
		return "", fmt.Errorf("decode %q: %w", string(t), err)
	}
	if again != t {
		return "", fmt.Errorf("decode %q: %w (want %q)", string(t), ErrNotEncoded, string(again))
	}
	return key, nil
}

// BucketKey encodes a user's key for a key-value bucket. Bucket keys allow fewer characters than subjects, so
// it uses unpadded base64url. Its errors are Encode's.
func BucketKey(key string) (string, error) {
	if err := checkLength(key); err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString([]byte(key)), nil
}

// FromBucketKey reverses BucketKey. It returns ErrNotEncoded for any other string.
func FromBucketKey(name string) (string, error) {
	// The decoder would skip line breaks, which no bucket key has.
	if strings.ContainsAny(name, "\r\n") {
		return "", fmt.Errorf("bucket key %q: %w", name, ErrNotEncoded)
	}
	key, err := base64.RawURLEncoding.Strict().DecodeString(name)
	if err != nil {
		return "", fmt.Errorf("bucket key %q: %w", name, ErrNotEncoded)
	}
	if err := checkLength(string(key)); err != nil {
		return "", fmt.Errorf("bucket key %q: %w", name, err)
	}
	return string(key), nil
}

// checkLength returns an error for a key that is empty or too long.
func checkLength(key string) error {
	switch {
	case key == "":
		return ErrNoKey
	case len(key) > KeyMax:
		return fmt.Errorf("%w: it has %d", ErrKeyTooLong, len(key))
	default:
		return nil
	}
}

const upperHex = "0123456789ABCDEF"

// next returns the size of the first character of s, and whether it needs no escape. Escapes apply to one
// byte at a time.
func next(s string) (size int, plain bool) {
	c := s[0]
	if c < utf8.RuneSelf {
		return 1, c > ' ' && c != 0x7F && c != '.' && c != '*' && c != '>' && c != '%'
	}
	r, size := utf8.DecodeRuneInString(s)
	invalid := r == utf8.RuneError && size == 1
	return size, !invalid
}

// countEscapes returns the number of bytes that Encode escapes.
func countEscapes(key string) int {
	n := 0
	for i := 0; i < len(key); {
		size, plain := next(key[i:])
		if !plain {
			n++
		}
		i += size
	}
	return n
}

// unescape decodes each %XX. It returns false if a percent sign lacks two upper-case hexadecimal digits.
func unescape(s string) (string, bool) {
	if strings.IndexByte(s, '%') < 0 {
		return s, true
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] != '%' {
			b = append(b, s[i])
			continue
		}
		if i+2 >= len(s) {
			return "", false
		}
		high := strings.IndexByte(upperHex, s[i+1])
		low := strings.IndexByte(upperHex, s[i+2])
		if high < 0 || low < 0 {
			return "", false
		}
		b = append(b, byte(high<<4|low))
		i += 2
	}
	return string(b), true
}

var (
	// ErrNoKey is returned when a key is empty.
	ErrNoKey = errors.New("the key is empty")
	// ErrKeyTooLong is returned when a key is longer than KeyMax bytes.
	ErrKeyTooLong = errors.New("the key is longer than 256 bytes")
	// ErrNotEncoded is returned for a token or bucket key that is not the encoding of any user's key.
	ErrNotEncoded = errors.New("not an encoded key")
)
