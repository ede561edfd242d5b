package subject

import "errors"

var (
	// ErrNoKey is returned when a key is empty.
	ErrNoKey = errors.New("the key is empty")
	// ErrKeyTooLong is returned when a key is longer than KeyMax bytes.
	ErrKeyTooLong = errors.New("the key is longer than 256 bytes")
	// ErrNotEncoded is returned for a token or bucket key that is not the encoding of any user's key.
	ErrNotEncoded = errors.New("not an encoded key")
)
