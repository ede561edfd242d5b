package membership

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/bits"
	"strconv"
	"time"
	"unicode/utf8"
)

// AppendJSON appends the transition as SPEC.md, "Transitions", shows it.
func (p *Published) AppendJSON(dst []byte) []byte { return (*Encoder)(nil).Append(dst, p) }

// AppendJSONKeyFirst appends a simulated transition: the same members except id, of which key, audience, n,
// type, at and cause come first.
func (p *Published) AppendJSONKeyFirst(dst []byte) []byte {
	return (*Encoder)(nil).AppendKeyFirst(dst, p)
}

// Append is [Published.AppendJSON] with the encoder's cache.
func (e *Encoder) Append(dst []byte, p *Published) []byte {
	dst = appendQuoted(append(dst, `{"type":`...), p.Kind.String())
	dst = append(p.appendID(append(dst, `,"id":"`...)), '"')
	dst = p.appendLive(dst)
	dst = appendQuoted(append(dst, `,"audience":`...), string(p.Audience))
	dst = strconv.AppendUint(append(dst, `,"version":`...), p.Version, 10)
	dst = appendQuoted(append(dst, `,"key":`...), string(p.Key))
	dst = p.appendIDs(dst)
	dst = strconv.AppendUint(append(dst, `,"n":`...), p.N, 10)
	dst = p.appendPosition(dst)
	dst = appendInstant(append(dst, `,"at":`...), p.Position.At)
	dst = appendQuoted(append(dst, `,"cause":`...), string(p.Cause))
	dst = appendMember(dst, `,"mergedWith":`, string(p.MergedWith))
	return p.appendRest(dst, e)
}

// AppendKeyFirst is [Published.AppendJSONKeyFirst] with the encoder's cache.
func (e *Encoder) AppendKeyFirst(dst []byte, p *Published) []byte {
	dst = appendQuoted(append(dst, `{"key":`...), string(p.Key))
	dst = appendQuoted(append(dst, `,"audience":`...), string(p.Audience))
	dst = strconv.AppendUint(append(dst, `,"n":`...), p.N, 10)
	dst = appendQuoted(append(dst, `,"type":`...), p.Kind.String())
	dst = appendInstant(append(dst, `,"at":`...), p.Position.At)
	dst = appendQuoted(append(dst, `,"cause":`...), string(p.Cause))
	dst = p.appendLive(dst)
	dst = appendMember(dst, `,"mergedWith":`, string(p.MergedWith))
	dst = strconv.AppendUint(append(dst, `,"version":`...), p.Version, 10)
	dst = p.appendPosition(p.appendIDs(dst))
	return p.appendRest(dst, e)
}

func (t *Transition) appendLive(dst []byte) []byte {
	return strconv.AppendBool(append(dst, `,"live":`...), t.Live())
}

func (p *Published) appendIDs(dst []byte) []byte {
	dst = appendMember(dst, `,"scope":`, p.Scope)
	dst = appendMember(dst, `,"userId":`, p.UserID)
	dst = appendMember(dst, `,"anonymousId":`, p.AnonymousID)
	return appendMember(dst, `,"sessionId":`, p.SessionID)
}

func (p *Published) appendPosition(dst []byte) []byte {
	dst = append(dst, `,"position":"`...)
	return append(p.Position.append(dst), '"')
}

// append appends the text of [Position.String].
func (p Position) append(dst []byte) []byte {
	dst = strconv.AppendInt(dst, p.At, 10)
	dst = strconv.AppendUint(append(dst, '-'), p.Seq, 10)
	return strconv.AppendInt(append(dst, '-'), int64(p.Order), 10)
}

// appendRest appends the members from event on, and ends the object.
func (p *Published) appendRest(dst []byte, e *Encoder) []byte {
	if p.MessageID != "" || p.EventName != "" {
		dst = append(dst, `,"event":{`...)
		from := len(dst)
		dst = appendMember(dst, `"messageId":`, p.MessageID)
		if len(dst) > from && p.EventName != "" {
			dst = append(dst, ',')
		}
		dst = append(appendMember(dst, `"name":`, p.EventName), '}')
	}
	dst = append(dst, `,"expiresAt":`...)
	if p.ExpiresAt == Never {
		dst = append(dst, `null`...)
	} else {
		dst = appendInstant(dst, p.ExpiresAt)
	}
	dst = append(dst, `,"because":[`...)
	for i := range p.Because {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = p.Because[i].append(dst, e)
	}
	dst = p.appendData(append(dst, ']'))
	if p.Imported {
		dst = append(dst, `,"imported":true`...)
	}
	if p.Shadow {
		dst = append(dst, `,"shadow":true`...)
	}
	return append(dst, '}')
}

func (r *Reason) append(dst []byte, e *Encoder) []byte {
	dst = appendQuoted(append(dst, `{"condition":`...), r.Condition)
	dst = e.appendObserved(append(dst, `,"observed":`...), r.Observed)
	dst = appendQuoted(append(dst, `,"needs":`...), r.Needs)
	dst = strconv.AppendBool(append(dst, `,"true":`...), r.True)
	if r.Inexact {
		dst = append(dst, `,"inexact":true`...)
	}
	if r.Decisive {
		dst = append(dst, `,"decisive":true`...)
	}
	if r.Negated {
		dst = append(dst, `,"negated":true`...)
	}
	return append(dst, '}')
}

// appendMember appends a string member unless it is empty. name must include the colon.
func appendMember(dst []byte, name, value string) []byte {
	if value == "" {
		return dst
	}
	return appendQuoted(append(dst, name...), value)
}

// appendInstant appends an instant as a JSON string.
func appendInstant(dst []byte, ms int64) []byte {
	return append(appendTime(append(dst, '"'), ms), '"')
}

// appendTime appends an instant in the form wireTime.
func appendTime(dst []byte, ms int64) []byte {
	if ms < 0 || ms > TimeMax {
		return time.UnixMilli(ms).UTC().AppendFormat(dst, wireTime)
	}
	const day = 24 * 60 * 60 * 1000
	year, month, date := time.UnixMilli(ms).UTC().Date()
	rest := int(ms % day)
	dst = append(appendTwo(appendTwo(dst, year/100), year%100), '-')
	dst = append(appendTwo(dst, int(month)), '-')
	dst = append(appendTwo(dst, date), 'T')
	dst = append(appendTwo(dst, rest/3_600_000), ':')
	dst = append(appendTwo(dst, rest/60_000%60), ':')
	dst = append(appendTwo(dst, rest/1000%60), '.')
	return append(dst, byte('0'+rest/100%10), byte('0'+rest/10%10), byte('0'+rest%10), 'Z')
}

func appendTwo(dst []byte, n int) []byte { return append(dst, byte('0'+n/10), byte('0'+n%10)) }

// appendQuoted appends a JSON string. Most text is plain.
func appendQuoted(dst []byte, s string) []byte {
	if PlainEnd(s, 0) < len(s) {
		return AppendEncoded(dst, s)
	}
	return append(append(append(dst, '"'), s...), '"')
}

func appendPlain(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, `null`...)
	case bool:
		return strconv.AppendBool(dst, v)
	case int:
		return strconv.AppendInt(dst, int64(v), 10)
	case string:
		return appendQuoted(dst, v)
	}
	return AppendEncoded(dst, v)
}

// AppendEncoded appends v with encoding/json, without escaping <, > and &, so that "needs":">= 3" stays
// readable. A value that JSON cannot represent, such as an infinite sum, is written as a string.
func AppendEncoded(dst []byte, v any) []byte {
	b := bytes.NewBuffer(dst)
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return appendQuoted(dst, fmt.Sprint(v))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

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
		flags &= highBits
		if flags != 0 {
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
