package generate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Message is one message as a producer publishes it.
type Message struct {
	Key      string
	Kind     subject.Kind
	Encoding membership.Encoding
	Payload  []byte
	Fault    string // how it is unusual; empty for an ordinary message
	// PublishID is its Nats-Msg-Id header.
	PublishID string
}

// PanicPrefix starts the messageId of a message whose step the simulation makes panic.
const PanicPrefix = "panic-"

// Traffic draws the messages that producers publish about a few users.
type Traffic struct {
	*Source
	users     []string
	ids       map[string][]string // messageIds by user
	sessions  map[string]int      // how many sessions each device has had
	published int
	sent      []Message // the events that a plain client may retry

	// Malformed and Panics are how many of 1,000 messages are invalid, and how many make their step panic.
	Malformed, Panics int
	// Spread says how timestamps are distributed around log time.
	Spread Spread
	// SignIns adds anonymous events of devices, and identity merges of devices and of user ids.
	SignIns bool
	// Merged says that the caller adds identity merges of its own, which the auditor checks.
	Merged bool
	// Visitors is how many of the users, the last ones, send no userId. Most of their traits are public.
	Visitors int
	// PlainClients makes most events rely on a reused Nats-Msg-Id, adds their retries, and writes MessagePack as
	// common libraries do.
	PlainClients bool
	// FewTraits leaves out most of the visitors' traits, so that they can become blank.
	FewTraits bool
	// ManyTraits makes half of the messages trait updates.
	ManyTraits bool
	// Entities, if not nil, adds the ids of entities to events. It draws from its own source.
	Entities *Entities
}

// Spread says how timestamps are distributed around log time.
type Spread uint8

// Scattered timestamps fall anywhere. Aligned ones are one of a few durations in the past, so that the
// windows of many events end at one instant. Punctual messages have their time of publication as their
// timestamp, and unique messageIds.
const (
	Scattered Spread = iota
	Aligned
	Punctual
)

// Traffic returns the traffic of n users. Some keys hold characters that a
// subject cannot, and some are digits that a double cannot keep.
func (s *Source) Traffic(n int) *Traffic {
	t := &Traffic{Source: s, ids: make(map[string][]string), sessions: make(map[string]int)}
	for i := range n {
		t.users = append(t.users, fmt.Sprintf(pick(s, "u%d", "u%d", "u.%d", "ü %d", "900719925474099%d"), i))
	}
	return t
}

// Users returns the keys.
func (t *Traffic) Users() []string { return t.users }

// Next draws a message that is published at now, Unix milliseconds.
func (t *Traffic) Next(now int64) Message {
	t.published++
	user := pick(t.Source, t.users...)
	doc := map[string]any{"userId": user}
	visitor := slices.Index(t.users, user) >= len(t.users)-t.Visitors
	traitless := visitor && t.FewTraits && t.chance(95)
	switch {
	case visitor:
		if doc = map[string]any{"anonymousId": user}; t.chance(90) {
			doc["origin"] = "public"
		}
	case t.SignIns && t.chance(35):
		user = pick(t.Source, devices()...)
		doc = map[string]any{"anonymousId": user}
	case t.chance(20):
		doc = map[string]any{"anonymousId": user}
	case t.chance(21):
		doc["anonymousId"] = devices()[0]
	}
	updates := 15
	if t.ManyTraits {
		updates = 50
	}
	if !traitless && t.chance(updates) {
		doc["traits"] = t.traits(now)
		if now%3 == 0 && !t.SignIns && !t.Merged { // the auditor does not follow imports through merges
			doc["imported"] = true
		}
		if t.ManyTraits && t.chance(40) { // as a sync marks its first cells
			doc["initial"] = []string{"plan", "tags", "address", "vip"}
		}
		fault := t.stamp(doc, now)
		t.number(doc, "userId", "anonymousId")
		m := t.encode(user, subject.KindTraits, doc)
		m.Fault = fault
		return m
	}
	fault := t.event(user, doc, now)
	if traitless {
		dropTraits(doc)
	}
	if t.chance(20) {
		doc["origin"] = pick(t.Source, "public", "public", "server")
		if doc["userId"] != nil && t.published%2 == 0 {
			doc["verified"] = true
		}
	}
	if t.SignIns && t.chance(20) {
		t.addMerge(user, doc)
	}
	if word := fmt.Sprint(doc["type"]); t.SignIns && doc["userId"] != nil && (strings.EqualFold(word, "identify") || strings.EqualFold(word, "alias")) {
		delete(doc, "timestamp") // a backdated merge divides state, which the engine does not retain in full
	}
	if t.Entities != nil {
		t.Entities.address(doc, slices.Index(t.users, user), now)
	}
	t.number(doc, "userId", "anonymousId", "messageId")
	m := t.encode(user, subject.KindEvents, doc)
	m.Fault = fault
	if t.IntN(1000) < t.Malformed {
		t.invalidate(&m, doc)
	}
	return m
}

// dropTraits removes a call's traits.
func dropTraits(doc map[string]any) {
	delete(doc, "traits")
	if context, ok := doc["context"].(map[string]any); ok {
		delete(context, "traits")
	}
}

// devices returns the anonymous ids.
func devices() []string { return []string{"device", "kiosk"} }

// addMerge turns a call into a merge of a device, or another user id, into this user.
func (t *Traffic) addMerge(user string, doc map[string]any) {
	doc["type"], doc["userId"] = pick(t.Source, "identify", "identify", "alias"), user
	delete(doc, "event")
	others := append(devices(), t.users...)
	if doc["anonymousId"] = pick(t.Source, others...); doc["type"] == "alias" {
		doc["previousId"] = pick(t.Source, others...)
		if t.chance(50) {
			delete(doc, "anonymousId")
		}
	}
}

// event fills in an event.
func (t *Traffic) event(user string, doc map[string]any, now int64) (fault string) {
	traitsInContext := false
	switch t.IntN(13) {
	case 0, 1:
		doc["type"], doc["name"] = "page", pick(t.Source, pageNames()...)
	case 2:
		doc["type"], doc["name"] = "screen", pick(t.Source, pageNames()...)
	case 3:
		doc["type"], doc["traits"] = "identify", t.traits(now)
		if traitsInContext = t.chance(30); traitsInContext {
			delete(doc, "traits")
		}
	case 4:
		doc["type"] = pick(t.Source, "group", "alias")
	case 5:
		doc["type"], doc["event"] = "track", pick(t.Source, "Heartbeat", "Heartbeat", "Tab Hidden")
	default:
		doc["type"], doc["event"] = "track", pick(t.Source, eventNames()...)
		if t.chance(10) {
			doc["traits"] = t.traits(now)
		}
	}
	if t.chance(97) {
		context := t.context(user, now)
		if traitsInContext {
			context["traits"] = t.traits(now)
		}
		doc["properties"], doc["context"] = t.properties(now), context
	}
	t.varyType(doc)
	fault = t.stamp(doc, now)
	id := fmt.Sprintf(pick(t.Source, "m%d", "m%d", "%d"), t.published)
	switch known := t.ids[user]; {
	case t.Spread == Punctual:
	case t.IntN(1000) < t.Panics:
		id = PanicPrefix + id
		fault = "panic"
	case len(known) > 0 && t.chance(6):
		id, fault = pick(t.Source, known...), "duplicate messageId"
	case t.chance(5):
		return fault // no messageId
	}
	doc["messageId"] = id
	t.ids[user] = append(t.ids[user], id)
	return fault
}

// stamp gives an event its timestamp.
func (t *Traffic) stamp(doc map[string]any, now int64) (fault string) {
	at := now
	switch t.Spread {
	case Aligned:
		return t.align(doc, now)
	case Punctual:
		doc["timestamp"] = time.UnixMilli(now).UTC().Format("2006-01-02T15:04:05.000Z")
		return ""
	}
	switch t.IntN(14) {
	case 0, 1, 2:
		return ""
	case 3:
		at, fault = now-int64(t.duration()), "late"
	case 4:
		at, fault = now-int64(t.IntN(int(2*hour))), "late"
	case 5, 6:
		at, fault = now-int64(t.IntN(int(30*minute))), "late by less than idle"
	case 7:
		at, fault = now+int64(t.IntN(int(hour))), "future timestamp"
	case 8, 9, 10:
		at, fault = now-int64(t.IntN(int(30*second))), "late by seconds"
	}
	stamp := time.UnixMilli(at).UTC()
	if t.chance(30) {
		stamp = stamp.In(time.FixedZone("", -5*60*60))
	}
	doc["timestamp"] = stamp.Format("2006-01-02T15:04:05.000Z07:00")
	switch t.IntN(10) {
	case 0: // truncated to milliseconds
		doc["timestamp"] = stamp.Add(time.Duration(t.IntN(1_000_000))).Format(time.RFC3339Nano)
	case 1:
		doc["timestamp"] = pick[any](t.Source, at, float64(at)/1000, stamp.UTC().Format("2006-01-02T15:04:05.999"),
			stamp.UTC().Format("2006-01-02 15:04:05 UTC"), stamp.Format("2006-01-02T15:04Z07:00"), stamp.Format("2006-01-02 15:04:05.000 -0700"))
	}
	return fault
}

// varyType omits the type of some calls, or writes it in upper case.
func (t *Traffic) varyType(doc map[string]any) {
	switch word, _ := doc["type"].(string); {
	case t.chance(5) && word == "track":
		delete(doc, "type")
	case t.chance(5):
		doc["type"] = strings.ToUpper(word)
	}
}

func (t *Traffic) align(doc map[string]any, now int64) (fault string) {
	switch t.IntN(3) {
	case 0:
		return ""
	case 1:
		now, fault = now-int64(t.duration()), "late"
	}
	doc["timestamp"] = time.UnixMilli(now).UTC().Format(time.RFC3339Nano)
	return fault
}

func (t *Traffic) properties(now int64) map[string]any {
	p := map[string]any{}
	if t.chance(70) {
		p["plan"] = pick(t.Source, append(plans(), nil, t.blank(), 10, true, 10.5, []any{"free", "Pro"}, []any{10, "trial", map[string]any{}})...)
	}
	if t.chance(70) {
		p["price"] = pick[any](t.Source, 0, 9.5, 10, 10.0, 100, 120.25, -3, 0.1, "10", "9.50", "-3", "010", "1e2", 9007199254740993, []any{10, "9.5", nil}, []any{}, nil)
	}
	if t.chance(40) {
		p["cart"] = map[string]any{"total": pick[any](t.Source, 10, 9.5, 100, "100")}
	}
	if t.chance(15) {
		p["cart.total"] = pick[any](t.Source, 10, "100", nil)
	}
	if t.chance(60) {
		p["sku"] = pick[any](t.Source, "s1", "s2", 1, "1", map[string]any{"a": 1})
	}
	if t.chance(40) {
		p["tags"] = pick[any](t.Source, []any{"new"}, []any{"NEW", "sale"}, []any{1, "sale", nil}, []any{}, "new")
	}
	if t.chance(20) {
		p[pick(t.Source, "path", "url")] = pick(t.Source, "/home", "/p")
	}
	if t.chance(25) {
		p["seen"] = anyDate(t.Source, now)
	}
	if t.chance(40) {
		p["flag"] = pick[any](t.Source, true, false, "true")
	}
	t.addVersion(p)
	t.addBirthday(p, now)
	t.addRows(p, now)
	t.addIDs(p, "product_id", "product_ids", lateIDPath)
	return p
}

func (t *Traffic) context(user string, now int64) map[string]any {
	c := map[string]any{}
	if t.chance(30) {
		campaign := map[string]any{"source": pick(t.Source, "mail", "ad")}
		campaign[pick(t.Source, "medium", "name", "term", "content")] = pick[any](t.Source, "mail", "Ad", nil, 7)
		c["campaign"] = campaign
	}
	if t.chance(15) {
		c["battery"] = pick[any](t.Source, 0, 9.5, 100, "10", nil)
	}
	if t.chance(15) {
		c["seen"] = anyDate(t.Source, now)
	}
	if t.chance(15) {
		c["labels"] = pick[any](t.Source, []any{"new", 1}, []any{"NEW", "sale"}, []any{}, "new")
	}
	if t.chance(30) {
		c["device"] = map[string]any{"type": pick(t.Source, "phone", "desk")}
	}
	if t.chance(30) {
		c["page"] = map[string]any{pick(t.Source, "path", "url"): pick(t.Source, "/home", "/p"), "referrer": pick(t.Source, "/p", "mail")}
	}
	if t.chance(35) {
		device := user + pick(t.Source, "-desk", "-phone")
		if t.chance(20) {
			t.sessions[device]++
		}
		c["sessionId"] = fmt.Sprintf("%s-%d", device, t.sessions[device])
		if t.chance(10) {
			c["sessionId"] = t.sessions[device]
		}
	}
	if t.chance(10) {
		c["sessionStart"] = t.chance(80)
	}
	t.addVersion(c)
	t.addBirthday(c, now)
	t.addRows(c, now)
	t.addIDs(c, "item", "account_id")
	return c
}

func (t *Traffic) traits(now int64) map[string]any {
	p := map[string]any{}
	if t.chance(50) {
		p["plan"] = pick(t.Source, append(plans(), nil, nil, t.blank(), 10, []any{"free", "Pro"})...)
	}
	if t.chance(40) {
		p["age"] = pick[any](t.Source, 10, 9.5, 100, nil, "10", "10.0", "9.5", 0)
	}
	if t.chance(30) {
		p["tags"] = pick[any](t.Source, []any{"new"}, []any{"NEW", "sale"}, []any{"sale", "new"}, []any{"sale", "NEW"}, []any{}, nil)
	}
	if t.chance(40) {
		p["renewed"] = anyDate(t.Source, now)
	}
	if t.chance(30) {
		p["vip"] = t.chance(50)
	}
	if t.chance(30) {
		p["address"] = pick[any](t.Source, map[string]any{"city": pick(t.Source, plans()...)}, nil, map[string]any{})
	}
	if t.chance(15) {
		p["address.city"] = pick(t.Source, append(plans(), nil)...)
	}
	t.addVersion(p)
	t.calendarTraits(p, now)
	t.addRows(p, now)
	t.addIDs(p, "account_id", "product_id", "product_ids", "item")
	return p
}

// number sends some numeric ids as numbers.
func (t *Traffic) number(doc map[string]any, ids ...string) {
	for _, name := range ids {
		id, _ := doc[name].(string)
		if n, err := strconv.ParseInt(id, 10, 64); err == nil && t.chance(50) {
			doc[name] = n
		}
	}
}

func (t *Traffic) encode(user string, kind subject.Kind, doc map[string]any) Message {
	m := Message{Key: user, Kind: kind}
	if t.PlainClients {
		return t.encodeAsClient(m, doc)
	}
	var err error
	if t.chance(15) {
		m.Encoding = membership.MessagePack
		m.Payload, err = packed(doc)
	} else {
		m.Payload, err = json.Marshal(doc)
	}
	if err != nil {
		panic(fmt.Sprintf("generate: %v cannot be encoded: %v", doc, err))
	}
	return m
}

// packed writes MessagePack with sorted names, so that a seed gives the same
// bytes.
func packed(doc any) ([]byte, error) {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.SetSortMapKeys(true)
	err := e.Encode(doc)
	return b.Bytes(), err
}

// invalidate makes a message invalid.
func (t *Traffic) invalidate(m *Message, doc map[string]any) {
	faults := []string{
		membership.ReasonNotJSON, membership.ReasonNoKey, membership.ReasonTooLarge, membership.ReasonTooDeep,
		membership.ReasonBadTimestamp, membership.ReasonBadNumber, membership.ReasonUnknownType,
	}
	m.Fault = pick(t.Source, faults...)
	m.Encoding = membership.JSON
	switch m.Fault {
	case membership.ReasonNotJSON:
		m.Payload = pick(t.Source, []byte(`{"userId": "u`), []byte(`[1]`), []byte(""), []byte("\xff\xfe"), []byte(`"text"`), []byte(`{"type":"track",}`))
		return
	case membership.ReasonNoKey:
		delete(doc, "userId")
		delete(doc, "anonymousId")
		if t.chance(50) {
			doc["userId"] = strings.Repeat("k", subject.KeyMax+1)
		}
	case membership.ReasonTooLarge:
		doc["padding"] = strings.Repeat("x", 33<<10)
	case membership.ReasonTooDeep:
		var nested any = 1
		for range 40 {
			nested = []any{nested}
		}
		doc["properties"] = map[string]any{"nested": nested}
	case membership.ReasonBadTimestamp:
		doc["timestamp"] = pick[any](t.Source, "yesterday", 12, "0000-13-01T00:00:00Z", "1900-01-01T00:00:00Z", "2026-01-01")
	case membership.ReasonBadNumber:
		doc["properties"] = map[string]any{"price": json.RawMessage("1e999")}
	case membership.ReasonUnknownType:
		doc["type"] = pick[any](t.Source, "trak", "", 3)
	}
	payload, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Sprintf("generate: %v cannot be encoded: %v", doc, err))
	}
	m.Payload = payload
}

// blank draws a value that is blank, or nearly so.
func (t *Traffic) blank() any {
	return pick[any](t.Source, "", " \t\u00a0", []any{}, []any{"", nil}, []any{"", "pro"}, 0)
}
