package rules

import (
	"bytes"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules/membership"
)

// SenderOf reads the key and the timestamp of an event or trait update that may be invalid:
// too large, too deep, cut short or malformed elsewhere. It detects the encoding. The key is
// empty and the timestamp [membership.Never] if they cannot be read. For a valid message
// both are what the decoders return.
func SenderOf(payload []byte) (key membership.UserKey, timestamp int64) {
	var s sender
	if len(payload) > 0 && isMap(payload[0]) {
		s.readMessagePack(payload)
	} else {
		s.readJSON(string(payload))
	}
	timestamp, err := membership.ParseTime(s.timestamp)
	if err != nil {
		timestamp = membership.Never
	}
	for _, id := range [...]string{s.userID, s.anonymousID} {
		if id != "" && len(id) <= userKeyMax {
			return membership.UserKey(id), timestamp
		}
	}
	return "", timestamp
}

// sender holds the top-level members that [SenderOf] needs.
type sender struct{ userID, anonymousID, timestamp string }

// member returns where a member's value goes, nil if it is not needed.
func (s *sender) member(name string) *string {
	switch name {
	case "userId":
		return &s.userID
	case "anonymousId":
		return &s.anonymousID
	case "timestamp":
		return &s.timestamp
	default:
		return nil
	}
}

// idText returns the JSON string or number at the start of text, and otherwise "".
func idText(text string) (id string) {
	x := extractor{sc: scanner{s: text}}
	if c := x.sc.peek(); c == '{' || c == '[' || !x.readID(&id) {
		return ""
	}
	return id
}

// readJSON follows only quotes and brackets, so that no fault between them stops it.
func (s *sender) readJSON(body string) {
	for i, depth := 0, 0; i < len(body); i++ {
		switch body[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			start := i
			i = closingQuote(body, i)
			if depth != 1 || i >= len(body) {
				continue
			}
			if value, named := strings.CutPrefix(strings.TrimLeft(body[i+1:], " \t\r\n"), ":"); named {
				if to := s.member(idText(body[start : i+1])); to != nil {
					*to = idText(value)
				}
			}
		}
	}
}

// closingQuote returns the index of the quote that ends the string at i, or one past the text.
func closingQuote(text string, i int) int {
	for i++; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// readMessagePack reads the members of a map up to the first malformed one.
func (s *sender) readMessagePack(payload []byte) {
	r := bytes.NewReader(payload)
	d := msgpack.NewDecoder(r)
	next := func() (value []byte, ok bool) {
		from := len(payload) - r.Len()
		ok = skipValue(d)
		return payload[from : len(payload)-r.Len()], ok
	}
	text := func(value []byte) string {
		body, _ := transcode(value, membership.MessagePack) // empty if it is invalid
		return idText(body)
	}
	members, _ := d.DecodeMapLen() // none if it is cut short
	for range members {
		name, named := next()
		value, whole := next()
		if !named || !whole {
			return
		}
		if to := s.member(text(name)); to != nil && string(value) != undefinedValue {
			*to = text(value)
		}
	}
}

// skipValue passes over one value of any depth, without recursion.
func skipValue(d *msgpack.Decoder) bool {
	for left := 1; left > 0; left-- {
		n := 0
		c, err := d.PeekCode()
		switch {
		case err != nil:
		case isMap(c):
			n, err = d.DecodeMapLen()
			n *= 2
		case isList(c):
			n, err = d.DecodeArrayLen()
		default:
			err = d.Skip()
		}
		if err != nil {
			return false
		}
		left += n
	}
	return true
}
