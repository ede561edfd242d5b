package audit

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/usher-audiences/usher/rules/membership"
)

// userKeyMax is the greatest length of a key, in bytes.
const userKeyMax = 256

// partitionOf returns a key's partition: the 32-bit FNV-1a hash of its subject token, modulo the count.
func partitionOf(key membership.UserKey, partitions int) int {
	hash := uint32(2166136261)
	for _, b := range []byte(tokenOf(string(key))) {
		hash = (hash ^ uint32(b)) * 16777619
	}
	return int(hash % uint32(partitions))
}

// tokenOf encodes a key as a subject token. It percent-encodes characters that a token cannot hold, the
// percent sign and invalid UTF-8.
func tokenOf(key string) string {
	var b strings.Builder
	for key != "" {
		r, size := utf8.DecodeRuneInString(key)
		invalid := r == utf8.RuneError && size == 1
		if invalid || r < ' ' || r == 0x7f || strings.ContainsRune(" .*>%", r) {
			fmt.Fprintf(&b, "%%%02X", key[0])
		} else {
			b.WriteString(key[:size])
		}
		key = key[size:]
	}
	return b.String()
}
