package doctor

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/repeats"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// orderBytesMax bounds the events that wait for their order's second copy.
	orderBytesMax = 16 << 20
	// pairsMax is how many repeated orders of one event name are compared with the conditions.
	pairsMax = 10
)

// orders finds the orders that count twice, because both a page and a server send them.
type orders struct {
	placeholders membership.Placeholders
	first        map[orderKey]*rules.Event // nil once the order is counted as repeated
	bytes        int                       // of first
	repeated     map[eventName]*repeatedOrders
}

type orderKey struct {
	event eventName
	id    string
}

// repeatedOrders are the repeated orders of one event name.
type repeatedOrders struct {
	occurrences
	property string // that has the order's id
	pairs    [][2]*rules.Event
}

func newOrders(placeholders membership.Placeholders) *orders {
	return &orders{placeholders: placeholders, first: make(map[orderKey]*rules.Event), repeated: make(map[eventName]*repeatedOrders)}
}

func (o *orders) add(ev *rules.Event, name eventName, payload []byte, encoding membership.Encoding, at time.Time) {
	if ev.Call != audience.Track {
		return
	}
	property, id := orderID(payload, encoding)
	if id == "" || o.placeholders.Has(id) {
		return
	}
	key := orderKey{name, id}
	first, seen := o.first[key]
	if !seen && o.bytes < orderBytesMax {
		o.first[key] = ev
		o.bytes += len(payload)
	}
	if first == nil || first.Public == ev.Public || deduplicated(first, ev) {
		return
	}
	o.first[key] = nil
	if o.repeated[name] == nil {
		o.repeated[name] = &repeatedOrders{property: property}
	}
	r := o.repeated[name]
	r.add(at)
	if len(r.pairs) < pairsMax {
		r.pairs = append(r.pairs, [2]*rules.Event{first, ev})
	}
}

// orderID returns the property that identifies an event's order in the Segment spec or in GA4, and its value.
func orderID(payload []byte, encoding membership.Encoding) (property, id string) {
	names := slices.DeleteFunc(repeats.OrderProperties(), func(name string) bool { return !bytes.Contains(payload, []byte(name)) })
	if len(names) == 0 {
		return "", ""
	}
	var body struct{ Properties map[string]json.RawMessage }
	if text, err := rules.JSONText(payload, encoding); err != nil || json.Unmarshal([]byte(text), &body) != nil {
		return "", ""
	}
	for _, name := range names {
		if value := string(body.Properties[name]); value != "" && value != "null" {
			return name, strings.Trim(value, `"`) // a page may send text where a server sends a number
		}
	}
	return "", ""
}

// deduplicated reports whether two events count once.
func deduplicated(a, b *rules.Event) bool {
	sameDedupID := a.DedupID != "" && a.DedupID == b.DedupID
	sameMessage := a.MessageID != "" && a.MessageID == b.MessageID
	return sameDedupID || sameMessage
}

func (o *orders) findings(uses []use, decoder *rules.RuleSet) (found []finding) {
	for _, name := range slices.SortedFunc(maps.Keys(o.repeated), func(a, b eventName) int { return cmp.Compare(a.name, b.name) }) {
		r, event := o.repeated[name], audience.ClipWord(name.name)
		affects := affected(uses, func(u *use) bool { return u.counts && u.selects(name) && r.matchesBoth(u.match, decoder) })
		f := eventsWarning("orders",
			fmt.Sprintf("both a page and a server send %q with the same %s, so it counts twice (orders: %s)", event, r.property, &r.occurrences),
			fmt.Sprintf("drop the page's with `usher keys update KEY --server-only %q`, or set `--deduplicate-by %s` on both keys", event, r.property), affects)
		if len(affects) == 0 {
			f.Severity = bus.Note
			f.Found += "; no definition counts or sums both"
		}
		found = append(found, f)
	}
	return found
}

// matchesBoth reports whether a match, whose where may tell the senders apart, takes both copies of some order.
func (r *repeatedOrders) matchesBoth(m *audience.Match, decoder *rules.RuleSet) bool {
	matches := func(ev *rules.Event) bool {
		s := decoder.Sightings([]*audience.Definition{{When: &audience.Count{Match: *m}}})
		s.Event(ev, r.latest.UnixMilli())
		return len(s.Findings()) == 0
	}
	return slices.ContainsFunc(r.pairs, func(pair [2]*rules.Event) bool { return matches(pair[0]) && matches(pair[1]) })
}
