package rules

import (
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// depthMax bounds the nesting of a message: the outermost object is depth 1.
const depthMax = 32

// scanner reads JSON text once, from front to back. It accepts what
// encoding/json accepts, except that nesting is bounded and that a number
// beyond float64 is an error. A literal NaN or Infinity, which producers do
// send, is told apart from other syntax errors.
//
// The first error sticks; every method returns false from then on. Text
// without escapes is returned as a part of the input, without a copy.
type scanner struct {
	s     string
	i     int
	depth int
	err   *membership.Rejection
}

func (sc *scanner) fail(reason, detail string) bool {
	if reason == membership.ReasonNotJSON && sc.i >= len(sc.s) {
		detail = "the JSON is cut off"
	}
	if sc.err == nil {
		sc.err = &membership.Rejection{Reason: reason, Detail: detail + " at byte " + strconv.Itoa(sc.i)}
	}
	return false
}

// peek skips white space and returns the next byte, 0 at the end.
func (sc *scanner) peek() byte {
	if sc.i < len(sc.s) && sc.s[sc.i] > ' ' {
		return sc.s[sc.i]
	}
	return sc.peekSlow()
}

func (sc *scanner) peekSlow() byte {
	for sc.i < len(sc.s) {
		switch c := sc.s[sc.i]; c {
		case ' ', '\t', '\n', '\r':
			sc.i++
		default:
			return c
		}
	}
	return 0
}

// rest skips white space and returns the unread text.
func (sc *scanner) rest() string {
	sc.peek()
	return sc.s[sc.i:]
}

// open enters an object or array and reports whether it has a first member. After false, sc.err distinguishes
// an empty one from an error.
func (sc *scanner) open(closing byte) bool {
	sc.depth++
	if sc.depth > depthMax {
		return sc.fail(membership.ReasonTooDeep, "nested deeper than "+strconv.Itoa(depthMax))
	}
	sc.i++
	if sc.peek() == closing {
		sc.i++
		sc.depth--
		return false
	}
	return true
}

// more reports whether another member follows, past the comma; at the closing
// byte it leaves the object or array.
func (sc *scanner) more(closing byte) bool {
	if sc.err != nil {
		return false
	}
	switch sc.peek() {
	case ',':
		sc.i++
		return true
	case closing:
		sc.i++
		sc.depth--
		return false
	default:
		return sc.fail(membership.ReasonNotJSON, "expected , or "+string(closing))
	}
}

// name reads a member's name and the colon.
func (sc *scanner) name() (string, bool) {
	if start := sc.i + 1; start < len(sc.s) && sc.s[sc.i] == '"' {
		end := membership.PlainEnd(sc.s, start)
		if end+1 < len(sc.s) && sc.s[end] == '"' && sc.s[end+1] == ':' {
			sc.i = end + 2
			return sc.s[start:end], true
		}
	}
	return sc.nameSlow()
}

// nameSlow reads a name that needs unescaping, is not ASCII, or has white space around it.
func (sc *scanner) nameSlow() (string, bool) {
	if sc.peek() != '"' {
		return "", sc.fail(membership.ReasonNotJSON, "expected a name in double quotes")
	}
	name, ok := sc.text()
	if !ok {
		return "", false
	}
	if sc.peek() != ':' {
		return "", sc.fail(membership.ReasonNotJSON, "expected : after a name")
	}
	sc.i++
	return name, true
}

// failLiteral fails at a scalar that is not valid JSON.
func (sc *scanner) failLiteral(start int) bool {
	rest := strings.TrimPrefix(sc.s[start:], "-")
	if strings.HasPrefix(rest, "NaN") || strings.HasPrefix(rest, "Infinity") {
		return sc.fail(membership.ReasonBadNumber, "NaN or Infinity")
	}
	return sc.fail(membership.ReasonNotJSON, "expected a value")
}

// literal reads true, false or null.
func (sc *scanner) literal(word string) bool {
	if !strings.HasPrefix(sc.s[sc.i:], word) {
		return sc.failLiteral(sc.i)
	}
	sc.i += len(word)
	return true
}

// skip validates one value without decoding it.
func (sc *scanner) skip() bool {
	switch c := sc.peek(); c {
	case '{':
		for ok := sc.open('}'); ok; ok = sc.more('}') {
			if _, named := sc.name(); !named || !sc.skip() {
				return false
			}
		}
		return sc.err == nil
	case '[':
		for ok := sc.open(']'); ok; ok = sc.more(']') {
			if !sc.skip() {
				return false
			}
		}
		return sc.err == nil
	case '"':
		_, ok := sc.text()
		return ok
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		_, ok := sc.number()
		return ok
	default:
		return sc.word(c)
	}
}

// word reads true, false or null, of which c is the first byte.
func (sc *scanner) word(c byte) bool {
	switch c {
	case 't':
		return sc.literal("true")
	case 'f':
		return sc.literal("false")
	case 'n':
		return sc.literal("null")
	default:
		return sc.failLiteral(sc.i)
	}
}

// value reads one value into v, which must be zero.
func (sc *scanner) value(v *value) (ok bool) {
	switch c := sc.peek(); c {
	case '"':
		v.kind = textValue
		v.text, ok = sc.text()
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		from := sc.i
		v.kind = numberValue
		v.number, ok = sc.float()
		if ok && sc.i-from > exactDigits {
			v.text = numberDigits(sc.s[from:sc.i], v.number)
		}
	case '{', '[':
		*v = valueOf(sc.plain())
		ok = sc.err == nil
	default:
		v.truth = c == 't'
		if c != 'n' {
			v.kind = boolValue
		}
		ok = sc.word(c)
	}
	return ok
}

// plain reads one value into the types of encoding/json.
func (sc *scanner) plain() any {
	switch sc.peek() {
	case '{':
		object := map[string]any{}
		for ok := sc.open('}'); ok; ok = sc.more('}') {
			name, named := sc.name()
			if !named {
				return nil
			}
			object[name] = sc.plain()
		}
		return object
	case '[':
		list := []any{}
		for ok := sc.open(']'); ok; ok = sc.more(']') {
			list = append(list, sc.plain())
		}
		return list
	default:
		var v value
		sc.value(&v)
		return v.plain()
	}
}

// The following functions read the first value of validated JSON text. Empty text stands for a missing value.

// memberAt returns the text from the value of an object's last member of that name on.
func memberAt(object, name string) (text string) {
	sc := scanner{s: object}
	if sc.peek() != '{' {
		return ""
	}
	for ok := sc.open('}'); ok; ok = sc.more('}') {
		if member, _ := sc.name(); member == name {
			text = sc.rest()
		}
		sc.skip()
	}
	return text
}

func valueAt(text string) (v value) {
	if text != "" {
		sc := scanner{s: text}
		sc.value(&v)
	}
	return v
}

// objectAt returns nil if the value is no object.
func objectAt(text string) map[string]any {
	object, _ := valueAt(text).more.(map[string]any)
	return object
}

// textAt returns "" if the value is no string.
func textAt(text string) string {
	if !strings.HasPrefix(text, `"`) {
		return ""
	}
	return valueAt(text).text
}
