// Package keyindex holds millions of user keys in little memory. Keys are packed into byte
// blocks without pointers, so the garbage collector visits a few objects per block instead of
// several per key. A lowercase UUID takes 17 bytes, and another key its length plus one or two.
//
// The zero value of each type is empty and ready to use. None is safe for concurrent use.
package keyindex

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
)

// A packed key is uuidTag and 16 bytes, or the length plus one as a varint and the key's bytes.
const (
	uuidTag    = 0
	uuidPacked = 17
	uuidText   = 36
	shortMax   = 0x7f // the largest varint of one byte
)

// scratchSize is the stack space for a packed key. Longer keys are allocated.
const scratchSize = 128

// pack appends the packed form of key to dst.
func pack(dst []byte, key string) []byte {
	if id, ok := parseUUID(key); ok {
		return append(append(dst, uuidTag), id[:]...)
	}
	return append(binary.AppendUvarint(dst, uint64(len(key))+1), key...)
}

// parseUUID accepts only the form that formatUUID returns.
func parseUUID(key string) (id [16]byte, ok bool) {
	if len(key) != uuidText || key[8] != '-' || key[13] != '-' || key[18] != '-' || key[23] != '-' {
		return id, false
	}
	for i, at := range [...]int{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34} {
		high, low := hexDigit(key[at]), hexDigit(key[at+1])
		if high|low > 0xf {
			return id, false
		}
		id[i] = high<<4 | low
	}
	return id, true
}

// hexDigit returns the value of a lowercase hexadecimal digit, or 0xff.
func hexDigit(c byte) byte {
	switch {
	case c-'0' < 10:
		return c - '0'
	case c-'a' < 6:
		return c - 'a' + 10
	default:
		return 0xff
	}
}

func formatUUID(text *[uuidText]byte, id []byte) {
	hex.Encode(text[:], id[:4])
	hex.Encode(text[9:], id[4:6])
	hex.Encode(text[14:], id[6:8])
	hex.Encode(text[19:], id[8:10])
	hex.Encode(text[24:], id[10:16])
	text[8], text[13], text[18], text[23] = '-', '-', '-', '-'
}

// packedLen returns the size of the packed key at the start of b.
func packedLen(b []byte) int {
	if b[0] == uuidTag {
		return uuidPacked
	}
	if b[0] <= shortMax {
		return int(b[0])
	}
	n, size := binary.Uvarint(b)
	return size + int(n) - 1
}

// keyBytes returns the key at the start of b. The result points into b or text.
func keyBytes(text *[uuidText]byte, b []byte) []byte {
	if b[0] == uuidTag {
		formatUUID(text, b[1:uuidPacked])
		return text[:]
	}
	n, size := binary.Uvarint(b)
	return b[size:][:n-1]
}

// unpack returns the key at the start of b.
func unpack(b []byte) string {
	var text [uuidText]byte
	return string(keyBytes(&text, b))
}

// compare orders the packed keys at the start of a and b like their strings.
func compare(a, b []byte) int {
	if a[0] == uuidTag && b[0] == uuidTag {
		return bytes.Compare(a[1:uuidPacked], b[1:uuidPacked])
	}
	if min(a[0], b[0]) != uuidTag && max(a[0], b[0]) <= shortMax {
		return bytes.Compare(a[1:a[0]], b[1:b[0]])
	}
	var text [uuidText]byte // at most one of them uses it
	return bytes.Compare(keyBytes(&text, a), keyBytes(&text, b))
}
