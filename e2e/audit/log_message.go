package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Message is one stored message of a partition's log.
type Message struct {
	Seq       uint64
	Time      int64 // the stream's timestamp, Unix nanoseconds
	Kind      subject.Kind
	Encoding  membership.Encoding
	Payload   []byte
	PublishID string // its Nats-Msg-Id, if that counts
	WholeOnly bool   // it was stored before evaluation 21
}

// leadMax is how far log time may be ahead of a message's timestamp, in milliseconds. A larger lead means
// that a clock was wrong.
const leadMax = 5000

// logTime returns the log time at a message. A tick may advance it explicitly.
func logTime(before int64, m *Message) int64 {
	var tick struct{ Now int64 }
	if m.Kind == subject.KindTick && json.Unmarshal(m.Payload, &tick) != nil {
		tick.Now = 0 // the tick has no time
	}
	return max(before, m.Time/1_000_000, tick.Now)
}

// eventTime converts a message's timestamp to log time. If a wrong clock has pushed log time ahead, the event
// keeps the age that it had when it was stored.
func eventTime(timestamp, at, stored int64) int64 {
	if timestamp >= at {
		return at
	}
	if lead := at - stored; lead > leadMax {
		return min(at, timestamp+lead)
	}
	return timestamp
}

// The limits of a message, as SPEC.md and the decoder's documentation name
// them.
const (
	payloadMax = 32 << 10
	depthMax   = 32
)

// body is a valid, decoded message.
type body struct {
	key         membership.UserKey
	userID      string
	anonymousID string
	previousID  string
	messageID   string
	retryID     string // the messageId, else the Nats-Msg-Id with the payload
	dedupID     string
	update      bool // a trait update; else an event
	call        audience.CallType
	name        string
	timestamp   int64 // Unix milliseconds; membership.Never if none
	sessionID   string
	properties  map[string]any
	context     map[string]any
	traits      map[string]any
	loaded      bool        // a trait update that says it is imported
	initial     []any       // the traits of an update that a sync sends first, or again
	withdrawal  bool        // an identify call that counts as a trait update of a stored key
	public      bool        // sent with a public key, and so untrusted
	tooLarge    bool        // a trait update of which only the withdrawals and addresses count
	verified    bool        // an event with a valid visitor token
	imports     *importBody // of an import message, which is no event

	renews       []any // the consents in context.renews
	changedAfter int64 // of a sync's update, or 0

	groupID     any
	groupTraits bool               // an entity's group call, which sets traits
	origin      *origin            // of a copy
	ownedAlong  *link              // of a transfer of owned entities, which is no event either
	ownedFrom   membership.UserKey // the sender of that transfer
	contact     contact            // of a guest's event
	handOver    *handOver          // of a transfer that changes an entity's owner
	ownsUntil   int64              // see timeline.markOwning
	duplicate   bool               // its key has deduplicated it

	exprs      expressions          // of all definitions
	celResults map[celQuestion]bool // cached results of exprs
}

// rejection is the error of an invalid message: the reason that the rejected stream must have.
type rejection string

func (u rejection) Error() string { return string(u) }

// decode reads an events or traits message.
func decode(m *Message, partition, partitions int) (*body, error) {
	if len(m.Payload) <= payloadMax {
		return decodeAnySize(m, partition, partitions)
	}
	b, err := decodeAnySize(m, partition, partitions)
	if err != nil || m.WholeOnly || !b.setsTraits() {
		return nil, rejection(membership.ReasonTooLarge)
	}
	return b.oversized(), nil
}

func decodeAnySize(m *Message, partition, partitions int) (*body, error) {
	doc, err := document(m)
	if err != nil {
		return nil, err
	}
	b := &body{timestamp: membership.Never, userID: idOf(doc["userId"]), anonymousID: idOf(doc["anonymousId"]), messageID: idOf(doc["messageId"])}
	if err := b.identify(doc); err != nil {
		return nil, err
	}
	b.public, b.loaded = doc["origin"] == "public", m.Kind == subject.KindTraits && doc["imported"] == true
	var isMap bool
	b.traits, isMap = doc["traits"].(map[string]any)
	if b.update = m.Kind == subject.KindTraits; b.update && !isMap {
		return nil, rejection(membership.ReasonNotJSON)
	}
	if context, isObject := doc["context"].(map[string]any); isObject {
		b.renews, _ = context["renews"].([]any)
	}
	if b.update {
		b.initial, _ = doc["initial"].([]any)
		b.tooLarge = doc["tooLarge"] == true && !m.WholeOnly
		b.changedAfter, _ = strconv.ParseInt(idOf(doc["changedAfter"]), 10, 64) // 0 if it is no number
	} else if err := b.event(doc); err != nil {
		return nil, err
	}
	if !b.update && b.call == audience.Identify && doc["withdrawal"] == true {
		b.update, b.withdrawal, b.verified = true, true, false
		b.messageID, b.dedupID, b.renews = "", "", nil
	}
	b.retryID = b.messageID
	if b.retryID == "" && m.PublishID != "" && !b.update {
		b.retryID = fmt.Sprintf("%q %q", m.PublishID, m.Payload)
	}
	if stamp := doc["timestamp"]; stamp != nil && stamp != "" {
		at, isInstant := parseTimestamp(stamp)
		if !isInstant || at.UnixMilli() < 0 || at.Year() > 9999 {
			return nil, rejection(membership.ReasonBadTimestamp)
		}
		b.timestamp = at.UnixMilli()
	}
	if partitionOf(b.key, partitions) != partition {
		return nil, rejection(membership.ReasonMisrouted)
	}
	return b, nil
}

// identify reads the message's key.
func (b *body) identify(doc map[string]any) error {
	switch doc["userId"].(type) {
	case bool, []any, map[string]any:
		return rejection(membership.ReasonNoKey)
	}
	b.key = membership.UserKey(b.userID)
	if b.key == "" {
		b.key = membership.UserKey(b.anonymousID)
	}
	if b.key == "" || len(b.key) > userKeyMax {
		return rejection(membership.ReasonNoKey)
	}
	return nil
}

// event reads the fields that only an event has.
func (b *body) event(doc map[string]any) error {
	word, _ := doc["type"].(string)
	word = strings.ToLower(word)
	if name, _ := doc["event"].(string); name != "" && doc["type"] == nil {
		word = "track"
	}
	if word == "import" {
		return b.readImport(doc["import"])
	}
	calls := map[string]audience.CallType{
		"track": audience.Track, "page": audience.Page, "screen": audience.Screen,
		"identify": audience.Identify, "group": audience.GroupCall, "alias": audience.Alias,
	}
	call, known := calls[word]
	if !known {
		return rejection(membership.ReasonUnknownType)
	}
	b.call = call
	switch call {
	case audience.Track:
		b.name, _ = doc["event"].(string)
	case audience.Page, audience.Screen:
		b.name, _ = doc["name"].(string)
	}
	b.previousID, b.verified = idOf(doc["previousId"]), doc["verified"] == true
	b.dedupID, b.groupID = idOf(doc["dedupId"]), doc["groupId"]
	b.properties, _ = doc["properties"].(map[string]any)
	b.context, _ = doc["context"].(map[string]any)
	b.sessionID = idOf(b.context["sessionId"])
	if (call == audience.Page || call == audience.Screen) && b.name == "" {
		b.name, _ = b.properties["name"].(string)
	}
	if call == audience.Page && b.name == "" {
		b.name = pagePath(b.properties, b.context["page"])
	}
	if call == audience.Identify && len(b.traits) == 0 {
		b.traits, _ = b.context["traits"].(map[string]any)
	}
	return nil
}

// parseTimestamp reads RFC 3339, its unambiguous variants, and Unix time.
func parseTimestamp(stamp any) (time.Time, bool) {
	text, _ := textOf(stamp)
	if unix := unixTime.FindStringSubmatch(text); unix != nil {
		seconds, _ := strconv.ParseInt(unix[1], 10, 64)
		nanoseconds, _ := strconv.ParseInt((unix[2] + unix[3] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanoseconds), true
	}
	if form := clockTime.FindStringSubmatch(text); form != nil {
		offset := "Z"
		if form[5] != "" {
			offset = form[5] + ":" + cmp.Or(form[6], "00")
		}
		return instant(form[1] + "T" + form[2] + cmp.Or(form[3], ":00") + offset)
	}
	return time.Time{}, false
}

var (
	unixTime  = regexp.MustCompile(`^(\d{10})(\d{3})?(?:\.(\d*))?$`)
	clockTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d)(:\d\d(?:\.\d+)?)?(?: ?([Zz]|([+-]\d\d)(?::?(\d\d))?))?(?: UTC)?$`)
)

// idOf is an id as text: it may be a number.
func idOf(v any) string {
	if _, isBool := v.(bool); isBool {
		return ""
	}
	text, _ := textOf(v)
	return text
}

// document decodes the body into plain values. A whole number is a
// json.Number, which has all its digits, and any other a float64.
func document(m *Message) (map[string]any, error) {
	var doc any
	var err error
	if m.Encoding != membership.JSON {
		doc, err = fromMessagePack(m.Payload, m.Encoding == membership.LegacyMessagePack)
	} else {
		doc, err = fromJSON(m.Payload)
	}
	if err != nil {
		return nil, err
	}
	if doc, err = plain(doc); err != nil {
		return nil, err
	}
	fields, isMap := doc.(map[string]any)
	if !isMap {
		return nil, rejection(membership.ReasonNotJSON)
	}
	if depth(fields) > depthMax {
		return nil, rejection(membership.ReasonTooDeep)
	}
	return fields, nil
}

func fromJSON(payload []byte) (any, error) {
	if !json.Valid(payload) {
		return nil, rejection(membership.ReasonNotJSON)
	}
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	var doc any
	if err := d.Decode(&doc); err != nil {
		return nil, rejection(membership.ReasonNotJSON)
	}
	return doc, nil
}

// plain normalizes every number of a document.
func plain(v any) (any, error) {
	return each(v, func(v any) (any, error) {
		switch v := v.(type) {
		case json.Number:
			f, err := v.Float64()
			if err != nil {
				return nil, rejection(membership.ReasonBadNumber)
			}
			if strings.ContainsAny(v.String(), ".eE") {
				return f, nil
			}
			return v, nil
		case int64, uint64:
			return json.Number(fmt.Sprint(v)), nil
		case float64:
			if math.IsNaN(v) || math.IsInf(v, 0) {
				return nil, rejection(membership.ReasonBadNumber)
			}
			return v, nil
		case nil, bool, string:
			return v, nil
		}
		return nil, rejection(membership.ReasonNotJSON)
	})
}

// each returns a copy of a document with f applied to every scalar.
func each(v any, f func(any) (any, error)) (any, error) {
	var err error
	switch v := v.(type) {
	case map[string]any:
		out := make(map[string]any, len(v))
		for name, member := range v {
			if out[name], err = each(member, f); err != nil {
				return nil, err
			}
		}
		return out, nil
	case []any:
		out := make([]any, len(v))
		for i, member := range v {
			if out[i], err = each(member, f); err != nil {
				return nil, err
			}
		}
		return out, nil
	}
	return f(v)
}

// depth counts how deep maps and lists nest.
func depth(v any) int {
	deepest := 0
	switch v := v.(type) {
	case map[string]any:
		for _, member := range v {
			deepest = max(deepest, depth(member))
		}
	case []any:
		for _, member := range v {
			deepest = max(deepest, depth(member))
		}
	default:
		return 0
	}
	return deepest + 1
}

// ruleChange is the payload of a rules message.
type ruleChange struct {
	Revision uint64 `json:"revision"`
	Keep     int64  `json:"keep"`    // the log's retention in milliseconds; 0 is unlimited
	Defined  int64  `json:"defined"` // when the definitions were stored
	Fixed    bool   `json:"fixed"`   // spans are measured from Defined, however late the message is
}

// ruleChangeOf decodes a rules message.
func ruleChangeOf(m *Message) (c ruleChange, err error) {
	if err := json.Unmarshal(m.Payload, &c); err != nil {
		return c, fmt.Errorf("rules message %d: %w", m.Seq, err)
	}
	return c, nil
}

// urlPath captures the path of a relative URL, or that of an absolute one
// without its first slash.
var urlPath = regexp.MustCompile(`^(?:/([^?#]*)|[^?#]*?://[^/?#]*/?([^?#]*))`)

// pagePath returns the first path that one of the objects has, in its path or in
// its url. It is the name of a page call without one.
func pagePath(objects ...any) string {
	for _, object := range objects {
		page, _ := object.(map[string]any)
		if path, _ := page["path"].(string); strings.HasPrefix(path, "/") {
			return path
		}
		url, _ := page["url"].(string)
		if m := urlPath.FindStringSubmatch(url); m != nil {
			return "/" + m[1] + m[2]
		}
	}
	return ""
}

// userKeyMax is the greatest length of a key, in bytes.
const userKeyMax = 256

// partitionOf returns a key's partition: the 32-bit FNV-1a hash of its subject token, modulo the count.
func partitionOf(key membership.UserKey, partitions int) int {
	hash := uint32(2166136261)
	for _, b := range []byte(tokenOf(string(key))) {
		hash = (hash ^ uint32(b)) * 16777619
	}
	return int(hash % uint32(partitions))
}

// tokenOf encodes a key as a subject token. It percent-encodes characters that a token cannot hold, the
// percent sign and invalid UTF-8.
func tokenOf(key string) string {
	var b strings.Builder
	for key != "" {
		r, size := utf8.DecodeRuneInString(key)
		invalid := r == utf8.RuneError && size == 1
		if invalid || r < ' ' || r == 0x7f || strings.ContainsRune(" .*>%", r) {
			fmt.Fprintf(&b, "%%%02X", key[0])
		} else {
			b.WriteString(key[:size])
		}
		key = key[size:]
	}
	return b.String()
}

// admit applies the placeholder ids of the active revision to a message.
func (tl *timeline) admit(b *body) error {
	revision := tl.ruleSets[len(tl.ruleSets)-1].revision
	if tl.isPlaceholder(revision, string(b.key)) {
		return rejection(membership.ReasonPlaceholder)
	}
	for _, id := range []*string{&b.anonymousID, &b.previousID} {
		if tl.isPlaceholder(revision, *id) {
			*id = ""
		}
	}
	if b.userID != "" && ofStrangers(b.anonymousID) {
		b.anonymousID = ""
	}
	return nil
}

// ofStrangers reports whether an anonymous id is one of those that SPEC.md calls shared.
func ofStrangers(id string) bool {
	return slices.Contains([]string{"guest", "0", "nan", "false", "anonymousid"}, strings.ToLower(strings.TrimSpace(id)))
}

func (tl *timeline) isPlaceholder(revision uint64, id string) bool {
	list, changed := tl.cfg.Placeholders[revision]
	if !changed {
		list = membership.Placeholders{}.IDs() // data, not evaluation
	}
	return slices.ContainsFunc(list, func(entry string) bool { return strings.EqualFold(entry, strings.TrimSpace(id)) })
}

// setsTraits reports whether the message's traits are those of its key.
func (b *body) setsTraits() bool { return b.update || b.call == audience.Identify || b.groupTraits }
