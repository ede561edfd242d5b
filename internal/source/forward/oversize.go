package forward

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An identify call that is too large for an event still goes to a node, which takes its withdrawals of consent. If
// Usher's server cannot even store it, its short traits go in its place, as those of a sync's oversized row do.

const (
	// headersMax is the room in a message for its headers, including the server's.
	headersMax = 4096
	// shortValueMax bounds the values that are sent so. Consents and addresses are shorter.
	shortValueMax = 1 << 10
)

// payloadMax returns the size of the largest event that the installation's server accepts.
func (u *usher) payloadMax() int {
	limit := int(u.nc.MaxPayload())
	if limit == 0 { // it has never connected; a batch that then fails is made again
		return math.MaxInt
	}
	return limit - headersMax
}

func exceedsServer(size, limit int) error {
	return &membership.Rejection{
		Reason: membership.ReasonTooLarge,
		Detail: fmt.Sprintf("%d bytes, but the max_payload of Usher's server leaves room for %d", size, limit),
	}
}

// withdrawalsOf returns a trait update of at most limit bytes, of which a node takes only the withdrawals and
// addresses. It returns false if the event is no oversized identify call, or has no short trait.
func withdrawalsOf(event ingest.Message, limit int) (update ingest.Message, ok bool) {
	if rules.OversizedKey(rules.EventInput, event.Payload) == "" {
		return update, false
	}
	var call, traits map[string]json.RawMessage
	if json.Unmarshal(event.Payload, &call) != nil || json.Unmarshal(call["traits"], &traits) != nil {
		return update, false
	}
	traits = shortest(traits, limit/2) // the rest is for the ids and for escapes
	fields := map[string]any{"traits": traits, "tooLarge": true}
	for _, name := range []string{"userId", "anonymousId", "timestamp", "origin"} {
		if value := call[name]; value != nil && len(value) <= shortValueMax {
			fields[name] = value
		}
	}
	var payload bytes.Buffer
	encoder := json.NewEncoder(&payload)
	encoder.SetEscapeHTML(false) // or markup would grow sixfold
	err := encoder.Encode(fields)
	update = ingest.Message{Kind: subject.KindTraits, Key: event.Key, Payload: payload.Bytes()}
	return update, err == nil && len(traits) > 0 && payload.Len() <= limit
}

// shortest returns the short traits that fit into room bytes. Booleans come first, because most consents are.
func shortest(traits map[string]json.RawMessage, room int) map[string]json.RawMessage {
	rank := func(name string) int {
		value := traits[name]
		if string(value) == "false" || string(value) == "true" {
			return 0
		}
		return len(value)
	}
	names := slices.SortedFunc(maps.Keys(traits), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
	})
	kept := make(map[string]json.RawMessage)
	for _, name := range names {
		value := traits[name]
		size := len(name) + len(value) + len(`"":,`)
		if len(value) <= shortValueMax && size <= room {
			kept[name] = value
			room -= size
		}
	}
	return kept
}
