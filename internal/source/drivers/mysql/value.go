package mysql

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// mysqlKind returns how values of a type are written. BOOLEAN is a TINYINT there,
// so it stays 0 or 1.
func mysqlKind(name string) func(to, text []byte) []byte {
	switch strings.TrimPrefix(name, "UNSIGNED ") {
	case "TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT", "DECIMAL", "FLOAT", "DOUBLE", "YEAR":
		return appendZeroFilled
	case "DATE", "DATETIME", "TIMESTAMP":
		return appendMySQLInstant
	case "JSON":
		return jsonvalue.AppendJSON
	case "BIT":
		return appendBits
	case "SET":
		return appendSet
	default:
		return jsonvalue.AppendText
	}
}

// mysqlKey returns the user id in a key column. A BINARY(16) is a UUID unless it is
// printable text; other bytes that are not UTF-8 are written in hexadecimal.
func mysqlKey(typeName string, key []byte) []byte {
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	switch {
	case strings.HasSuffix(typeName, "BINARY") && len(key) == 16 && bytes.ContainsFunc(key, unprintable):
		return fmt.Appendf(nil, "%x-%x-%x-%x-%x", key[:4], key[4:6], key[6:8], key[8:10], key[10:])
	case !utf8.Valid(key):
		return hex.AppendEncode(nil, key)
	}
	return key
}

// appendZeroFilled appends a number without the leading zeros of a ZEROFILL column.
func appendZeroFilled(to, text []byte) []byte {
	for len(text) > 1 && text[0] == '0' && '0' <= text[1] && text[1] <= '9' {
		text = text[1:]
	}
	return jsonvalue.AppendNumber(to, text)
}

func appendMySQLInstant(to, text []byte) []byte {
	if bytes.HasPrefix(text, []byte("0000-00-00")) { // how MySQL writes that there is none
		return jsonvalue.AppendNull(to)
	}
	return jsonvalue.AppendInstant(to, text, "2006-01-02 15:04:05.999999999")
}

// appendBits appends up to 64 bits as a number.
func appendBits(to, text []byte) []byte {
	var n uint64
	for _, b := range text {
		n = n<<8 | uint64(b)
	}
	return strconv.AppendUint(to, n, 10)
}

// appendSet appends the members of a SET, which cannot contain commas, as a list.
func appendSet(to, text []byte) []byte {
	to = append(to, '[')
	for i, member := range bytes.FieldsFunc(text, func(r rune) bool { return r == ',' }) {
		if i > 0 {
			to = append(to, ',')
		}
		to = jsonvalue.AppendText(to, member)
	}
	return append(to, ']')
}
