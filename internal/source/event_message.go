package source

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// The prefixes of the columns that come from a message's subject and headers.
const (
	tokenPrefix  = "token."
	headerPrefix = "header."
	// cloudPrefix begins the headers of a CloudEvent in binary mode.
	cloudPrefix = "ce-"
)

// Message is a message of a NATS stream.
type Message struct {
	Subject string
	Header  map[string][]string
	Body    []byte // JSON, or empty
	// ID and Stored become the messageId and the timestamp of an event without its own.
	ID     string
	Stored time.Time
	// IDSuffix is appended to the messageId, so that the event counts beside an earlier one of this message.
	IDSuffix string
}

// MessageConverter turns Segment-spec calls, CloudEvents and other JSON objects into events.
type MessageConverter struct{ rows *eventConverter }

// NewMessageConverter returns a converter whose columns may also be token.N and header.NAME.
func NewMessageConverter(columns EventColumns) *MessageConverter {
	rows := newEventConverter(EventFormat{EventColumns: columns, Untimed: true})
	rows.typeIsProperty = true
	// A wrong guess shows in a file's checks across rows, but would silently drop or backdate live events: id may
	// be a product's, and created_at a customer's.
	for i := range rows.fields {
		switch field := &rows.fields[i]; field.name {
		case "messageId":
			field.columns = []string{"messageid"}
		case "timestamp":
			field.columns, field.guesses = []string{"timestamp"}, nil
		}
	}
	return &MessageConverter{rows}
}

// Event returns a message as a Segment-spec call with a messageId and a timestamp.
func (c *MessageConverter) Event(m *Message) ([]byte, error) {
	body := bytes.TrimSpace(m.Body)
	binary := m.header(cloudPrefix+"specversion") != ""
	if !binary && c.rows.EventColumns == (EventColumns{}) && isLiveCall(body) {
		return m.completeCall(body)
	}
	columns, err := m.columns(body, binary)
	if err != nil {
		return nil, err
	}
	r := eventRow{columns: columns, fields: members{}}
	if err := c.takeFields(&r, m); err != nil {
		return nil, err
	}
	if err := c.rows.takeRest(&r); err != nil {
		return nil, err
	}
	return m.encode(r.fields), nil
}

// isLiveCall reports whether a body is a Segment-spec call already.
func isLiveCall(body []byte) bool {
	s := shapeOf(body)
	if s.ids[0] == nil && s.ids[1] == nil {
		return false
	}
	return s.isCall(true) && (s.kind == nil || isCallType(strings.ToLower(string(jsonvalue.Unquoted(s.kind)))))
}

// completeCall adds what a call lacks, and otherwise leaves it unchanged.
func (m *Message) completeCall(body []byte) ([]byte, error) {
	if m.IDSuffix == "" && isID(valueAt(body, "messageId")) && hasValue(valueAt(body, "timestamp")) {
		return body, nil
	}
	call, err := messageObject(body)
	if err != nil {
		return nil, err
	}
	return m.encode(call), nil
}

// encode writes an event, with the message's defaults.
func (m *Message) encode(fields members) []byte {
	if !isID(fields["messageId"]) {
		fields["messageId"] = jsonvalue.AppendText(nil, []byte(m.ID))
	}
	if m.IDSuffix != "" {
		fields["messageId"] = jsonvalue.AppendText(nil, slices.Concat(jsonvalue.Unquoted(fields["messageId"]), []byte(m.IDSuffix)))
	}
	if !hasValue(fields["timestamp"]) {
		fields["timestamp"] = jsonvalue.AppendTime(nil, m.Stored)
	}
	return encodeMembers(fields)
}

// isID reports whether a node would deduplicate by a value.
func isID(v jsontext.Value) bool { return hasValue(v) && (v.Kind() == '"' || v.Kind() == '0') }

// messageObject returns the members of a body, which refer to its memory. An empty body has none.
func messageObject(body []byte) (members, error) {
	object := members{}
	if len(body) == 0 {
		return object, nil
	}
	if body[0] != '{' || !jsontext.Value(body).IsValid(jsontext.AllowDuplicateNames(true)) {
		return nil, errors.New("it is not a JSON or MessagePack object")
	}
	for name, value := range Members(body) {
		object[string(name)] = slices.Clip(value)
	}
	return object, nil
}

// columns returns the members of a body. Those of a CloudEvent are its attributes and data, in either mode.
func (m *Message) columns(body []byte, binary bool) (members, error) {
	columns, err := messageObject(body)
	if err != nil {
		return nil, err
	}
	if isCloudEvent(columns) {
		return columns, decodeCloudData(columns)
	}
	if !binary {
		return columns, nil
	}
	columns = members{"data": encodeMembers(columns)}
	for name, values := range m.Header {
		attribute, ok := strings.CutPrefix(strings.ToLower(name), cloudPrefix)
		if !ok || len(values) == 0 {
			continue
		}
		text, err := url.PathUnescape(values[0])
		if err != nil { // not every SDK encodes them
			text = values[0]
		}
		columns[attribute] = jsonvalue.AppendText(nil, []byte(text))
	}
	return columns, nil
}

func isCloudEvent(columns members) bool {
	return columns["specversion"] != nil && columns["type"] != nil
}

// decodeCloudData replaces a CloudEvent's data_base64 with data.
func decodeCloudData(columns members) error {
	if !hasValue(columns["data_base64"]) {
		return nil
	}
	var data []byte
	if json.Unmarshal(columns["data_base64"], &data) != nil || !jsontext.Value(data).IsValid() {
		return errors.New("its data_base64 does not hold JSON")
	}
	columns["data"] = bytes.TrimSpace(data)
	delete(columns, "data_base64")
	return nil
}

// takeFields moves the named columns to their fields, and then the conventional ones.
func (c *MessageConverter) takeFields(r *eventRow, m *Message) error {
	rows := c.rows
	var defaults members
	if isCloudEvent(r.columns) {
		defaults = cloudFields(r.columns)
	}
	for _, name := range [...]string{rows.UserID, rows.AnonymousID, rows.Timestamp, rows.MessageID, rows.Event, rows.Properties} {
		if text := m.outerColumn(name); text != "" {
			r.columns[name] = jsonvalue.AppendText(nil, []byte(text))
		}
	}
	if err := rows.takeNamed(r); err != nil {
		return fmt.Errorf("%w; the subject ends with %s%d", err, tokenPrefix, strings.Count(m.Subject, ".")+1)
	}
	if m.outerColumn(rows.MessageID) != "" {
		delete(r.columns, rows.MessageID)
	}
	if defaults != nil {
		r.takeCloudFields(defaults)
	}
	if rows.takeType(r) == "track" {
		delete(r.columns, r.names["type"])
	}
	rows.takeFields(r)
	r.takeGatewayFields()
	if at := r.fields["timestamp"]; at != nil {
		r.fields["timestamp"] = eventTime(at)
	}
	return rows.checkFields(r.fields)
}

// cloudFields returns the fields that a CloudEvent's attributes supply.
func cloudFields(columns members) members {
	fields := members{"type": jsontext.Value(`"track"`), "event": columns["type"], "timestamp": columns["time"]}
	if hasValue(columns["id"]) { // it is unique only within its source
		id := fmt.Appendf(nil, "%s %s", jsonvalue.Unquoted(columns["source"]), jsonvalue.Unquoted(columns["id"]))
		fields["messageId"] = jsonvalue.AppendText(nil, id)
	}
	if data := columns["data"]; data.Kind() == '{' || objectOf(data) != nil {
		fields["properties"] = data
	}
	return fields
}

// takeCloudFields sets the fields that no flag has named, and drops the attributes that are no properties.
func (r *eventRow) takeCloudFields(defaults members) {
	for name, value := range defaults {
		if value != nil && r.fields[name] == nil {
			r.fields[name] = value
		}
	}
	for _, name := range [...]string{"specversion", "type", "id", "time", "datacontenttype", "dataschema"} {
		delete(r.columns, name)
	}
	if defaults["properties"] != nil {
		delete(r.columns, "data")
	}
}

// takeGatewayFields keeps a gateway's marks on a call, so that a visitor's message does not become a trusted one.
func (r *eventRow) takeGatewayFields() {
	names := []string{"dedupId"}
	if string(r.columns["origin"]) == `"public"` {
		names = append(names, "origin", "verified", "withdrawal")
	}
	for _, name := range names {
		if value := r.columns[name]; value != nil {
			r.fields[name] = value
			delete(r.columns, name)
		}
	}
}

// outerColumn returns the subject token or header that a column names, or "". The name is then a path in the body.
func (m *Message) outerColumn(column string) string {
	if name, ok := strings.CutPrefix(column, headerPrefix); ok {
		return m.header(name)
	}
	number, ok := strings.CutPrefix(column, tokenPrefix)
	if !ok {
		return ""
	}
	tokens := strings.Split(m.Subject, ".")
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 || n > len(tokens) {
		return ""
	}
	if key, err := subject.Decode(subject.Token(tokens[n-1])); err == nil {
		return key
	}
	return tokens[n-1]
}

// header returns the first value of a header in any case, or "". Of several spellings it always takes the same.
func (m *Message) header(wanted string) (value string) {
	best := ""
	for name, values := range m.Header {
		if len(values) > 0 && name > best && strings.EqualFold(name, wanted) {
			best, value = name, values[0]
		}
	}
	return value
}
