package snowplow

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"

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

// A translation is larger than its request: a page's URL appears in several fields, and each product of an action
// gets a call with a copy of the event's context. These limits apply to a server's backlog. Any smaller request has
// [sdkevent.CopiesMax] bytes, [sdkevent.BatchMax] copies and valuesMax values.
const (
	growthMax     = 4   // bytes of calls for each byte of the request
	bytesPerCopy  = 400 // of the request
	bytesPerValue = 10  // of the request
)

// valuesMax bounds the decoded JSON values of a request.
const valuesMax = 400_000

// objectSize is what each JSON object adds to the size of a copy.
const objectSize = 64

// eventMax bounds the bytes of one event, which takes many times as much memory once it is decoded. It is larger
// than a call's limit, because an action may become one call for each product.
const eventMax = 256 << 10

// ErrNotBatch is returned for a body that is not a tracker's.
var ErrNotBatch = errors.New(`the request body is not a JSON object with a "data" array of Snowplow events`)

// Batch is a translated request.
type Batch struct {
	Calls   []Call
	Dropped []Drop

	bytesLeft, copiesLeft, valuesLeft int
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
		Data span `json:"data"`
	}
	if jsonv1.Unmarshal(body, &envelope) != nil {
		return nil, ErrNotBatch
	}
	events := jsontext.NewDecoder(bytes.NewBuffer(body[envelope.Data.start:envelope.Data.end]), lenient)
	if first, err := events.ReadToken(); err != nil || first.Kind() != '[' {
		return nil, ErrNotBatch
	}
	b := &Batch{
		bytesLeft:  max(sdkevent.CopiesMax, growthMax*len(body)),
		copiesLeft: max(sdkevent.BatchMax, len(body)/bytesPerCopy),
		valuesLeft: max(valuesMax, len(body)/bytesPerValue),
	}
	for index := 0; events.PeekKind() != ']'; index++ {
		if index == sdkevent.BatchMax {
			return nil, sdkevent.ErrTooMany
		}
		text, err := events.ReadValue()
		if err != nil {
			return nil, ErrNotBatch
		}
		e, why := b.readEvent(text)
		if why == nil {
			why = b.add(index, e, keepPings)
		}
		b.valuesLeft -= e.values
		if why != nil {
			rejected, _ := encode(e.rejected(why)) // it is flat
			b.Calls = append(b.Calls, Call{Event: index, JSON: rejected, Invalid: why})
		}
	}
	return b, nil
}

// readIDs returns an event with only its ids.
func readIDs(text []byte) *event {
	var ids struct{ UID, DUID, EID string }
	_ = jsonv1.Unmarshal(text, &ids) // an id of another type stays empty
	return &event{fields: object{"uid": ids.UID, "duid": ids.DUID, "eid": ids.EID}}
}

// readEvent decodes an event from valid JSON. Beside a rejection, it returns the ids that it could read.
func (b *Batch) readEvent(text []byte) (*event, *membership.Rejection) {
	if len(text) > eventMax {
		return readIDs(text), tooLarge(fmt.Sprintf("%d bytes, at most %d", len(text), eventMax))
	}
	if b.bytesLeft <= 0 {
		return readIDs(text), tooLarge("the request's earlier events became over 16 MiB of calls")
	}
	if b.valuesLeft <= 0 {
		return readIDs(text), tooLarge("the request's earlier events have over 400,000 JSON values")
	}
	e := new(event)
	e.fields, _ = e.decode(text)
	if e.fields == nil {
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
	copies := len(calls) - 1
	if copies > b.copiesLeft {
		return tooLarge("one call for each product would add over 10,000 calls to the request")
	}
	context, err := encode(e.context()) // once for all calls
	if err != nil {
		return tooDeep()
	}
	translated := make([]Call, len(calls))
	for i := range calls {
		c := &calls[i]
		e.stamp(c)
		c.Context = context
		if i > 0 && c.MessageID != "" {
			c.MessageID += ":" + strconv.Itoa(i)
		}
		text, err := encode(c)
		if err != nil {
			return tooDeep()
		}
		b.bytesLeft -= len(text)
		if i == 0 && copies > 0 {
			size := sdkevent.CopySize(text) + objectSize*bytes.Count(text, []byte("{"))
			if size > b.bytesLeft/copies {
				return tooLarge("one call for each product would add over 16 MiB to the request")
			}
			b.bytesLeft -= copies * (size - len(text)) // their text is counted as it is written
			b.copiesLeft -= copies
		}
		translated[i] = Call{Event: index, JSON: text}
	}
	b.Calls = append(b.Calls, translated...)
	return nil
}

func tooLarge(detail string) *membership.Rejection {
	return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: detail}
}

func invalid(format string, args ...any) *membership.Rejection {
	return &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf(format, args...)}
}

func tooDeep() *membership.Rejection {
	return &membership.Rejection{Reason: membership.ReasonTooDeep, Detail: "the event is nested too deeply"}
}
