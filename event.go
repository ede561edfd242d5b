package usher

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// UserKey identifies a user. It is the user id, or the anonymous id of a visitor who has none.
type UserKey = membership.UserKey

// AudienceKey identifies an audience. It consists of lower-case letters, digits and dashes.
type AudienceKey = membership.AudienceKey

// MessageMax is the maximum size of an encoded event or trait update, in bytes.
const MessageMax = 32 << 10

// EventType is the type of a call in the Segment spec.
type EventType string

// The event types. An Identify or Alias call that carries two ids merges their identities.
const (
	Track    EventType = "track"
	Page     EventType = "page"
	Screen   EventType = "screen"
	Identify EventType = "identify"
	Group    EventType = "group"
	Alias    EventType = "alias"
)

// Event is a user's action, in the format of the Segment spec. It needs a UserID or an AnonymousID, and a
// track call needs an Event name. The other fields are optional.
type Event struct {
	// Type is the type of call. The zero value means [Track].
	Type EventType
	// Event is the name of a track call, such as "Product Added".
	Event string
	// Name is the name of a page or screen call, such as "Pricing".
	Name string
	// UserID and AnonymousID identify the user. At least one must be set. With both, the event belongs to
	// UserID.
	UserID      string
	AnonymousID string
	// MessageID deduplicates the event: it is dropped if its id is among the user's last 1,024. If MessageID
	// is empty, each call of Publish generates a random one, so set it if you may publish the same event
	// again.
	MessageID string
	// Timestamp is the event time, with millisecond precision. If it is zero or in the future, the ingestion
	// time is used.
	Timestamp time.Time
	// Properties describe the event, Traits the user (in an identify call), and Context the device or page.
	// Their values must be encodable by encoding/json.
	Properties map[string]any
	Traits     map[string]any
	Context    map[string]any
	// PreviousID is the id that an alias call renames to UserID. Later events with
	// that UserID reach the renamed user.
	PreviousID string
}

// Key returns the event's user key: UserID if it is set, else AnonymousID. It returns [ErrNoKey] if that id
// is empty or too long.
func (e Event) Key() (UserKey, error) {
	key := cmp.Or(e.UserID, e.AnonymousID)
	if _, err := subject.Encode(key); err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	return UserKey(key), nil
}

// wireEvent defines the names and order of an event's JSON fields.
type wireEvent struct {
	Type        EventType      `json:"type"`
	Event       string         `json:"event,omitempty"`
	Name        string         `json:"name,omitempty"`
	UserID      string         `json:"userId,omitempty"`
	AnonymousID string         `json:"anonymousId,omitempty"`
	PreviousID  string         `json:"previousId,omitempty"`
	MessageID   string         `json:"messageId"`
	Timestamp   string         `json:"timestamp,omitempty"`
	Properties  map[string]any `json:"properties,omitempty"`
	Traits      map[string]any `json:"traits,omitempty"`
	Context     map[string]any `json:"context,omitempty"`
}

// MarshalJSON returns the event's wire format. If MessageID is empty, each call generates a new random one.
func (e Event) MarshalJSON() ([]byte, error) {
	w := wireEvent{
		Type: e.Type, Event: e.Event, Name: e.Name, UserID: e.UserID, AnonymousID: e.AnonymousID, PreviousID: e.PreviousID,
		MessageID: e.MessageID, Properties: e.Properties, Traits: e.Traits, Context: e.Context,
	}
	if w.Type == "" {
		w.Type = Track
	}
	if w.MessageID == "" {
		w.MessageID = rand.Text()
	}
	if !e.Timestamp.IsZero() {
		w.Timestamp = membership.FormatTime(e.Timestamp.UnixMilli())
	}
	return json.Marshal(w)
}

// encode validates and encodes the event. A node would reject an invalid event asynchronously, and the
// producer would not notice.
func (e Event) encode() (UserKey, []byte, error) {
	key, err := e.Key()
	if err != nil {
		return "", nil, err
	}
	switch e.Type {
	case "", Track:
		if e.Event == "" {
			return "", nil, fmt.Errorf("%w: a track call needs an event name", ErrEvent)
		}
	case Page, Screen, Identify, Group, Alias:
	default:
		return "", nil, fmt.Errorf("%w: unknown type %q", ErrEvent, e.Type)
	}
	data, err := e.MarshalJSON()
	if err != nil {
		return "", nil, fmt.Errorf("%w: %w", ErrEvent, err)
	}
	return key, data, nil
}
