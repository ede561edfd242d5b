package sdkevent

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
)

// Event is one event as an SDK sent it. Each slice holds a member's JSON text, or
// nil if the member is absent. A copy of an event does not see the later changes of the original.
type Event struct {
	notObject []byte // the whole value if it is no object; all other fields are then unused

	kind, origin, event, name, category      []byte
	userID, anonymousID, previousID, groupID []byte
	messageID, timestamp                     []byte
	originalTimestamp, sentAt, receivedAt    []byte
	properties, traits                       []byte
	withdrawal                               []byte // see OnlyWithdraws; never stored as it was sent

	context      editable
	batchContext *editable // shared by the events of a batch; nil if it has none

	visitorToken []byte // taken out of the context, so that it is never stored
	verified     []byte
	dedupID      []byte
}

// Source describes the request in which an event arrived.
type Source struct {
	Type       string // the call type that the route implies; "" for a batch
	ReceivedAt int64  // Unix milliseconds; 0 turns clock correction off
	UserAgent  string // the request's User-Agent header
	Country    string // of the request's sender, if a proxy has named it
	// Retried is set for a retry by a server SDK, which may still carry the
	// sentAt of its first attempt.
	Retried bool
	Public  bool // the request used a public write key
	// KeepAddress keeps context.ip, which is otherwise removed. Address is then
	// used for events that have none.
	KeepAddress bool
	Address     string
	// NewMessageID returns an id for an event without one. Nil leaves it missing.
	NewMessageID func() string
}

// scanMember reads the value of a member. It stores the value, or returns it if Usher reads no member of that name.
func (e *Event) scanMember(s *scanner, name []byte) (unread []byte, err error) {
	if string(name) == contextName {
		context, err := s.editable()
		if err == nil {
			e.context = context
		}
		return nil, err
	}
	value, err := s.value()
	field := e.field(name)
	if err != nil || field == nil {
		return value, err
	}
	*field = unlessAbsent(value)
	return nil, nil
}

// scanMembers reads the next value, which must be an object.
func (e *Event) scanMembers(s *scanner) error {
	return s.object(func(name []byte) error {
		_, err := e.scanMember(s, name)
		return err
	})
}

func (e *Event) field(name []byte) *[]byte {
	switch string(name) {
	case "type":
		return &e.kind
	case "origin":
		return &e.origin
	case "event":
		return &e.event
	case "name":
		return &e.name
	case "category":
		return &e.category
	case "userId":
		return &e.userID
	case "anonymousId":
		return &e.anonymousID
	case "previousId":
		return &e.previousID
	case "groupId":
		return &e.groupID
	case "messageId":
		return &e.messageID
	case "timestamp":
		return &e.timestamp
	case "originalTimestamp":
		return &e.originalTimestamp
	case "sentAt":
		return &e.sentAt
	case "receivedAt":
		return &e.receivedAt
	case "properties":
		return &e.properties
	case "traits":
		return &e.traits
	case "withdrawal":
		return &e.withdrawal
	default:
		return nil
	}
}

// Normalize fills in the fields that SDKs leave out or put elsewhere, and corrects the event's time. Call it
// once, before any other method.
func (e *Event) Normalize(src *Source) {
	if e.kind == nil && src.Type != "" {
		e.kind = quote(src.Type)
	}
	e.origin = nil
	if src.Public {
		e.origin = []byte(`"` + rules.OriginPublic + `"`)
	}
	if e.name == nil && (e.is("page") || e.is("screen")) {
		e.name = lookup(e.properties, "name")
	}
	if e.traits == nil && e.is("identify") {
		e.traits = e.context.get("traits")
	}
	e.normalizeMessageID(src)
	e.normalizeContext(src)
	e.normalizeTimestamp(src)
}

func (e *Event) is(kind string) bool {
	return bytes.EqualFold(bytes.Trim(e.kind, `"`), []byte(kind))
}

func (e *Event) normalizeMessageID(src *Source) {
	if len(e.messageID) > 0 && e.messageID[0] == '"' {
		return
	}
	switch id, ok := textOf(e.messageID); {
	case ok:
		e.messageID = quote(id)
	case src.NewMessageID != nil:
		e.messageID = quote(src.NewMessageID())
	}
}

// normalizeContext merges the batch's context under the event's, and removes or
// adds the visitor's address. It takes the visitor token out.
func (e *Event) normalizeContext(src *Source) {
	if e.batchContext != nil {
		e.context = merge(e.batchContext, &e.context)
	}
	e.visitorToken = e.context.get(visitorTokenName)
	if e.visitorToken != nil {
		e.context.set(visitorTokenName, nil)
	}
	switch {
	case !src.KeepAddress && bytes.Contains(e.context.text, []byte(`"ip"`)):
		e.context.set("ip", nil)
	case src.KeepAddress && src.Address != "" && !e.Forwarded() && e.context.get("ip") == nil:
		e.context.set("ip", quote(src.Address))
	}
}

// contextName is the member of an event that holds its context.
const contextName = "context"

// visitorTokenName is the member of the context that holds a visitor token.
const visitorTokenName = "visitorToken"

// VisitorToken returns the token that the event came with, and whether it had one. The token
// is empty if it is no text.
func (e *Event) VisitorToken() (token string, sent bool) {
	token, _ = textOf(e.visitorToken)
	return token, e.visitorToken != nil
}

// Verify marks the event as sent by its user, if that is the given one, and reports whether it is.
func (e *Event) Verify(user string) bool {
	if id, _ := textOf(e.userID); id != user {
		return false
	}
	e.verified = []byte("true")
	return true
}

// Property returns the text or number at a path in the event's properties, or "". As in
// definitions, the path is first tried as one name.
func (e *Event) Property(path string) string {
	value := lookup(e.properties, path)
	if value == nil {
		value = lookup(e.properties, strings.Split(path, ".")...)
	}
	text, _ := textOf(value)
	return text
}

// DeduplicateBy gives a track, page or screen call a dedupId, which it shares with the calls of
// the same type and name that are given the same value.
func (e *Event) DeduplicateBy(value string) {
	kind, _ := textOf(e.kind)
	kind = cmp.Or(strings.ToLower(kind), "track")
	name, _ := textOf(e.event)
	switch kind {
	case "track":
	case "page", "screen":
		name, _ = textOf(e.name)
		name = cmp.Or(name, e.Property("path"), e.Context("page", "path"))
	default: // it may set traits or merge ids
		return
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", kind, name, value))
	e.dedupID = quote(hex.EncodeToString(sum[:12]))
}

// Forwarded reports whether another collector, such as Segment's, received the
// event first. The request then says nothing about the visitor's device.
func (e *Event) Forwarded() bool { return e.receivedAt != nil }

// Context returns the string at a path in the event's context, or "".
func (e *Event) Context(name string, below ...string) string {
	text, _ := textOf(e.context.get(name, below...))
	return text
}

// Consents reports whether the event grants a consent category, in Segment's and
// Jitsu's form (context.consent) or in RudderStack's (context.consentManagement).
func (e *Event) Consents(category string) bool {
	categories := e.context.get("consent", "categoryPreferences")
	management := e.context.get("consentManagement")
	if len(categories)+len(management) > rules.EventMax { // too large for a valid event, and many times that if decoded
		return false
	}
	var preferences map[string]any
	_ = json.Unmarshal(categories, &preferences) // any other shape grants nothing
	if granted, stated := preferences[category]; stated {
		return granted == true
	}
	listed := func(list string) bool {
		var ids []any
		_ = json.Unmarshal(lookup(management, list), &ids) // as above
		return slices.Contains(ids, any(category))
	}
	return listed("allowedConsentIds") && !listed("deniedConsentIds")
}

// OnlyWithdraws reports whether the event is an identify call whose sender has refused tracking.
func (e *Event) OnlyWithdraws() bool {
	return string(e.withdrawal) == "true" && string(e.kind) == `"identify"`
}

// Withdrawal returns the JSON of an identify call that only sets some withdrawals. Its one id is the userId if
// identified is set, and otherwise the anonymousId.
func (e *Event) Withdrawal(identified bool, withdrawn map[string]any) []byte {
	traits, _ := json.Marshal(withdrawn) // declared values always encode
	kept := Event{kind: e.kind, origin: e.origin, timestamp: e.timestamp, traits: traits}
	if identified {
		kept.userID = e.userID
	} else {
		kept.anonymousID = e.anonymousID
	}
	return with(kept.JSON(), "withdrawal", []byte("true"))
}

// JSON returns the event as Usher stores it.
func (e *Event) JSON() []byte {
	if e.notObject != nil {
		return e.notObject
	}
	out := append(make([]byte, 0, e.size()), '{')
	e.eachStored(func(name string, value []byte) { out = append(appendName(out, []byte(name)), value...) })
	if !e.context.isAbsent() {
		out = e.context.appendTo(appendName(out, []byte(contextName)))
	}
	return append(out, '}')
}

// size returns the length of the JSON of an event that is an object.
func (e *Event) size() int {
	size := len("{")
	e.eachStored(func(name string, value []byte) { size += memberSize(len(name), len(value)) })
	if !e.context.isAbsent() {
		size += memberSize(len(contextName), e.context.size())
	}
	return max(size, len("{}"))
}

// eachStored calls visit for the members that are stored before the context, in their order. It returns no array,
// because HTTP/2 runs each request on a new goroutine, whose stack such a large frame would make grow once more.
func (e *Event) eachStored(visit func(name string, value []byte)) {
	member := func(name string, value []byte) {
		if value != nil {
			visit(name, value)
		}
	}
	member("type", e.kind)
	member("origin", e.origin)
	member("verified", e.verified)
	member("event", e.event)
	member("name", e.name)
	member("category", e.category)
	member("userId", e.userID)
	member("anonymousId", e.anonymousID)
	member("previousId", e.previousID)
	member("groupId", e.groupID)
	member("messageId", e.messageID)
	member("dedupId", e.dedupID)
	member("timestamp", e.timestamp)
	member("properties", e.properties)
	member("traits", e.traits)
}
