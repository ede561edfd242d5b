package sdkevent

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// NormalizeLine normalizes one recorded event. It returns a line that is no JSON
// object unchanged, for the decoder to reject.
//
// A recording has no arrival time and no write key, so no clock is corrected, and
// origin and context.ip stay as recorded. Members that Usher does not read are
// kept if the event then stays within its size limit.
func NormalizeLine(line []byte) []byte {
	var s scanner
	s.reset(finite(line), line)
	var e Event
	var unread object
	err := s.object(func(name []byte) error {
		value, err := e.scanMember(&s, name)
		unread.add(string(name), value)
		return err
	})
	if _, end := s.d.ReadToken(); err != nil || !errors.Is(end, io.EOF) {
		return line
	}
	origin, _ := textOf(e.origin)
	e.Normalize(&Source{Public: origin == rules.OriginPublic, KeepAddress: true})
	out := e.JSON()
	open := out[:len(out)-len("}")]
	switch {
	case string(out) == "{}":
		return unread.close()
	case len(unread) > 0 && len(open)+len(unread) < rules.EventMax:
		return slices.Concat(open, []byte(","), unread[len("{"):], []byte("}"))
	default:
		return out
	}
}

// MayChange reports whether [NormalizeLine] can change the meaning of a line
// that decoded to ev. It lets a reader skip the second pass for most lines: the
// decoder finds names and traits in the same places.
func MayChange(ev *rules.Event) bool { return ev.Timestamp == membership.Never }

// Timestamp returns a message's timestamp as text, or "" if it has none. Like the decoder, it
// also finds a member whose name is written with escapes.
func Timestamp(message []byte) string {
	const wanted = "timestamp"
	if !bytes.Contains(message, []byte(wanted)) && !bytes.Contains(message, []byte(`\u`)) {
		return ""
	}
	var found []byte
	eachMember(message, func(name, value []byte) {
		if memberName(name) == wanted {
			found = value
		}
	})
	if text, ok := textOf(found); ok || isAbsent(found) {
		return text
	}
	return string(found)
}
