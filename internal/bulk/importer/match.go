package importer

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// Similar decides whether an event is the same as a live one with its user, name and nearly its time, when
// neither their ids nor their times show that.
type Similar string

// The values of [Similar].
const (
	Same      Similar = "same"
	Different Similar = "different"
)

// skewMax is how far apart the times of similar events may be. The gateway leaves a clock
// error of that size uncorrected, and other collectors do not.
const skewMax = 15 * minute

// candidatesMax bounds the events that one live event is compared with.
const candidatesMax = 32

// event is an event of the source, with the result of comparing it with the log.
type event struct {
	*record
	usage    *usage
	copied   int64 // the ingestion time of its live copy, or 0
	distinct bool  // it has no copy, although a live event has its time

	properties map[string]string // parsed on demand
}

// early reports whether the event is dated before some cutoff.
func (e *event) early() bool { return e.at < e.usage.before }

// usable reports whether some condition lacks the event.
func (e *event) usable() bool {
	if e.copied != 0 {
		return e.copied < e.usage.live && e.body != ""
	}
	return e.early()
}

// matching pairs the source's events of one key with their live copies.
type matching struct {
	events     []event // in order
	duplicates int
	byID       int
	unpaired   int          // live events that the source lacks, within a day of an early event
	similar    [][2]*record // early events, and the live ones that they only resemble
}

// match compares the records of one key: by id, else by time, else by similarity.
func (b *Batch) match(records []record) *matching {
	m := &matching{events: make([]event, 0, len(records))}
	var logged []*record
	type id struct {
		eventName
		messageID string
		logged    bool
	}
	seen := make(map[id]int, len(records)) // the index in m.events
	for i := range records {
		r := &records[i]
		key := id{eventName{r.call, r.name}, r.messageID, r.ingested != 0}
		_, again := seen[key]
		switch {
		case again && !key.logged:
			m.duplicates++
		case again, r.call == claimOnly && r.sender != "":
		case key.logged:
			logged = append(logged, r)
		default:
			m.events = append(m.events, event{record: r, usage: b.usages[key.eventName]})
		}
		if r.messageID != "" && !again {
			seen[key] = len(m.events) - 1
		}
	}
	var rest []*record
	for _, live := range logged {
		if i, ok := seen[id{eventName{live.call, live.name}, live.messageID, false}]; ok {
			m.events[i].copied = live.ingested
			m.byID++
		} else {
			rest = append(rest, live)
		}
	}
	b.matchByTime(m, rest)
	for i := range m.events {
		e := &m.events[i]
		next, _ := slices.BinarySearchFunc(logged, e.at, func(r *record, at int64) int { return cmp.Compare(r.at, at) })
		e.distinct = e.copied == 0 && next < len(logged) && logged[next].at < e.at+second
	}
	return m
}

func (b *Batch) matchByTime(m *matching, logged []*record) {
	for _, within := range [...]int64{1, min(b.resolution, second)} { // a second may be rounded either way
		logged = slices.DeleteFunc(logged, func(live *record) bool {
			e := m.nearest(live, within, b.idsMatch)
			if e != nil {
				e.copied = live.ingested
			}
			return e != nil
		})
	}
	var unpaired []*record
	for _, live := range logged {
		u := b.usages[eventName{live.call, live.name}]
		if u == nil || live.at >= max(u.earliest, b.newest+max(minute, b.resolution)) { // the source had ended
			continue
		}
		switch e := m.nearest(live, max(skewMax, b.resolution), b.idsMatch); {
		case e == nil:
			unpaired = append(unpaired, live)
		case !e.early():
			e.copied = live.ingested
		case b.options.Similar != Different:
			e.copied, m.similar = live.ingested, append(m.similar, [2]*record{e.record, live})
		}
	}
	for _, live := range unpaired {
		if e := m.nearest(live, day, b.idsMatch); e != nil && e.early() {
			m.unpaired++
		}
	}
}

// nearest returns the unmatched event of a live one's name that is less than a span away
// and shares the most properties with it, the nearest of those; nil if there is none.
func (m *matching) nearest(live *record, within int64, idsMatch bool) *event {
	after, _ := slices.BinarySearchFunc(m.events, live.at, func(e event, at int64) int { return cmp.Compare(e.at, at) })
	var candidates []*event
	for before := after - 1; len(candidates) < candidatesMax && (before >= 0 || after < len(m.events)); {
		var e *event
		hasLater := after < len(m.events)
		earlierIsNearest := hasLater && before >= 0 && live.at-m.events[before].at <= m.events[after].at-live.at
		if !hasLater || earlierIsNearest {
			e, before = &m.events[before], before-1
		} else {
			e, after = &m.events[after], after+1
		}
		if max(e.at-live.at, live.at-e.at) >= within {
			break
		}
		if other := idsMatch && e.messageID != "" && live.messageID != ""; !other && e.copied == 0 && e.call == live.call && e.name == live.name {
			candidates = append(candidates, e)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	if len(candidates) == 1 {
		return candidates[0]
	}
	properties := propertiesOf(live.body)
	return slices.MaxFunc(candidates, func(a, b *event) int { return cmp.Compare(a.shared(properties), b.shared(properties)) })
}

// shared counts the properties that the event has too.
func (e *event) shared(properties map[string]string) (n int) {
	if e.properties == nil {
		e.properties = propertiesOf(e.body)
	}
	for name, value := range properties {
		if own, ok := e.properties[name]; ok && own == value {
			n++
		}
	}
	return n
}

// propertiesOf returns an event's properties as text, in which 12.5 and "12.50" are equal.
func propertiesOf(body string) map[string]string {
	var members struct {
		Properties map[string]json.RawMessage `json:"properties"`
	}
	_ = json.Unmarshal([]byte(body), &members) // otherwise it has none
	properties := make(map[string]string, len(members.Properties))
	for name, value := range members.Properties {
		text := strings.Trim(string(value), `"`)
		if strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		properties[name] = text
	}
	return properties
}
