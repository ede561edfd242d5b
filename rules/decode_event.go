package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// EventMax bounds one message: an event, or a trait update.
const EventMax = 32 << 10

// OriginPublic is the origin of a message sent with a public write key, which any visitor of a page can read.
// The gateway sets it.
const OriginPublic = "public"

// userKeyMax bounds a user id or anonymous id, in bytes.
const userKeyMax = 256

// Event is one decoded behavioural event. It shares memory with a copy of its payload; user state never does.
//
// A track call whose event name is missing or not a string is accepted: its Name is empty, and only
// conditions on any event ("*", or a call type) match it. Fields of the wrong type count as missing, with
// three exceptions: the key and the type, without which the event is meaningless, and the timestamp, without
// which it would count at the wrong time.
type Event struct {
	Call        audience.CallType
	Untyped     bool   // it had an event name but no type, so it is a track call
	Name        string // event of a track call, name of a page or screen call; the path of a page call without a name
	Key         membership.UserKey
	UserID      string
	AnonymousID string
	PreviousID  string
	MessageID   string
	DedupID     string // a user's events with the same DedupID are deduplicated
	Timestamp   int64  // Unix milliseconds; Never if the event carries none
	SessionID   string
	Traits      map[string]any // see SetsTraits
	Public      bool           // it was sent with a public write key
	Verified    bool           // it is public, and a gateway has checked a visitor token for its userId
	Import      *Import        // set for a message of type [ImportType], which is no event itself
	// Withdrawal marks what a gateway keeps of an identify call that lacks consent. It counts as a trait update, and
	// only for a key that is already stored.
	Withdrawal bool

	context string // the message from its context on, if it sets traits
	retryID string // see SetPublishID
	noID    string // the name of a secondary id that is neither text nor a number
	// values holds the extracted values, one per path of the rule set from. body is kept to extract them
	// again for another rule set.
	values []value
	few    [8]value // backs values while they fit
	from   *RuleSet
	body   string
}

// reset clears ev for reuse, and keeps the memory of its values.
func (ev *Event) reset(rs *RuleSet, body string) {
	ev.UserID = ""
	ev.AnonymousID = ""
	ev.PreviousID = ""
	ev.MessageID = ""
	ev.SessionID = ""
	ev.Name = ""
	ev.Traits = nil
	ev.Public = false
	ev.Import = nil
	ev.Verified = false
	ev.Withdrawal = false
	ev.DedupID = ""
	ev.context = ""
	ev.noID = ""
	ev.retryID = ""
	ev.values = ev.values[:0]
	ev.from = rs
	ev.body = body
}

// SetPublishID gives a decoded event its message's Nats-Msg-Id, which may be empty. The payload is part of the
// [Event.RetryID], because producers reuse an id, such as an order's, for different events.
func (ev *Event) SetPublishID(id string, payload []byte) {
	if id != "" && ev.MessageID == "" {
		ev.retryID = id + "\n" + string(payload) // no header has a line feed
	}
}

// RetryID returns the text that an event shares with its retries, or "". Only its hash may be stored, and it must
// not be shown as a messageId, by which imports pair events.
func (ev *Event) RetryID() string { return cmp.Or(ev.MessageID, ev.retryID) }

// Others returns the distinct ids to merge into the userId. refused is set if one of them is invalid.
func (ev *Event) Others() (keys []membership.UserKey, refused *membership.Rejection) {
	if ev.UserID == "" {
		return nil, nil
	}
	refuse := func(why string) {
		refused = &membership.Rejection{Reason: membership.ReasonSignIn, Detail: why + ": no identity is merged"}
	}
	if ev.noID != "" {
		refuse(ev.noID + " is neither text nor a number")
	}
	for _, id := range [...]string{ev.AnonymousID, ev.PreviousID} {
		switch key := membership.UserKey(id); {
		case id == "" || key == ev.Key || slices.Contains(keys, key):
		case len(id) > userKeyMax:
			refuse("an id of " + strconv.Itoa(len(id)) + " bytes, at most " + strconv.Itoa(userKeyMax))
		default:
			keys = append(keys, key)
		}
	}
	return keys, refused
}

// DecodeEvent decodes one event, and extracts only the values that the rule set reads. It always validates
// the whole body.
//
// The error is a *[membership.Rejection], with one of these reasons:
//   - too_large: over [EventMax] bytes
//   - too_deep: over 32 levels
//   - not_json: not a JSON or MessagePack object
//   - bad_number: NaN, an infinity, or a magnitude beyond float64
//   - no_key: neither a userId nor an anonymousId, a userId that is neither text nor a number,
//     or a key longer than 256 bytes
//   - unknown_type: a type other than the six, or neither a type nor an event
//   - bad_timestamp: a timestamp that [membership.ParseTime] rejects
//
// A timestamp in the future is valid: the event counts at its ingestion time. The last of two duplicate
// members wins, as in encoding/json.
func (rs *RuleSet) DecodeEvent(payload []byte, enc membership.Encoding) (*Event, error) {
	ev := new(Event)
	if err := rs.DecodeEventInto(ev, payload, enc); err != nil {
		return nil, err
	}
	return ev, nil
}

// DecodeEventInto is [RuleSet.DecodeEvent] into an existing event, which it overwrites.
func (rs *RuleSet) DecodeEventInto(ev *Event, payload []byte, enc membership.Encoding) error {
	body, rejection := bodyText(payload, enc)
	if rejection == nil {
		rejection = rs.decodeInto(ev, body)
	}
	if rejection != nil {
		return rejection
	}
	return nil
}

// DecodeEventText is [RuleSet.DecodeEventInto] for JSON text. It suits callers that decode many events and
// keep none: the event shares the text's memory.
func (rs *RuleSet) DecodeEventText(ev *Event, body string) error {
	if rejection := tooLarge(len(body)); rejection != nil {
		return rejection
	}
	if rejection := rs.decodeInto(ev, body); rejection != nil {
		return rejection
	}
	return nil
}

// under returns the event with the values that rs reads, and decodes it again if necessary.
func (ev *Event) under(rs *RuleSet) *Event {
	if ev.from == rs || ev.body == "" {
		return ev
	}
	again := new(Event)
	if rejection := rs.decodeInto(again, ev.body); rejection != nil {
		panic("rules: a decoded event does not decode again: " + rejection.Error())
	}
	again.Timestamp = ev.Timestamp // which may have been corrected
	again.retryID = ev.retryID
	return again
}

// DecodeTraits decodes one trait update: userId or anonymousId, and traits. The error is a
// *[membership.Rejection], with the reasons of [RuleSet.DecodeEvent] that apply. The reason is not_json if
// traits is missing or not an object, because values sent beside it would be dropped silently. Empty traits
// are valid and change nothing.
func DecodeTraits(payload []byte, enc membership.Encoding) (*TraitUpdate, error) {
	return decodeTraits(payload, enc, &Event{}, true)
}

// SkimTraits is [DecodeTraits] without the cost of building the values: it validates them, and leaves Traits
// nil. It overwrites scratch.
func SkimTraits(payload []byte, enc membership.Encoding, scratch *Event) (*TraitUpdate, error) {
	*scratch = Event{}
	return decodeTraits(payload, enc, scratch, false)
}

func decodeTraits(payload []byte, enc membership.Encoding, scratch *Event, values bool) (*TraitUpdate, error) {
	body, rejection := bodyText(payload, enc)
	if rejection != nil {
		return nil, rejection
	}
	return decodeTraitsText(body, scratch, values)
}

func decodeTraitsText(body string, scratch *Event, values bool) (*TraitUpdate, error) {
	x := extractor{sc: scanner{s: body}, ev: scratch}
	if !x.topLevel() || !x.finishKey() || !x.finishTimestamp() {
		return nil, x.sc.err
	}
	u := &TraitUpdate{Key: x.ev.Key, UserID: x.ev.UserID, AnonymousID: x.ev.AnonymousID, Timestamp: x.ev.Timestamp, Public: x.ev.Public, Imported: x.imported}
	if x.tooLarge {
		u.Oversize = senderLeftOut()
	}
	owner, changedAfter := valueAt(x.owner), valueAt(x.changedAfter)
	u.Owner, _ = owner.asText()
	if text, ok := changedAfter.asText(); ok {
		u.changedAfter, _ = strconv.ParseInt(text, 10, 64) // 0 if it is no number
	}
	if !values && strings.HasPrefix(x.traits, "{") {
		return u, nil
	}
	u.context = x.context
	u.initial, _ = valueAt(x.initial).more.([]any)
	switch traits := valueAt(x.traits); traits.kind {
	case objectValue:
		u.Traits = traits.object()
		return u, nil
	case missingValue:
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: `no traits: a trait update is {"userId": ..., "traits": {...}}`}
	default:
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "traits is not an object"}
	}
}

// KeyOf returns the key of an event or trait update. The error is a *[membership.Rejection], with the reasons
// of [RuleSet.DecodeEvent] that apply.
func KeyOf(payload []byte, enc membership.Encoding) (membership.UserKey, error) {
	body, rejection := bodyText(payload, enc)
	if rejection != nil {
		return "", rejection
	}
	x := extractor{sc: scanner{s: body}, ev: &Event{}}
	if !x.topLevel() || !x.finishKey() {
		return "", x.sc.err
	}
	return x.ev.Key, nil
}

// bodyText returns the message as JSON text.
func bodyText(payload []byte, enc membership.Encoding) (string, *membership.Rejection) {
	if rejection := tooLarge(len(payload)); rejection != nil {
		return "", rejection
	}
	return anyBodyText(payload, enc)
}

// anyBodyText is bodyText for a message of any size.
func anyBodyText(payload []byte, enc membership.Encoding) (string, *membership.Rejection) {
	if enc == membership.MessagePack || enc == membership.LegacyMessagePack {
		return transcode(payload, enc)
	}
	return string(payload), nil
}

// JSONText returns the body of an event or trait update as JSON; a JSON payload is returned unchanged. The
// error is a *[membership.Rejection] for invalid MessagePack or an oversized payload.
func JSONText(payload []byte, enc membership.Encoding) (string, error) {
	body, rejection := bodyText(payload, enc)
	if rejection != nil {
		return "", rejection
	}
	return body, nil
}

func tooLarge(size int) *membership.Rejection {
	if size <= EventMax {
		return nil
	}
	return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: strconv.Itoa(size) + " bytes, at most " + strconv.Itoa(EventMax)}
}

// Inactive reports whether the event has context.active false, by which the Segment
// spec marks a call that the user did not cause, such as a nightly import. It counts
// like any event but starts and extends no session.
func (ev *Event) Inactive() bool {
	for i := range ev.values {
		if v := &ev.values[i]; v.slot == ev.from.paths.active.slot {
			return v.scalar() && v.reads("false", caseExact)
		}
	}
	return false
}
