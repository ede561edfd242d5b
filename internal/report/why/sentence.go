package why

import (
	"fmt"
	"strings"
	"time"
)

// Part is a piece of a sentence: text, or an instant, which each client writes in its reader's time zone.
type Part struct {
	Text string `json:"text,omitempty"`
	At   int64  `json:"at,omitempty" doc:"Unix milliseconds."`
}

// Sentence is a text with instants.
type Sentence []Part

// instant is a time in Unix milliseconds, as an argument of say.
type instant int64

// say replaces each {} of a format with an argument. The format must be a constant, so that users' text stays text.
func say(format string, args ...any) (s Sentence) {
	for i, text := range strings.Split(format, "{}") {
		if i > 0 {
			s = s.with(args[i-1])
		}
		s = s.with(text)
	}
	return s
}

func (s Sentence) with(arg any) Sentence {
	switch arg := arg.(type) {
	case instant:
		return append(s, Part{At: int64(arg)})
	case time.Time:
		return append(s, Part{At: arg.UnixMilli()})
	case Sentence:
		return append(s, arg...)
	}
	if text := fmt.Sprint(arg); text != "" {
		return append(s, Part{Text: text})
	}
	return s
}

// In returns the sentence with its instants in a time zone.
func (s Sentence) In(zone *time.Location) string {
	var b strings.Builder
	for _, p := range s {
		b.WriteString(p.Text)
		if p.At != 0 {
			b.WriteString(time.UnixMilli(p.At).In(zone).Format("2006-01-02 15:04:05 MST"))
		}
	}
	return b.String()
}
