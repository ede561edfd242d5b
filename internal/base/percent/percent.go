// Package percent decodes URLs as browsers do. Package net/url refuses some that they send, such as /sale-50%-off.
package percent

import "strconv"

// Decode decodes each %XX once. It keeps a percent sign that begins no escape, and a plus sign.
func Decode(text string) string {
	decoded := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if code, err := strconv.ParseUint(text[i+1:i+3], 16, 8); err == nil {
				c = byte(code)
				i += 2
			}
		}
		decoded = append(decoded, c)
	}
	return string(decoded)
}
