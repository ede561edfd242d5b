package source

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// eventFields lists, for each field of an event, the columns that supply it, best first.
// Columns are matched without case and underscores.
func eventFields() [][]string {
	return [][]string{
		{"type", "type"},
		{"userId", "userid"},
		{"anonymousId", "anonymousid"},
		{"previousId", "previousid"},
		{"groupId", "groupid"},
		{"messageId", "messageid", "eventid", "id"},
		{"event", "eventtext", "event", "eventname"},
		{"timestamp", "timestamp", "eventtimestamp", "eventtime", "originaltimestamp", "sentat", "receivedat"},
		{"properties", "properties"},
		{"context", "context"},
		{"traits", "traits"},
	}
}

type members = map[string]jsontext.Value

// EventColumns names the columns of an event table. An empty field takes the conventional ones.
type EventColumns struct {
	UserID, AnonymousID, Timestamp, MessageID, Event string
	// Name makes every row a track call of that name.
	Name string
}

// Event turns a row of an event table into a Segment-spec event. Columns such as user_id,
// event_text, timestamp and id become its fields, context_* columns its context, and the
// rest its properties, or its traits if it is an identify call. A row without a type
// is a track call. Properties, context and traits may be JSON text.
func Event(row []byte) ([]byte, error) {
	var columns members
	if err := json.Unmarshal(row, &columns); err != nil {
		return nil, fmt.Errorf("not a JSON object: %w", err)
	}
	return new(EventColumns).event(columns)
}

// Line is [Event] with named columns. If none is named, a row that already is a line of an
// event log stays as it is.
func (c *EventColumns) Line(row []byte) ([]byte, error) {
	var columns members
	if err := json.Unmarshal(row, &columns); err != nil {
		return nil, fmt.Errorf("not a JSON object: %w", err)
	}
	if *c == (EventColumns{}) && isLogLine(columns) {
		return row, nil
	}
	return c.event(columns)
}

// isLogLine reports whether a row is a Segment-spec call, or the envelope of one.
func isLogLine(columns members) bool {
	if columns["kind"] != nil && columns["t"] != nil {
		return true
	}
	if columns["userId"] == nil && columns["anonymousId"] == nil {
		return false
	}
	if properties := columns["properties"]; properties != nil {
		return (properties.Kind() == '{' || properties.Kind() == 'n') && (columns["type"] != nil || !hasOwnColumns(columns))
	}
	calls := []string{`"page"`, `"screen"`, `"identify"`, `"group"`, `"alias"`}
	return slices.Contains(calls, string(columns["type"])) && !hasOwnColumns(columns)
}

// hasOwnColumns reports whether a row has columns that are no members of a call.
func hasOwnColumns(columns members) bool {
	for name := range columns {
		switch name {
		case "type", "userId", "anonymousId", "previousId", "groupId", "event", "name", "properties", "context", "traits",
			"messageId", "timestamp", "originalTimestamp", "sentAt", "receivedAt", "integrations":
		default:
			return true
		}
	}
	return false
}

// takeNamed moves the named columns out of a row, by the fields that they supply. Names
// match in any letter case.
func (c *EventColumns) takeNamed(columns members) (members, error) {
	named := members{}
	if c.Name != "" {
		named["type"], named["event"] = jsontext.Value(`"track"`), appendText(nil, []byte(c.Name))
	}
	var taken []string
	for _, pair := range [...][2]string{{"userId", c.UserID}, {"anonymousId", c.AnonymousID}, {"timestamp", c.Timestamp}, {"messageId", c.MessageID}, {"event", c.Event}} {
		field, name := pair[0], pair[1]
		if name == "" {
			continue
		}
		if columns[name] == nil {
			all := slices.Sorted(maps.Keys(columns))
			i := slices.IndexFunc(all, func(column string) bool { return strings.EqualFold(column, name) })
			if i < 0 {
				return nil, fmt.Errorf("no column %q; the row has %s", name, strings.Join(all, ", "))
			}
			name = all[i]
		}
		if named[field] = columns[name]; field != "messageId" { // an order's id is a property too
			taken = append(taken, name)
		}
	}
	for _, name := range taken {
		delete(columns, name)
	}
	return named, nil
}

func isNull(value jsontext.Value) bool { return value.Kind() == 'n' || string(value) == `"\\N"` }

func (c *EventColumns) event(columns members) ([]byte, error) {
	named, err := c.takeNamed(columns)
	if err != nil {
		return nil, err
	}
	event := takeFields(columns, named)
	if at := event["timestamp"]; at != nil {
		event["timestamp"] = eventTime(at)
	}
	nested := map[string]members{"properties": {}, "context": {}, "traits": {}}
	for name := range nested {
		if value := event[name]; value != nil {
			object := nested[name]
			if err := json.Unmarshal(unquoted(value), &object); err != nil {
				return nil, fmt.Errorf("%s is not a JSON object: %w", name, err)
			}
			if object != nil {
				nested[name] = object
			}
		}
	}
	rest := nested["properties"]
	switch string(event["type"]) {
	case `"identify"`, `"group"`:
		rest = nested["traits"]
	case `"page"`, `"screen"`:
		if name := columns["name"]; name != nil {
			event["name"] = name
		}
	}
	for name, value := range columns {
		if path, ok := strings.CutPrefix(strings.ToLower(name), "context_"); ok {
			setContext(nested["context"], path, value)
		} else if rest[name] == nil {
			rest[name] = value
		}
	}
	for name, object := range nested {
		if delete(event, name); len(object) > 0 {
			event[name] = encodeMembers(object)
		}
	}
	return encodeMembers(event), nil
}

// eventTime converts the times that tables hold but live events may not: a date, which becomes
// midnight UTC, and Unix microseconds. Other values are returned as they are.
func eventTime(value jsontext.Value) jsontext.Value {
	const microsecondDigits = 16 // the years 2001 to 2286; as milliseconds, after the year 9999
	switch text := bytes.Trim(value, `"`); len(text) {
	case len(time.DateOnly):
		if at, err := time.Parse(time.DateOnly, string(text)); err == nil {
			return appendText(nil, at.AppendFormat(nil, time.RFC3339))
		}
	case microsecondDigits:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n >= 1e15 {
			return appendText(nil, time.UnixMicro(n).UTC().AppendFormat(nil, time.RFC3339Nano))
		}
	}
	return value
}

// encodeMembers writes valid JSON values as an object, sorted by name.
func encodeMembers(object members) []byte {
	names, size := make([]string, 0, len(object)), len("{}")
	for name, value := range object {
		names, size = append(names, name), size+len(name)+len(value)+len(`"":,`)
	}
	slices.Sort(names)
	out := append(make([]byte, 0, size), '{')
	for i, name := range names {
		if i > 0 {
			out = append(out, ',')
		}
		out, _ = jsontext.AppendQuote(out, name) // the decoder has checked it
		value := object[name]
		if (value.Kind() == '{' || value.Kind() == '[') && bytes.ContainsAny(value, "\r\n") {
			_ = value.Compact() // an event is one line
		}
		out = append(append(out, ':'), value...)
	}
	return append(out, '}')
}

// takeFields moves the fields of an event out of a row's columns, and drops the nulls.
// The named fields are given already.
func takeFields(columns, named members) members {
	names := make(map[string]string, len(columns))
	for name, value := range columns {
		plain := strings.ReplaceAll(strings.ToLower(name), "_", "")
		if isNull(value) {
			delete(columns, name)
		} else if other, taken := names[plain]; !taken || name > other {
			names[plain] = name
		}
	}
	if kind := strings.ToLower(string(unquoted(columns[names["type"]]))); named["type"] == nil && slices.Contains([]string{"track", "page", "screen", "identify", "group", "alias"}, kind) {
		columns[names["type"]] = appendText(nil, []byte(kind))
	} else {
		delete(names, "type") // a property of that name
	}
	event := members{"type": jsontext.Value(`"track"`)}
	for _, field := range eventFields() {
		if value := named[field[0]]; value != nil {
			if !isNull(value) {
				event[field[0]] = value
			}
			continue
		}
		for _, plain := range slices.Backward(field[1:]) {
			name, ok := names[plain]
			if !ok {
				continue
			}
			value := columns[name]
			if field[0] == "context" && !bytes.HasPrefix(bytes.TrimSpace(unquoted(value)), []byte("{")) {
				continue // a property of that name
			}
			if value.Kind() == '0' && strings.HasSuffix(field[0], "Id") && !bytes.ContainsAny(value, ".eE") {
				value = appendText(nil, value)
			}
			event[field[0]] = value
			if plain != "id" { // an order's id is a property too
				delete(columns, name)
			}
		}
	}
	return event
}

// setContext undoes the flattening of a context path, such as page_url for page.url.
func setContext(context members, path string, value jsontext.Value) {
	parent, name, ok := strings.Cut(path, "_")
	groups := []string{"app", "campaign", "device", "library", "location", "network", "os", "page", "referrer", "screen", "traits"}
	switch {
	case path == "user_agent":
		context["userAgent"] = value
	case path == "session_id":
		context["sessionId"] = value
	case ok && slices.Contains(groups, parent):
		var group members
		if json.Unmarshal(context[parent], &group) != nil || group == nil {
			group = members{}
		}
		group[name] = value
		context[parent] = encodeMembers(group)
	default:
		context[path] = value
	}
}

// repaired returns a line of a log as an event if it is a table's row, or has its
// properties as text. Other lines are returned as they are.
func repaired(line []byte) []byte {
	has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
	if has(`"properties":"`) || has(`"properties": "`) {
		var event members
		if json.Unmarshal(line, &event) == nil && jsontext.Value(unquoted(event["properties"])).Kind() == '{' {
			event["properties"] = unquoted(event["properties"])
			if whole, err := appendSorted(nil, event); err == nil {
				line = whole
			}
		}
	}
	if has(`"userId"`) || has(`"anonymousId"`) || has(`"kind"`) || !has(`_id"`) && !has(`_ID"`) {
		return line
	}
	if event, err := Event(line); err == nil {
		return event
	}
	return line
}
