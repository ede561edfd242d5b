package source

import (
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/rules/membership"
)

// A practice in Phoenix exports an appointment as 09:30, without a zone. By default that becomes 09:30Z, and a rule's
// tz cannot move an instant. The local types leave the Z out. Only a reader knows whether its source had a zone, so
// it says that with [Layout.SetZoneless].

const (
	monthFirstLayout = "1/2/2006"
	dayFirstLayout   = "2/1/2006"
	yearFirstLayout  = "2006/1/2"
	localLayout      = "2006-01-02T15:04:05.999999999"
)

// IsLocalType reports whether a column type keeps times without a zone.
func IsLocalType(kind string) bool {
	return kind == typeLocalTime || kind == typeLocalMDY || kind == typeLocalDMY
}

// localTypeFor returns the local type that can replace a column's type, or "" if none can.
func localTypeFor(kind string) string {
	switch kind {
	case "":
		return typeLocalTime
	case typeDateMDY:
		return typeLocalMDY
	case typeDateDMY:
		return typeLocalDMY
	}
	return ""
}

// appendDate appends a date, or a date and time in UTC, in ISO form.
func appendDate(to []byte, text string, dayFirst bool) ([]byte, bool) {
	if _, err := time.Parse(time.RFC3339, text); err == nil {
		return jsonvalue.AppendText(to, []byte(text)), true
	}
	if dayFirst {
		return appendWritten(to, text, dayFirstLayout, time.RFC3339Nano)
	}
	return appendWritten(to, text, monthFirstLayout, time.RFC3339Nano)
}

// appendLocal appends a date, or a date and time without a zone, in ISO form. A time with an offset stays as it is.
func appendLocal(to []byte, text, kind string) ([]byte, bool) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " ")) // "pm" may follow a narrow space
	if at, ok := membership.ParseDate(text); ok && strings.Contains(text, ":") {
		if strings.ContainsAny(text[len(time.DateOnly):], "+-ZU") {
			return jsonvalue.AppendText(to, []byte(text)), true
		}
		return jsonvalue.AppendFormatted(to, at, localLayout), true
	}
	switch kind {
	case typeLocalMDY:
		return appendWritten(to, text, monthFirstLayout, localLayout)
	case typeLocalDMY:
		return appendWritten(to, text, dayFirstLayout, localLayout)
	}
	return appendWritten(to, text, yearFirstLayout, localLayout)
}

// appendWritten reads a date whose digits may be in the layout numeric. If it has a time, the result is in the layout
// timed. Two-digit years are refused: their century would be a guess.
func appendWritten(to []byte, text, numeric, timed string) ([]byte, bool) {
	text = strings.ReplaceAll(text, ",", "")
	first, rest, _ := strings.Cut(text, " ")
	text = strings.TrimSpace(strings.NewReplacer(".", "/", "-", "/").Replace(first) + " " + rest)
	for _, day := range []string{numeric, yearFirstLayout, "2/Jan/2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006"} {
		if at, err := time.Parse(day, text); err == nil {
			return jsonvalue.AppendText(to, []byte(at.Format(time.DateOnly))), true
		}
		for _, clock := range []string{" 15:04:05", " 15:04", " 3:04:05 PM", " 3:04 PM"} {
			if at, err := time.Parse(day+clock, text); err == nil {
				return jsonvalue.AppendFormatted(to, at, timed), true
			}
		}
	}
	return to, false
}
