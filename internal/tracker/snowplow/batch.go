package snowplow

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules/membership"
)

// Path is what a tracker appends to its collector's URL.
const Path = "/com.snowplowanalytics.snowplow/tp2"

// The reasons for which a valid event is dropped.
const (
	ReasonPing      = "page_ping"
	ReasonAnonymous = "anonymous_tracking"
)

// copiesMax bounds the bytes by which a request grows because each product of an action gets a call with a copy
// of the event's context.
const copiesMax = 16 << 20

// eventMax bounds the bytes of one event, which takes many times as much memory once it is decoded. It is larger
// than a call's limit, because an action may become one call for each product.
const eventMax = 256 << 10

// ErrNotBatch is returned for a body that is not a tracker's.
var ErrNotBatch = errors.New(`the request body is not a JSON object with a "data" array of Snowplow events`)

// Batch is a translated request.
type Batch struct {
	Calls   []Call
	Dropped []Drop

	copiedBytes int
}

// Call is a call in JSON.
type Call struct {
	Event int // the index of the event that it comes from
	JSON  []byte
	// Invalid says why the event could not be translated. JSON then has only its ids and that reason, under a
	// type that a node rejects.
	Invalid *membership.Rejection
}

// Drop is an event that is not to be stored.
type Drop struct {
	Event          int
	Reason, Detail string
}

// Translate reads the body of a request. An invalid event does not fail its batch. The error is [ErrNotBatch] or
// [sdkevent.ErrTooMany].
func Translate(body []byte, keepPings bool) (*Batch, error) {
	var envelope struct {
		Data json.RawMessage `json:"data"`
	}
	if json.Unmarshal(body, &envelope) != nil {
		return nil, ErrNotBatch
	}
	events := json.NewDecoder(bytes.NewReader(envelope.Data))
	if first, err := events.Token(); err != nil || first != json.Delim('[') {
		return nil, ErrNotBatch
	}
	b := new(Batch)
	for index := 0; events.More(); index++ {
		if index == sdkevent.BatchMax {
			return nil, sdkevent.ErrTooMany
		}
		var text json.RawMessage
		if events.Decode(&text) != nil {
			return nil, ErrNotBatch
		}
		e, why := readEvent(text)
		if why == nil {
			why = b.add(index, e, keepPings)
		}
		if why != nil {
			b.Calls = append(b.Calls, Call{Event: index, JSON: encode(e.rejected(why)), Invalid: why})
		}
	}
	return b, nil
}

// readEvent decodes an event from valid JSON. Beside a rejection, it returns the ids that it could read.
func readEvent(text []byte) (*event, *membership.Rejection) {
	if len(text) > eventMax {
		var ids struct{ UID, DUID, EID string }
		_ = json.Unmarshal(text, &ids) // an id of another type stays empty
		e := &event{fields: object{"uid": ids.UID, "duid": ids.DUID, "eid": ids.EID}}
		return e, &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: fmt.Sprintf("%d bytes, at most %d", len(text), eventMax)}
	}
	e := new(event)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&e.fields) != nil || e.fields == nil {
		return e, invalid("the event is not a JSON object")
	}
	// If one of these counted as missing, the event would have the wrong user, time or products.
	for _, field := range [...]string{"uid", "duid", "dtm", "ttm", "co", "cx"} {
		switch e.fields[field].(type) {
		case bool, object, []any:
			return e, invalid("%s is not text", field)
		}
	}
	return e, nil
}

// add translates or drops one event, or returns why it can do neither.
func (b *Batch) add(index int, e *event, keepPings bool) *membership.Rejection {
	if e.text("e") == "pp" && !keepPings {
		b.Dropped = append(b.Dropped, Drop{index, ReasonPing, "page pings are stored only if the URL ends in ?pings=true"})
		return nil
	}
	if why := e.readEntities(); why != nil {
		return why
	}
	if e.isAnonymous() {
		b.Dropped = append(b.Dropped, Drop{index, ReasonAnonymous, "the event names neither a user nor a device"})
		return nil
	}
	calls, why := e.calls()
	if why != nil {
		return why
	}
	return b.addCalls(index, e, calls)
}

// addCalls completes the calls of an event, and adds all of them or none.
func (b *Batch) addCalls(index int, e *event, calls []call) *membership.Rejection {
	context := e.context()
	translated := make([]Call, len(calls))
	for i := range calls {
		c := &calls[i]
		e.stamp(c)
		c.Context = context
		if i > 0 && c.MessageID != "" {
			c.MessageID += ":" + strconv.Itoa(i)
		}
		text := encode(c)
		if !json.Valid(text) { // which fails only at the depth that a JSON parser refuses
			return &membership.Rejection{Reason: membership.ReasonTooDeep, Detail: "the event is nested too deeply"}
		}
		if i == 0 {
			copies := len(text) * (len(calls) - 1)
			if b.copiedBytes+copies > copiesMax {
				return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: "one call for each product would add over 16 MiB to the request"}
			}
			b.copiedBytes += copies
		}
		translated[i] = Call{Event: index, JSON: text}
	}
	b.Calls = append(b.Calls, translated...)
	return nil
}

func invalid(format string, args ...any) *membership.Rejection {
	return &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf(format, args...)}
}

func encode(c *call) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(c) // cannot fail: every value was decoded from JSON
	return bytes.TrimSpace(text.Bytes())
}
