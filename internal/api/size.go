package api

import (
	"bytes"
	"net/http"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

const (
	// tokensMax bounds the names, values and brackets of a request. Validation takes about 200 bytes for each, however
	// short it is. The largest useful requests have 100,000 addresses, or as many files with their names.
	tokensMax = 300_000
	// nameMax bounds a member's name as it is written, because every error in or below the member repeats it.
	nameMax = 8 << 10
	// invalidBytesMax bounds the bytes that are not UTF-8. Each is decoded as three.
	invalidBytesMax = 1 << 20
)

// checkSize refuses JSON that would take too much memory to decode. It leaves a syntax error to the decoder, which
// finds it before it allocates.
func checkSize(body []byte) error {
	if len(body) <= nameMax {
		return nil
	}
	if invalidBytes(body) > invalidBytesMax {
		return tooLarge("more than %d bytes that are not UTF-8: send it in UTF-8", invalidBytesMax)
	}
	decoder := jsontext.NewDecoder(bytes.NewBuffer(body), jsonv1.DefaultOptionsV1())
	for range tokensMax + 1 {
		var name []byte
		var err error
		within, read := decoder.StackIndex(decoder.StackDepth())
		if within == '{' && read%2 == 0 && decoder.PeekKind() == '"' {
			name, err = decoder.ReadValue()
		} else {
			_, err = decoder.ReadToken()
		}
		if err != nil {
			return nil //nolint:nilerr // the end of the body, or of its valid part
		}
		if len(name) > nameMax {
			return tooLarge("a JSON name of more than %d bytes", nameMax)
		}
	}
	return tooLarge("more than %d JSON names, values and brackets: split it into several", tokensMax)
}

func invalidBytes(text []byte) int {
	if utf8.Valid(text) {
		return 0
	}
	return len(text) - len(bytes.ToValidUTF8(text, nil))
}

func tooLarge(format string, limit int) error {
	return Errorf(http.StatusRequestEntityTooLarge, CodeTooLarge, "the request has "+format, limit)
}
