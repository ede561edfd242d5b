package source

import (
	"bytes"
	"cmp"
	"iter"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// shape is what the top-level members of a JSON line say about its form.
type shape struct {
	ids              [3][]byte // by [idFields]
	kind, properties []byte    // the members type and properties
	envelope         int       // how many of t, kind and body it has
	enveloped        bool      // it has t and kind
	timed            bool
	text             bool // its properties, context or traits are text
	own              bool // it has a member that no call or envelope has
	custom           bool // one of those is not metadata that Segment adds to a call
	stored           bool // it has a member that only a gateway writes
	exported         bool // it has event_properties
}

func shapeOf(line []byte) (s shape) {
	var hasT, hasKind bool
	for name, value := range Members(line) {
		switch string(name) {
		case "userId":
			s.ids[0] = value
		case "anonymousId":
			s.ids[1] = value
		case "previousId":
			s.ids[2] = value
		case "type":
			s.kind = value
		case "timestamp", "originalTimestamp":
			s.timed = s.timed || value[0] != 'n'
		case "properties":
			s.properties, s.text = value, s.text || value[0] == '"'
		case "context", "traits":
			s.text = s.text || value[0] == '"'
		case "t", "kind", "body":
			s.envelope++
			hasT, hasKind = hasT || name[0] == 't', hasKind || name[0] == 'k'
		case "origin", "verified", "dedupId":
			s.own, s.custom = true, true
			s.stored = s.stored || name[0] == 'd' || string(value) == `"public"`
		case "groupId", "event", "name", "messageId", "sentAt", "receivedAt", "integrations":
		case "channel", "version", "projectId", "writeKey", "_metadata":
			s.own = true
		default:
			s.own, s.custom = true, true
			s.exported = s.exported || string(name) == "event_properties" || string(name) == "eventProperties"
		}
	}
	s.enveloped = hasT && hasKind
	return s
}

// Members yields the names and values of a JSON object; the values are not empty. It does not
// validate, and so takes a fraction of a decoder's time.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) { eachMember(object, yield) }
}

func eachMember(object []byte, yield func(name, value []byte) bool) {
	var name []byte
	depth, value := 0, 0 // value is where the current member's value begins, or 0
	for i := 0; i < len(object); i++ {
		switch b := object[i]; b {
		case '"':
			start, hasEscape := i+1, false
			for i = start; i < len(object) && object[i] != '"'; i++ {
				if object[i] == '\\' {
					hasEscape = true
					i++
				}
			}
			if value == 0 && i < len(object) {
				name = object[start:i]
				if hasEscape {
					name = jsonvalue.Unquoted(object[start-1 : i+1])
				}
			}
		case ':':
			value = cmp.Or(value, i+1)
		case '{', '[':
			depth++
		case ',', '}', ']':
			if depth == 1 && value > 0 {
				if text := bytes.TrimSpace(object[value:i]); len(text) > 0 && !yield(name, text) {
					return
				}
				value = 0
			}
			if b != ',' {
				depth--
			}
		}
	}
}

// valueAt returns the value at a path, or nil. A member's name may have dots itself.
func valueAt(object []byte, path string) jsontext.Value {
	for name, value := range Members(object) {
		rest, ok := strings.CutPrefix(path, string(name))
		switch {
		case ok && rest == "":
			return value
		case ok && rest[0] == '.':
			return valueAt(value, rest[1:])
		}
	}
	return nil
}

// isCall reports whether a line is a Segment-spec call, and no row of a table. In a recording,
// a doubtful line is a call, so that it is judged as it would be live.
func (s *shape) isCall(recorded bool) bool {
	envelopeNamesAreOwn := s.envelope > 0 && !recorded
	own := s.own || envelopeNamesAreOwn
	switch {
	case s.ids[0] == nil && s.ids[1] == nil:
		return recorded && !own
	case s.exported && s.properties == nil:
		return false
	case recorded:
		isFlatTrack := s.properties == nil && s.custom && string(s.kind) == `"track"`
		isTypedCall := s.kind != nil && !isFlatTrack
		return !own || s.stored || isTypedCall
	case s.properties != nil:
		return (s.properties[0] == '{' || s.properties[0] == 'n') && (s.kind != nil || !own)
	}
	switch string(s.kind) {
	case `"page"`, `"screen"`, `"identify"`, `"group"`, `"alias"`:
		return !own
	}
	return false
}

// line returns the event of a JSON object that may be a call, an envelope or a row. If
// columns are named, it is a row.
func (c *eventConverter) line(line []byte, recorded bool) (event, error) {
	if c.EventColumns != (EventColumns{}) {
		return c.row(line)
	}
	s := shapeOf(line)
	if s.enveloped {
		return event{line: line}, nil
	}
	if !s.isCall(recorded) {
		if recorded && !jsontext.Value(line).IsValid() { // the event decoder says why, or accepts it
			return event{line: line}, nil
		}
		return c.row(line)
	}
	e := event{line: line}
	for i, field := range idFields() {
		e.ids[i] = eventID{field, s.ids[i]}
	}
	mayHaveOtherTime := !s.timed && (s.own || bytes.Contains(line, []byte(`At"`)))
	if s.text || mayHaveOtherTime {
		e.line, s.timed = repairCall(line, s.timed)
	}
	e.untimed = !s.timed && s.custom && !s.stored
	return e, nil
}

// repairCall undoes what a passage through a table does to a call: it decodes objects that
// became text, and dates a call that lacks its time by another member.
func repairCall(line []byte, timed bool) (repaired []byte, hasTime bool) {
	var call members
	if json.Unmarshal(line, &call) != nil {
		return line, timed
	}
	changed := false
	for _, name := range [...]string{"properties", "context", "traits"} {
		if value := call[name]; value.Kind() == '"' && objectOf(value) != nil {
			call[name], changed = jsonvalue.Unquoted(value), true
		}
	}
	if !timed {
		if at := timeOfCall(line); at != nil {
			call["timestamp"] = eventTime(at)
			changed = true
			timed = true
		}
	}
	if !changed {
		return line, timed
	}
	return encodeMembers(call), timed
}

// timeOfCall returns the best time among the members of a call, or nil.
func timeOfCall(line []byte) jsontext.Value {
	r, field := eventRow{columns: objectOf(line), fields: members{}}, timeField()
	r.index()
	if r.names["receivedat"] != "" {
		delete(r.names, "sentat") // the sender's clock may be wrong
	}
	if guess := r.guess(&field); guess != "" {
		return r.columns[guess]
	}
	r.take(&field)
	return r.fields[field.name]
}
