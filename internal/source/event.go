package source

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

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

// Event turns a row of an event table into a Segment-spec event. Columns such as user_id,
// event_text, timestamp and id become its fields, context_* columns its context, and the
// rest its properties, or its traits if it is an identify call. A row without a type
// is a track call. Properties, context and traits may be JSON text.
func Event(row []byte) ([]byte, error) {
	var columns members
	if err := json.Unmarshal(row, &columns); err != nil {
		return nil, fmt.Errorf("not a JSON object: %w", err)
	}
	event := takeFields(columns)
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
			event[name], _ = appendSorted(nil, object) // its members are valid JSON
		}
	}
	return appendSorted(nil, event)
}

// takeFields moves the fields of an event out of a row's columns, and drops the nulls.
func takeFields(columns members) members {
	names := make(map[string]string, len(columns))
	for name, value := range columns {
		plain := strings.ReplaceAll(strings.ToLower(name), "_", "")
		if value.Kind() == 'n' || string(value) == `"\\N"` {
			delete(columns, name)
		} else if other, taken := names[plain]; !taken || name > other {
			names[plain] = name
		}
	}
	if kind := strings.ToLower(string(unquoted(columns[names["type"]]))); slices.Contains([]string{"track", "page", "screen", "identify", "group", "alias"}, kind) {
		columns[names["type"]] = appendText(nil, []byte(kind))
	} else {
		delete(names, "type") // a property of that name
	}
	event := members{"type": jsontext.Value(`"track"`)}
	for _, field := range eventFields() {
		for _, plain := range slices.Backward(field[1:]) {
			name, ok := names[plain]
			if !ok {
				continue
			}
			value := columns[name]
			if value.Kind() == '0' && strings.HasSuffix(field[0], "Id") {
				value = appendText(nil, value)
			}
			event[field[0]] = value
			if plain != "id" || names["messageid"]+names["eventid"] == "" {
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
		context[parent], _ = appendSorted(nil, group) // its members are valid JSON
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
