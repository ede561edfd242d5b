package rules

import (
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/usher-audiences/usher/rules/membership"
)

// text reads a string. The scanner must be at its opening quote.
func (sc *scanner) text() (string, bool) {
	start := sc.i + 1
	end := membership.PlainEnd(sc.s, start)
	if end < len(sc.s) && sc.s[end] == '"' {
		sc.i = end + 1
		return sc.s[start:end], true
	}
	return sc.textSlow(start, end)
}

// textSlow goes on from the first byte of a string that is an escape or not
// ASCII. Bytes that are not UTF-8 become U+FFFD one by one, as in
// encoding/json.
func (sc *scanner) textSlow(start, i int) (string, bool) {
	buf, from := []byte(nil), start // nil while the text is still verbatim
	for i < len(sc.s) {
		c := sc.s[i]
		switch {
		case c == '"':
			sc.i = i + 1
			if buf == nil {
				return sc.s[start:i], true
			}
			return string(append(buf, sc.s[from:i]...)), true
		case c == '\\':
			buf = append(buf, sc.s[from:i]...)
			sc.i = i
			buf = sc.escape(buf)
			if sc.err != nil {
				return "", false
			}
			i, from = sc.i, sc.i
		case c < ' ':
			sc.i = i
			return "", sc.fail(membership.ReasonNotJSON, "control character in a string")
		case c < utf8.RuneSelf:
			i++
		default:
			r, size := utf8.DecodeRuneInString(sc.s[i:])
			if r == utf8.RuneError && size == 1 {
				buf = utf8.AppendRune(append(buf, sc.s[from:i]...), utf8.RuneError)
				from = i + 1
			}
			i += size
		}
	}
	sc.i = len(sc.s)
	return "", sc.fail(membership.ReasonNotJSON, "unterminated string")
}

// escape appends the character that the escape at sc.i stands for. The result
// is never nil, which would mean "verbatim" to the caller.
func (sc *scanner) escape(buf []byte) []byte {
	if buf == nil {
		buf = make([]byte, 0, 16)
	}
	if sc.i+1 >= len(sc.s) {
		sc.fail(membership.ReasonNotJSON, "unterminated string")
		return buf
	}
	c := sc.s[sc.i+1]
	if c == 'u' {
		return sc.escapeUnicode(buf)
	}
	at := strings.IndexByte(`"\/bfnrt`, c)
	if at < 0 {
		sc.fail(membership.ReasonNotJSON, "unknown escape in a string")
		return buf
	}
	sc.i += 2
	return append(buf, "\"\\/\b\f\n\r\t"[at])
}

func (sc *scanner) escapeUnicode(buf []byte) []byte {
	r, ok := sc.hex4(sc.i)
	if !ok {
		sc.fail(membership.ReasonNotJSON, `expected four hex digits after \u`)
		return buf
	}
	sc.i += 6
	if utf16.IsSurrogate(r) {
		low, ok := sc.hex4(sc.i)
		pair := utf16.DecodeRune(r, low)
		if ok && pair != utf8.RuneError {
			sc.i += 6
		}
		r = pair
	}
	return utf8.AppendRune(buf, r)
}

// hex4 reads \uXXXX at i.
func (sc *scanner) hex4(i int) (rune, bool) {
	if i+6 > len(sc.s) || sc.s[i] != '\\' || sc.s[i+1] != 'u' {
		return 0, false
	}
	var r rune
	for _, c := range []byte(sc.s[i+2 : i+6]) {
		switch {
		case '0' <= c && c <= '9':
			r = r<<4 | rune(c-'0')
		case 'a' <= c && c <= 'f':
			r = r<<4 | rune(c-'a'+10)
		case 'A' <= c && c <= 'F':
			r = r<<4 | rune(c-'A'+10)
		default:
			return 0, false
		}
	}
	return r, true
}
