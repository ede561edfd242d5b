package source

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/audience"
)

// eventField says which columns supply a field of an event, by their [naming.Plain] names.
type eventField struct {
	name    string
	columns []string // best first
	// guesses often mean something else, and so stay properties. One is used if the row has
	// none of columns and no other guess.
	guesses []string
}

func timeField() eventField {
	return eventField{
		"timestamp", []string{"timestamp", "eventtimestamp", "eventtime", "originaltimestamp", "sentat", "receivedat"},
		[]string{"createdat", "occurredat", "datetime", "time", "ts", "eventdate", "date"},
	}
}

func eventFields() [11]eventField {
	return [...]eventField{
		{"type", []string{"type"}, nil},
		{"userId", []string{"userid"}, nil},
		{"anonymousId", []string{"anonymousid"}, nil},
		{"previousId", []string{"previousid"}, nil},
		{"groupId", []string{"groupid"}, nil},
		{"messageId", []string{"messageid", "eventid", "id"}, nil},
		{"event", []string{"eventtext", "event", "eventname"}, []string{"eventtype"}},
		timeField(),
		{"properties", []string{"properties"}, nil},
		{"context", []string{"context"}, nil},
		{"traits", []string{"traits"}, nil},
	}
}

// idFields are the fields of an event that hold a key.
func idFields() [3]string { return [...]string{"userId", "anonymousId", "previousId"} }

type members = map[string]jsontext.Value

// EventColumns names the columns of an event table. An empty field takes the conventional
// ones. A name with dots may be a path into a column that holds an object.
type EventColumns struct {
	UserID, AnonymousID, Timestamp, Event, Properties string
	// MessageID is "-" if no column identifies an event.
	MessageID string
	// Name makes every row a track call of that name.
	Name string
	// Items joins the rows of one user, name and id into one event, and names the property
	// that lists them.
	Items string
}

// noColumn is the [EventColumns.MessageID] of a table without ids.
const noColumn = "-"

// timeColumn returns the column that dates the rows, or "".
func (c *EventColumns) timeColumn(columns []string) string {
	field := timeField()
	for _, name := range slices.Concat([]string{c.Timestamp}, field.columns, field.guesses) {
		if i := naming.Index(columns, name); i >= 0 {
			return columns[i]
		}
	}
	return ""
}

// EventFormat says how the rows of a source become events.
type EventFormat struct {
	EventColumns
	// Paths returns the paths of the properties, traits and context that conditions read. A column that
	// differs from one only in case and separators takes its spelling. Paths is called at
	// most once, when a row needs it, and may be nil.
	Paths func() []string
	// Entities returns those whose ids are checked like keys. It is called like Paths.
	Entities func() []*audience.Entity
	// Untimed accepts rows without a time.
	Untimed bool
	// Offline says that the events are only evaluated, by the conditions of Paths, and not stored. Nothing is then
	// said of other columns, and a table without a key or time column is refused at once.
	Offline bool
}

// event is a line of an event log, with the details that checks across rows need.
type event struct {
	line     []byte
	ids      [3]eventID // by [idFields]
	bad      error      // why the row is no event
	isRow    bool       // it was no call. Only a row has the next three
	kind     string     // the value of the column type in lower case, if the row also has an event name
	item     lineItem
	identity identity
	// untimed is set if it has no time, but columns that may hold one.
	untimed bool
}

// eventID is a key, if the event has it, and the column that it came from.
type eventID struct {
	column string
	value  jsontext.Value
}

// eventConverter turns rows into events. It is safe for concurrent use.
type eventConverter struct {
	EventFormat
	fields [11]eventField
	// typeIsProperty is set if the column type holds no call types. It is decided before any concurrent use.
	typeIsProperty bool
	spellings      func() map[string][]string // the names that conditions read, by their plain names
}

func newEventConverter(f EventFormat) *eventConverter {
	return &eventConverter{EventFormat: f, fields: eventFields(), spellings: sync.OnceValue(f.spellingsOfPaths)}
}

func (f EventFormat) spellingsOfPaths() map[string][]string {
	if f.Paths == nil {
		return nil
	}
	spellings := map[string][]string{}
	for _, path := range f.Paths() {
		if rest, ok := strings.CutPrefix(path, "context."); ok {
			others := spellings[contextName(rest)]
			if !isConventional(rest) {
				others = append(others, rest)
			}
			spellings[contextName(rest)] = others // even if empty, the entry says that the path is read
			continue
		}
		if f.Items != "" {
			path = strings.TrimPrefix(path, f.Items+".")
		}
		top, _, _ := strings.Cut(path, ".")
		for _, name := range []string{top, path} {
			// Exporters flatten properties.product.price to that name, or to product_price.
			plain := naming.Plain(name)
			for _, column := range []string{plain, strings.ReplaceAll(plain, ".", ""), "properties." + plain} {
				if !slices.Contains(spellings[column], name) {
					spellings[column] = append(spellings[column], name)
				}
			}
		}
	}
	return spellings
}

// isConventional reports whether [setContext] alone restores a context path from its column.
func isConventional(path string) bool {
	parent, name, _ := strings.Cut(path, ".")
	return isContextGroup(parent) && name == naming.Plain(name) && !strings.Contains(name, ".")
}

// contextName returns the key of a context path's spellings. No plain name has its space.
func contextName(path string) string {
	return "context " + strings.ReplaceAll(naming.Plain(path), ".", "")
}

// eventRow is a row on its way to an event.
type eventRow struct {
	columns members           // those that are not taken yet, without nulls
	names   map[string]string // of all columns, by their plain names; "" for a null
	fields  members
	from    [3]string // the columns of [idFields]
}

// row turns a row of an event table into a Segment-spec event. Columns such as user_id,
// event_text, timestamp and id become its fields, context_* columns its context, and the
// rest its properties, or its traits if it is an identify call. A row without a type
// is a track call. Properties, context and traits may be JSON text.
func (c *eventConverter) row(object []byte) (event, error) {
	r := eventRow{fields: members{}}
	if err := json.Unmarshal(object, &r.columns); err != nil {
		return event{}, fmt.Errorf("not a JSON object: %w", err)
	}
	if err := c.takeNamed(&r); err != nil {
		return event{}, err
	}
	e := event{isRow: true, kind: c.takeType(&r)}
	c.takeFields(&r)
	if err := c.checkFields(r.fields); err != nil {
		return event{}, fmt.Errorf("%w; the row has %s", err, c.columnList(memberNames(object)))
	}
	for i, field := range idFields() {
		e.ids[i] = eventID{r.from[i], r.fields[field]}
	}
	if at := r.fields["timestamp"]; at != nil {
		r.fields["timestamp"] = eventTime(at)
	} else {
		e.untimed = true
	}
	var err error
	if e.item, err = c.lineItem(&r); err != nil {
		return event{}, err
	}
	if err := c.takeRest(&r); err != nil {
		return event{}, err
	}
	e.identity = c.identity(&r)
	e.line = encodeMembers(r.fields)
	return e, nil
}

func (c *eventConverter) columnList(names []string) string {
	const shown = 20
	slices.Sort(names)
	if len(names) > shown && !c.Offline {
		names = append(names[:shown], "...")
	}
	return strings.Join(names, ", ")
}

func (c *eventConverter) checkFields(fields members) error {
	switch {
	case fields["userId"] == nil && fields["anonymousId"] == nil:
		return &MissingError{Field: "userId", text: "it has neither userId nor anonymousId (--key and --anonymous-id name their columns)"}
	case fields["event"] == nil && string(fields["type"]) == `"track"`:
		return &MissingError{Field: "event", text: "it has no event name (--event-column names its column, and --event names all events)"}
	case fields["timestamp"] == nil && !c.Untimed:
		return &MissingError{Field: "timestamp", text: "it has no timestamp (--time names its column)"}
	}
	return nil
}

// takeNamed moves the named columns to the fields that they supply.
func (c *eventConverter) takeNamed(r *eventRow) error {
	if c.Name != "" {
		r.fields["type"], r.fields["event"] = jsontext.Value(`"track"`), jsonvalue.AppendText(nil, []byte(c.Name))
	}
	var taken []string
	for i, pair := range [...][2]string{
		{"userId", c.UserID}, {"anonymousId", c.AnonymousID}, {"timestamp", c.Timestamp}, {"messageId", c.MessageID}, {"event", c.Event}, {"properties", c.Properties},
	} {
		field, path := pair[0], pair[1]
		if path == "" {
			continue
		}
		value, column := findMember(r.columns, path)
		switch isID := i < 2; {
		case field == "messageId" && path == noColumn,
			value == nil && isID && c.UserID != "" && c.AnonymousID != "": // JSON rows leave out the id that they lack
			value = jsontext.Value("null")
		case value == nil:
			text := fmt.Sprintf("no column %q; the row has %s", path, c.columnList(slices.Collect(maps.Keys(r.columns))))
			return &MissingError{Field: field, text: text}
		case isID:
			r.from[i] = column
		}
		r.fields[field] = value
		if column != "" && field != "messageId" { // an order's id is a property too
			taken = append(taken, column)
		}
	}
	for _, column := range taken {
		delete(r.columns, column)
	}
	return nil
}

// findMember returns the value of a column or at a path, or nil. The column is "" for a
// nested value. A path may lead through JSON text.
func findMember(object members, path string) (value jsontext.Value, column string) {
	if name := memberName(object, path); object[name] != nil {
		return object[name], name
	}
	first, rest, nested := strings.Cut(path, ".")
	outer := object[memberName(object, first)]
	if !nested || outer == nil {
		return nil, ""
	}
	if isNull(outer) {
		return outer, ""
	}
	value, _ = findMember(objectOf(outer), rest)
	return value, ""
}

// objectOf returns the members of an object, which may be JSON text, or nil.
func objectOf(value jsontext.Value) (object members) {
	if json.Unmarshal(jsonvalue.Unquoted(value), &object) != nil {
		return nil
	}
	return object
}

func isNull(value jsontext.Value) bool { return value.Kind() == 'n' || string(value) == `"\\N"` }

func isCallType(kind string) bool {
	return slices.Contains([]string{"track", "page", "screen", "identify", "group", "alias"}, kind)
}

// takeType indexes a row, decides its call type, and returns its [event.kind].
func (c *eventConverter) takeType(r *eventRow) (kind string) {
	r.index()
	if r.fields["type"] != nil {
		return ""
	}
	value := strings.ToLower(string(jsonvalue.Unquoted(r.columns[r.names["type"]])))
	if value != "" && (hasValue(r.fields["event"]) || r.first("eventtext", "event", "eventname", "eventtype") != nil) {
		kind = value
	}
	alwaysCall := kind == "" || value == "identify" || value == "alias" // a track call needs an event name
	if isCallType(value) && (alwaysCall || !c.typeIsProperty) {
		r.columns[r.names["type"]] = jsonvalue.AppendText(nil, []byte(value))
	} else {
		r.fields["type"] = jsontext.Value(`"track"`)
	}
	return kind
}

func hasValue(v jsontext.Value) bool { return v != nil && !isNull(v) && string(v) != `""` }

// takeFields moves the conventional columns to the fields that are not named.
func (c *eventConverter) takeFields(r *eventRow) {
	for i := range c.fields {
		field := &c.fields[i]
		if value := r.fields[field.name]; value != nil {
			if isNull(value) {
				delete(r.fields, field.name)
			}
			continue
		}
		r.take(field)
		if guess := r.guess(field); guess != "" && (field.name != "event" || string(r.fields["type"]) == `"track"`) {
			r.fields[field.name] = r.columns[guess]
		}
	}
}

func (r *eventRow) index() {
	r.names = make(map[string]string, len(r.columns))
	for name, value := range r.columns {
		plain := naming.Plain(name)
		if isNull(value) {
			delete(r.columns, name)
			name = ""
		}
		r.names[plain] = max(r.names[plain], name)
	}
}

func (r *eventRow) take(field *eventField) {
	ids := idFields()
	for _, plain := range slices.Backward(field.columns) {
		name := r.names[plain]
		if name == "" {
			continue
		}
		value := r.columns[name]
		if field.name == "context" && !bytes.HasPrefix(bytes.TrimSpace(jsonvalue.Unquoted(value)), []byte("{")) {
			continue // a property of that name
		}
		if value.Kind() == '0' && strings.HasSuffix(field.name, "Id") && !bytes.ContainsAny(value, ".eE") {
			value = jsonvalue.AppendText(nil, value)
		}
		if i := slices.Index(ids[:], field.name); i >= 0 {
			r.from[i] = name
		}
		r.fields[field.name] = value
		// An order's id is a property too, and so is the group of any call but a group call.
		isGroupOfOtherCall := field.name == "groupId" && string(r.fields["type"]) != `"group"`
		isProperty := plain == "id" || isGroupOfOtherCall
		if !isProperty {
			delete(r.columns, name)
		}
	}
}

// guess returns the column that stands in for a field, or "". Null columns count, so that all
// rows of a table take the same one.
func (r *eventRow) guess(field *eventField) (column string) {
	has := func(plain string) bool { _, ok := r.names[plain]; return ok }
	if len(field.guesses) == 0 || slices.ContainsFunc(field.columns, has) {
		return ""
	}
	i := slices.IndexFunc(field.guesses, has)
	if i < 0 || slices.ContainsFunc(field.guesses[i+1:], has) {
		return ""
	}
	column = r.names[field.guesses[i]]
	if field.name == "timestamp" && isDuration(jsonvalue.Unquoted(r.columns[column])) {
		return ""
	}
	return column
}

// isDuration reports whether a value is a small number or a clock reading, which dates no event.
func isDuration(value []byte) bool {
	if len(bytes.Trim(value, "0123456789:.")) > 0 {
		return false
	}
	whole, _, _ := bytes.Cut(value, []byte("."))
	return len(whole) < len("20060102") || bytes.ContainsRune(whole, ':')
}

// takeRest moves the remaining columns into the event's properties, context and traits.
func (c *eventConverter) takeRest(r *eventRow) error {
	nested := map[string]members{"properties": {}, "context": {}, "traits": {}}
	for name := range nested {
		if value := r.fields[name]; value != nil {
			object := nested[name]
			if err := json.Unmarshal(jsonvalue.Unquoted(value), &object); err != nil {
				return fmt.Errorf("%s is not a JSON object: %w", name, err)
			}
			if object != nil {
				nested[name] = object
			}
		}
	}
	rest := nested["properties"]
	switch string(r.fields["type"]) {
	case `"identify"`, `"group"`:
		rest = nested["traits"]
	case `"page"`, `"screen"`:
		if name := r.columns[r.names["name"]]; name != nil {
			r.fields["name"] = name
		}
	}
	if column := r.names["eventproperties"]; column != "" {
		if object := objectOf(r.columns[column]); object != nil {
			maps.Copy(object, rest)
			maps.Copy(rest, object)
			if c.spellings()["eventproperties"] == nil {
				delete(r.columns, column)
			}
		}
	}
	var contexts []string
	for name, value := range r.columns {
		if path, ok := contextPath(name); ok {
			setContext(nested["context"], path, value)
			contexts = append(contexts, name)
		} else if rest[name] == nil {
			rest[name] = value
		}
	}
	c.respell(r, rest)
	slices.Sort(contexts)
	for _, name := range contexts {
		path, _ := contextPath(name)
		c.supply(nested["context"], contextName(path), r.columns[name])
	}
	if id := r.fields["groupId"]; id != nil && string(r.fields["type"]) != `"group"` { // other calls have no such field
		c.supply(nested["context"], contextName("groupId"), id)
	}
	for name, object := range nested {
		delete(r.fields, name)
		if len(object) > 0 {
			r.fields[name] = encodeMembers(object)
		}
	}
	return nil
}

// supply sets a value at each spelling of a name that conditions read.
func (c *eventConverter) supply(object members, name string, value jsontext.Value) {
	for _, path := range c.spellings()[name] {
		setMissing(object, path, value)
	}
}

// setMissing sets the value at a path, unless that would replace another.
func setMissing(object members, path string, value jsontext.Value) {
	name, rest, nested := strings.Cut(path, ".")
	switch old := object[name]; {
	case !nested && old == nil:
		object[name] = value
	case nested && (old == nil || old.Kind() == '{'):
		inner := members{}
		maps.Copy(inner, objectOf(old))
		setMissing(inner, rest, value)
		object[name] = encodeMembers(inner)
	}
}

// contextPath returns the path of a column such as CONTEXT_PAGE_URL or "Context Page URL".
func contextPath(column string) (string, bool) {
	const prefix = "context"
	if len(column) <= len(prefix) || !strings.EqualFold(column[:len(prefix)], prefix) {
		return "", false
	}
	return strings.CutPrefix(strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(column), " ", "_"), ".", "_"), prefix+"_")
}

// respell renames the properties that came from columns as the conditions spell them. The
// members of a JSON column keep their names, as they do in a live event.
func (c *eventConverter) respell(r *eventRow, properties members) {
	if len(r.columns) == 0 {
		return
	}
	spellings := c.spellings()
	for plain, column := range r.names {
		wanted := spellings[plain]
		if wanted == nil || r.columns[column] == nil || properties[column] == nil {
			continue
		}
		renamed := false
		for _, name := range wanted {
			// Of two columns that fit a name, such as a.b and a_b, the more similar one is taken.
			if own := naming.Plain(name); properties[name] == nil && (own == plain || r.names[own] == "") {
				properties[name], renamed = r.columns[column], true
			}
		}
		if renamed && !slices.Contains(wanted, column) {
			delete(properties, column)
		}
	}
}

// eventTime converts the unambiguous times that tables hold but live events may not: a date,
// which becomes midnight UTC, other year-first forms, and Unix microseconds and nanoseconds.
// Other values are returned as they are.
func eventTime(value jsontext.Value) jsontext.Value {
	text := string(bytes.Trim(value, `"`))
	if len(text) > len(time.DateOnly) && text[4] == '-' {
		return value
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		switch { // from the year 2001 on; as milliseconds, they are after the year 9999
		case n >= 1e18:
			return jsonvalue.AppendTime(nil, time.Unix(0, n))
		case n >= 1e15 && n < 1e16:
			return jsonvalue.AppendTime(nil, time.UnixMicro(n))
		case len(text) != len("20060102") && len(text) != len("20060102150405"):
			return value
		}
	}
	for _, layout := range [...]string{time.DateOnly, "20060102", "20060102150405", "20060102T150405Z0700"} {
		if at, err := time.Parse(layout, text); err == nil && at.Year() < 2200 {
			return jsonvalue.AppendTime(nil, at)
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

// isContextGroup reports whether the Segment spec has an object of this name in the context.
func isContextGroup(name string) bool {
	return slices.Contains([]string{"app", "campaign", "device", "library", "location", "network", "os", "page", "referrer", "screen", "traits"}, name)
}

// setContext undoes the flattening of a context path, such as page_url for page.url.
func setContext(context members, path string, value jsontext.Value) {
	parent, name, ok := strings.Cut(path, "_")
	switch {
	case path == "user_agent":
		context["userAgent"] = value
	case path == "session_id":
		context["sessionId"] = value
	case ok && isContextGroup(parent):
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
