package membership

import (
	"math/bits"
	"unicode/utf8"
)

// Constants for testing eight bytes at a time: each repeats one byte across a word.
const (
	everyByte   = 0x0101010101010101
	highBits    = 0x80 * everyByte
	quoteFlip   = 0x02 * everyByte // maps the quote, 0x22, to 0x20, and keeps control characters below 0x20
	belowQuote  = 0x21 * everyByte
	everyEscape = '\\' * everyByte
)

// PlainEnd returns the index of the first byte from i on that is a quote, a backslash, a control character or
// not ASCII, or len(s) if there is none. It tests eight bytes at a time: a subtraction borrows into the high
// bit of each smaller byte, and the first byte flagged that way is never a false positive.
func PlainEnd(s string, i int) int {
	for ; i < len(s)-7; i += 8 {
		w := uint64(s[i]) | uint64(s[i+1])<<8 | uint64(s[i+2])<<16 | uint64(s[i+3])<<24 |
			uint64(s[i+4])<<32 | uint64(s[i+5])<<40 | uint64(s[i+6])<<48 | uint64(s[i+7])<<56
		flags := ((w ^ quoteFlip) - belowQuote) | ((w ^ everyEscape) - everyByte) | w
		if flags &= highBits; flags != 0 {
			return i + bits.TrailingZeros64(flags)/8
		}
	}
	for ; i < len(s); i++ {
		if c := s[i]; c == '"' || c == '\\' || c < ' ' || c >= utf8.RuneSelf {
			break
		}
	}
	return i
}
