package importer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Mapping names the columns of a flat table. An empty field takes the conventional column.
type Mapping struct {
	UserID      string // default user_id
	AnonymousID string // default anonymous_id
	Timestamp   string // default timestamp
	MessageID   string // default message_id, else id
	EventColumn string // default event_text, else event
	// Event is the name of every row's event, in place of a column.
	Event string
}

// Line returns a row, which is a JSON object, as a line of an event log. The unmapped columns
// become properties, except that "properties" and "context" may hold objects, also as JSON
// text. Without any mapping, a row that already is such a line stays as it is.
func (m *Mapping) Line(row []byte) ([]byte, error) {
	var columns map[string]json.RawMessage
	if err := json.Unmarshal(row, &columns); err != nil {
		return nil, err
	}
	if *m == (Mapping{}) && isLine(columns) {
		return row, nil
	}
	event := map[string]any{"type": "track"}
	for _, field := range [...]struct {
		member, column string
		conventional   []string
	}{
		{"userId", m.UserID, []string{"user_id", "userId"}},
		{"anonymousId", m.AnonymousID, []string{"anonymous_id", "anonymousId"}},
		{"timestamp", m.Timestamp, []string{"timestamp"}},
		{"messageId", m.MessageID, []string{"message_id", "messageId", "id"}},
		{"event", m.EventColumn, []string{"event_text", "event"}},
	} {
		column, found := find(columns, field.conventional)
		if field.column != "" {
			if column, found = find(columns, []string{field.column}); !found {
				return nil, fmt.Errorf("no column %q; the row has %s", field.column, strings.Join(slices.Sorted(maps.Keys(columns)), ", "))
			}
		}
		if found && string(columns[column]) != `"\\N"` { // how database dumps write null
			event[field.member] = columns[column]
		}
		if field.member != "messageId" { // an order's id is a property too
			delete(columns, column)
		}
	}
	if m.Event != "" {
		event["event"] = m.Event
	}
	event["context"] = takeObject(columns, "context")
	maps.Copy(columns, takeObject(columns, "properties"))
	event["properties"] = columns
	return json.Marshal(event)
}

// isLine reports whether a row is a Segment-spec call, or the envelope of one.
func isLine(columns map[string]json.RawMessage) bool {
	if columns["kind"] != nil && columns["t"] != nil {
		return true
	}
	if columns["userId"] == nil && columns["anonymousId"] == nil {
		return false
	}
	if columns["properties"] != nil {
		isObject := bytes.HasPrefix(columns["properties"], []byte("{")) || string(columns["properties"]) == "null"
		return isObject && (columns["type"] != nil || !hasOwnColumns(columns))
	}
	calls := []string{`"page"`, `"screen"`, `"identify"`, `"group"`, `"alias"`}
	return slices.Contains(calls, string(columns["type"])) || columns["event"] == nil
}

// hasOwnColumns reports whether a row has columns that are no members of a call.
func hasOwnColumns(columns map[string]json.RawMessage) bool {
	for name := range columns {
		switch name {
		case "userId", "anonymousId", "event", "properties", "context", "messageId", "timestamp", "originalTimestamp", "sentAt", "receivedAt", "integrations":
		default:
			return true
		}
	}
	return false
}

// find returns the first of the names that is a column, in any letter case.
func find(columns map[string]json.RawMessage, names []string) (found string, ok bool) {
	for _, name := range names {
		if _, ok := columns[name]; ok {
			return name, true
		}
		for column := range columns {
			if strings.EqualFold(column, name) {
				found = max(found, column)
			}
		}
		if found != "" {
			break
		}
	}
	return found, found != ""
}

// takeObject removes and returns a column that holds an object, or its JSON text.
func takeObject(columns map[string]json.RawMessage, name string) (object map[string]json.RawMessage) {
	column, _ := find(columns, []string{name})
	var text string
	_ = json.Unmarshal(columns[column], &text) // stays empty unless it is text
	if json.Unmarshal([]byte(cmp.Or(text, string(columns[column]))), &object) != nil {
		return nil
	}
	delete(columns, column)
	return object
}
