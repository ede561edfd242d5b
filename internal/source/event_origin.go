package source

import (
	"bytes"
	"cmp"
)

// MissingError is the error of a row or message that lacks what a field of its event needs.
type MissingError struct {
	Field string // such as userId or event
	text  string
}

func (e *MissingError) Error() string { return e.text }

// Origins names the members, subject tokens or headers from which an event's fields come. An empty one means that
// the message supplies no such field.
type Origins struct{ User, Name, Time, ID string }

// Origins returns where [MessageConverter.Event] finds the fields of a message that it accepts.
func (c *MessageConverter) Origins(m *Message) Origins {
	columns, _ := m.columns(bytes.TrimSpace(m.Body), m.header(cloudPrefix+"specversion") != "") // Event has read them
	r := eventRow{columns: columns}
	r.index()
	usual := map[string]string{}
	for i := range c.rows.fields {
		field := &c.rows.fields[i]
		for _, plain := range field.columns {
			usual[field.name] = cmp.Or(usual[field.name], r.names[plain])
		}
		usual[field.name] = cmp.Or(usual[field.name], r.guess(field))
	}
	if isCloudEvent(columns) {
		usual["event"] = "type"
		usual["timestamp"] = cmp.Or(r.names["time"], usual["timestamp"])
		if hasValue(columns["id"]) {
			usual["messageId"] = "source and id"
		}
	}
	named := c.rows.EventColumns
	origins := Origins{
		User: cmp.Or(named.UserID, usual["userId"], named.AnonymousID, usual["anonymousId"]),
		Name: cmp.Or(named.Event, usual["event"]),
		Time: cmp.Or(named.Timestamp, usual["timestamp"]),
		ID:   cmp.Or(named.MessageID, usual["messageId"]),
	}
	if named.Name != "" {
		origins.Name = ""
	}
	if named.MessageID == noColumn {
		origins.ID = ""
	}
	return origins
}
