package membership

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Published is a transition as published, with its number n in the membership record.
type Published struct {
	Transition
	N uint64
}

// Clone returns a copy that shares no memory that the transition's owner may reuse.
func (p *Published) Clone() Published {
	out := *p
	out.Because = slices.Clone(p.Because)
	return out
}

// wireTime is the form of every instant on the wire: RFC 3339, UTC, with
// milliseconds.
const wireTime = "2006-01-02T15:04:05.000Z"

// FormatTime writes an instant in Unix milliseconds as RFC 3339, UTC, with
// milliseconds.
func FormatTime(ms int64) string {
	var buf [len(wireTime)]byte
	return string(appendTime(buf[:0], ms))
}

// ParseTime parses an event's timestamp, from 1970 to 9999, and truncates it to Unix milliseconds.
//
// It accepts RFC 3339 and its common variants: a blank for the T or before the offset, no offset or "UTC", an
// offset without its colon or minutes, and no seconds. It also accepts Unix time, in which ten digits are
// seconds and thirteen are milliseconds.
func ParseTime(s string) (ms int64, err error) {
	if ms, ok := plainInstant(s); ok {
		return ms, nil
	}
	if ms, ok := parseUnixTime(s); ok {
		return ms, nil
	}
	complete := completeInstant(s)
	if ms, ok := plainInstant(complete); ok {
		return ms, nil
	}
	t, ok := parseInstant(complete)
	if !ok {
		return 0, fmt.Errorf("not RFC 3339: %q", s)
	}
	ms = t.UnixMilli()
	if ms < 0 || ms > TimeMax {
		return 0, fmt.Errorf("outside the years 1970 to 9999: %q", s)
	}
	return ms, nil
}

// String writes the position as <at>-<seq>-<order>, the form of the
// Usher-Position header.
func (p Position) String() string {
	var buf [48]byte
	return string(p.append(buf[:0]))
}

// ParsePosition parses the output of [Position.String].
func ParsePosition(s string) (Position, error) {
	at, rest, _ := strings.Cut(s, "-")
	seq, order, ok := strings.Cut(rest, "-")
	var p Position
	var errs [3]error
	p.At, errs[0] = strconv.ParseInt(at, 10, 64)
	p.Seq, errs[1] = strconv.ParseUint(seq, 10, 64)
	p.Order, errs[2] = strconv.Atoi(order)
	if !ok || errs[0] != nil || errs[1] != nil || errs[2] != nil || p.Order < 0 {
		return Position{}, fmt.Errorf("position %q: expected <at in ms>-<log seq>-<order>", s)
	}
	return p, nil
}

// ID returns the transition's id: 32 hexadecimal digits of a hash of its audience, position and key. Receivers
// store it to deduplicate, so the formula must not change.
func (t *Transition) ID() string { return string(t.appendID(nil)) }

func (t *Transition) appendID(dst []byte) []byte {
	text := append(make([]byte, 0, 192), t.Audience...)
	text = t.Position.append(append(text, ' '))
	sum := sha256.Sum256(append(append(text, ' '), t.Key...))
	return hex.AppendEncode(dst, sum[:16])
}

// Complete returns a transition's JSON with the members id and live, which earlier releases did not store. It returns
// data itself if that has both or is not a transition.
func Complete(data []byte) []byte {
	const idLength = 32
	if rest, ok := cutBeforeID(data); ok && len(rest) > idLength && bytes.HasPrefix(rest[idLength:], []byte(`","live":`)) {
		return data
	}
	var w struct {
		Live     *bool `json:"live"`
		Cause    Cause `json:"cause"`
		Imported bool  `json:"imported"`
	}
	data = WithID(data)
	if json.Unmarshal(data, &w) != nil || w.Live != nil || w.Cause == "" {
		return data
	}
	t := Transition{Cause: w.Cause, Imported: w.Imported}
	out := slices.Clone(data[:bytes.LastIndexByte(data, '}')])
	return append(t.appendLive(out), '}')
}

// cutBeforeID returns the JSON from the id's first digit on, if it begins as [Encoder.Append] writes it.
func cutBeforeID(data []byte) (rest []byte, found bool) {
	rest, found = bytes.CutPrefix(data, []byte(`{"type":"entered","id":"`))
	if found {
		return rest, true
	}
	return bytes.CutPrefix(data, []byte(`{"type":"exited","id":"`))
}

// WithID returns a transition's JSON with the member id, which earlier releases did not store. It returns
// data itself if that has an id or is not a transition.
func WithID(data []byte) []byte {
	if _, found := cutBeforeID(data); found {
		return data
	}
	var w struct {
		ID       string      `json:"id"`
		Audience AudienceKey `json:"audience"`
		Key      UserKey     `json:"key"`
		Position string      `json:"position"`
	}
	if json.Unmarshal(data, &w) != nil || w.ID != "" {
		return data
	}
	position, err := ParsePosition(w.Position)
	if err != nil {
		return data
	}
	t := Transition{Audience: w.Audience, Key: w.Key, Position: position}
	out := slices.Concat(data[:bytes.LastIndexByte(data, '}')], []byte(`,"id":"`))
	return append(t.appendID(out), `"}`...)
}

// wireTransition is the JSON form; the order of its fields is the order on
// the wire.
type wireTransition struct {
	Type        string      `json:"type"`
	ID          string      `json:"id"`
	Live        bool        `json:"live" doc:"False if a change of definitions, old data or a repair caused it."`
	Audience    AudienceKey `json:"audience"`
	Version     uint64      `json:"version"`
	Key         UserKey     `json:"key"`
	Scope       string      `json:"scope,omitempty"`
	UserID      string      `json:"userId,omitempty"`
	AnonymousID string      `json:"anonymousId,omitempty"`
	SessionID   string      `json:"sessionId,omitempty"`
	N           uint64      `json:"n"`
	Position    string      `json:"position"`
	At          string      `json:"at"`
	Cause       Cause       `json:"cause"`
	MergedWith  UserKey     `json:"mergedWith,omitempty"`
	Event       *wireEvent  `json:"event,omitempty"`
	ExpiresAt   *string     `json:"expiresAt"`
	Because     []Reason    `json:"because"`
	Data        Values      `json:"data,omitempty"`
	Inexact     []string    `json:"inexact,omitempty"`
	Omitted     []string    `json:"omitted,omitempty"`
	Imported    bool        `json:"imported,omitempty"`
	Shadow      bool        `json:"shadow,omitempty"`
}

type wireEvent struct {
	MessageID string `json:"messageId,omitempty"`
	Name      string `json:"name,omitempty"`
}

// MarshalJSON writes the transition as SPEC.md, "Transitions", shows it. Call
// it directly: json.Marshal would write <, > and & as escapes.
func (p Published) MarshalJSON() ([]byte, error) {
	const usual = 512
	return p.AppendJSON(make([]byte, 0, usual)), nil
}

// UnmarshalJSON parses the output of [Published.MarshalJSON].
func (p *Published) UnmarshalJSON(data []byte) error {
	var w wireTransition
	if err := json.Unmarshal(data, &w); err != nil {
		return err
	}
	*p = Published{N: w.N, Transition: Transition{
		Audience: w.Audience, Version: w.Version, Key: w.Key, Scope: w.Scope, UserID: w.UserID,
		AnonymousID: w.AnonymousID, SessionID: w.SessionID, Cause: w.Cause, MergedWith: w.MergedWith,
		Because: w.Because, Shadow: w.Shadow, Imported: w.Imported, ExpiresAt: Never,
		Data: w.Data, Inexact: w.Inexact, Omitted: w.Omitted,
	}}
	var err error
	if p.Kind, err = parseKind(w.Type); err != nil {
		return err
	}
	if p.Position, err = ParsePosition(w.Position); err != nil {
		return err
	}
	if w.Event != nil {
		p.MessageID, p.EventName = w.Event.MessageID, w.Event.Name
	}
	if w.ExpiresAt != nil {
		at, err := time.Parse(time.RFC3339, *w.ExpiresAt)
		if err != nil {
			return fmt.Errorf("expiresAt: %w", err)
		}
		p.ExpiresAt = at.UnixMilli()
	}
	return nil
}

func parseKind(word string) (TransitionKind, error) {
	switch word {
	case Entered.String():
		return Entered, nil
	case Exited.String():
		return Exited, nil
	default:
		return NoTransition, fmt.Errorf("transition type %q: expected entered or exited", word)
	}
}

// Standing summarizes the latest transition of a membership record.
type Standing struct {
	N        uint64
	Kind     TransitionKind
	Position Position
	Cause    Cause
}

// ParseStanding parses only those fields from the output of [Published.MarshalJSON].
func ParseStanding(data []byte) (Standing, error) {
	var w struct {
		Type     string `json:"type"`
		N        uint64 `json:"n"`
		Position string `json:"position"`
		Cause    Cause  `json:"cause"`
	}
	if err := json.Unmarshal(data, &w); err != nil {
		return Standing{}, err
	}
	kind, err := parseKind(w.Type)
	if err != nil {
		return Standing{}, err
	}
	position, err := ParsePosition(w.Position)
	return Standing{w.N, kind, position, w.Cause}, err
}

// JSONType returns a struct type with the fields that [Published.MarshalJSON] writes,
// for generating a schema.
func (Published) JSONType() reflect.Type { return reflect.TypeFor[wireTransition]() }
