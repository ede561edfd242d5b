package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unique"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules/membership"
)

// Catalog summarizes recent events by name. Names and counts are complete unless Estimated
// is set or Omitted is not zero.
type Catalog struct {
	From      int64      `json:"from"` // Unix milliseconds; later than requested if no earlier event exists
	To        int64      `json:"to"`
	Messages  uint64     `json:"messages"` // received in the period
	Read      int        `json:"read"`     // how many of them were read
	Events    []Named    `json:"events"`   // the most frequent first
	Rejected  []Rejected `json:"rejected"` // summarizes the latest 200 rejected messages
	Estimated bool       `json:"estimated,omitempty" doc:"only part of the events were read: counts are estimates, and rare names may be missing"`
	Omitted   int        `json:"omitted,omitempty" doc:"names that were left out because of a limit"`
}

// Named summarizes the events of one name.
type Named struct {
	Type       string     `json:"type"` // as in [Event]
	Name       string     `json:"name,omitempty"`
	Count      uint64     `json:"count"`
	People     int        `json:"people"` // distinct users among the sampled events: a lower bound
	Curve      []uint64   `json:"curve"`  // the count in each twentieth of the time
	Properties []Property `json:"properties"`
	Last       *Event     `json:"last" nullable:"false"`
	Sampled    int        `json:"sampled,omitempty" doc:"events on which people and properties are based; they are estimates if this is less than count"`
	SpellingOf string     `json:"spellingOf,omitempty" doc:"the most frequent spelling of the name, if that is another"`
	Entity     string     `json:"entity,omitempty" doc:"the entity whose traits these updates set; empty for users"`

	seen   []place // every counted event
	people map[membership.UserKey]struct{}
	by     map[string]*Property
}

// place locates a counted event.
type place struct {
	*span
	*countedEvent
}

// Property summarizes the values of a property or trait.
type Property struct {
	Name   string   `json:"name"`
	Share  float64  `json:"share"` // of the events that have it
	Kind   string   `json:"kind"`  // number, text, boolean, list or object; mixed
	Least  *float64 `json:"least,omitempty"`
	Most   *float64 `json:"most,omitempty"`
	Values []Value  `json:"values"` // the most frequent first, at most 8
	// Spread is a histogram of the numbers: the share of each twentieth between Least and Most. It is present
	// if there are more distinct numbers than Values holds.
	Spread []float64 `json:"spread,omitempty"`
	// Distinct is the number of distinct values seen, up to 100.
	Distinct int       `json:"distinct"`
	Spelled  []Spelled `json:"spelled,omitempty" doc:"the texts that were sent in several spellings, at most 8"`

	read    int
	values  map[string]int
	numbers []float64
}

// Value is one value of a property, and its share of all.
type Value struct {
	Value json.RawMessage `json:"value"`
	Share float64         `json:"share"`
}

// Rejected summarizes the messages that were rejected for one reason.
type Rejected struct {
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	Detail string `json:"detail"` // of the last
	At     int64  `json:"at"`
	Body   string `json:"body"` // its beginning
}

const (
	catalogNamesMax      = 1000
	catalogNameBytesMax  = 256
	catalogPropertiesMax = 50
	catalogValuesMax     = 100
	catalogShownMax      = 8
	catalogCurve         = 20

	// catalogSampleMax bounds the events that are read whole, for their users and properties.
	catalogSampleMax = 4000
	// catalogBytesMax bounds the names of a response, which is one NATS message.
	catalogBytesMax = 900 << 10

	rejectedMax     = 200
	rejectedBodyMax = 200
)

// Catalog summarizes the events received since an instant. It takes every key for a user's.
func (j *Journal) Catalog(ctx context.Context, from time.Time) (*Catalog, error) {
	return j.CatalogByScope(ctx, from, nil)
}

// CatalogByScope is [Journal.Catalog], with the trait updates of each entity apart from those of users.
func (j *Journal) CatalogByScope(ctx context.Context, from time.Time, scopes membership.Scopes) (*Catalog, error) {
	if err := j.census.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer j.census.turn.Release(1)
	j.census.setScopes(scopes)
	spans, scale, err := j.count(ctx, from)
	if err != nil {
		return nil, err
	}
	c := &Catalog{From: from.UnixMilli(), To: time.Now().UnixMilli(), Events: []Named{}, Estimated: scale > 1}
	names := c.group(spans)
	c.Messages = scaled(c.Read, scale)
	if err := j.describe(ctx, names); err != nil {
		return nil, err
	}
	for _, n := range names {
		if n.Last != nil { // else its events were erased after they were counted
			n.finish(c.From, c.To, scale)
			c.Events = append(c.Events, *n)
		}
	}
	c.linkSpellings()
	c.fit()
	c.Rejected, err = j.rejected(ctx)
	return c, err
}

func scaled(n int, scale float64) uint64 { return uint64(float64(n)*scale + 0.5) }

// group returns the names of the counted events, the most frequent first. Beyond the limit,
// paths of unnamed pages are dropped first, because a site may have any number of them.
func (c *Catalog) group(spans []*span) []*Named {
	byName := make(map[unique.Handle[eventName]]*Named)
	for _, s := range spans {
		for i := range s.events {
			ev := &s.events[i]
			if ev.seq < s.from {
				continue
			}
			c.Read++
			if c.Read == 1 || ev.at < c.From {
				c.From = ev.at
			}
			n := byName[ev.name]
			if n == nil {
				row := ev.name.Value()
				n = &Named{Type: row.typ, Name: row.name, Entity: row.entity}
				byName[ev.name] = n
			}
			n.seen = append(n.seen, place{s, ev})
		}
	}
	frequent := func(a, b *Named) int {
		return cmp.Or(cmp.Compare(len(b.seen), len(a.seen)),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Entity, b.Entity))
	}
	var named, paths []*Named
	for _, n := range slices.SortedFunc(maps.Values(byName), frequent) {
		switch {
		case len(n.Name) > catalogNameBytesMax:
		case n.Type == "page" && strings.HasPrefix(n.Name, "/"):
			paths = append(paths, n)
		default:
			named = append(named, n)
		}
	}
	names := slices.Concat(named, paths)
	names = names[:min(len(names), catalogNamesMax)]
	c.Omitted = len(byName) - len(names)
	slices.SortFunc(names, frequent)
	return names
}

// describe reads a sample of each name's events: all of a rare name, and equally many of the
// frequent ones, evenly spread over time and including the latest.
func (j *Journal) describe(ctx context.Context, names []*Named) error {
	var owners []*Named
	var places []place
	for i, n := range slices.Backward(names) {
		slices.SortFunc(n.seen, func(a, b place) int {
			return cmp.Or(cmp.Compare(b.at, a.at), cmp.Compare(b.seq, a.seq), cmp.Compare(a.partition, b.partition))
		})
		share := min(len(n.seen), (catalogSampleMax-len(places))/(i+1))
		for k := range share {
			owners, places = append(owners, n), append(places, n.seen[k*len(n.seen)/share])
		}
	}
	events, err := j.eventsAt(ctx, places)
	if err != nil {
		return err
	}
	for i, ev := range events {
		if ev == nil { // erased or expired: the next request counts its block again
			delete(j.census.blocks, places[i].blockID)
			continue
		}
		owners[i].add(ev)
	}
	return nil
}

// eventsAt reads the event at each place; it is nil if it has been removed.
func (j *Journal) eventsAt(ctx context.Context, places []place) ([]*Event, error) {
	if err := j.takeover.Fetch(ctx, j.streams.Conn()); err != nil {
		return nil, err
	}
	streams := make([]func() (jetstream.Stream, error), j.partitions)
	for p := range streams {
		streams[p] = sync.OnceValues(func() (jetstream.Stream, error) { return j.streams.Stream(ctx, subject.LogStream(p)) })
	}
	return parallel.Map(len(places), singlesAtOnce, func(i int) (*Event, error) {
		stream, err := streams[places[i].partition]()
		if err != nil {
			return nil, err
		}
		m, err := getMessage(ctx, stream, places[i].seq)
		if m == nil {
			return nil, err
		}
		return j.event(places[i].partition, m), nil
	})
}

// fit keeps the response within one message. The rarest names lose their properties and their
// latest body first, and are then omitted.
func (c *Catalog) fit() {
	sizeOf := func(n *Named) int {
		data, _ := json.Marshal(n) // a failure is reported when the response is encoded
		return len(data)
	}
	size := 0
	for i := range c.Events {
		size += sizeOf(&c.Events[i])
	}
	for i := len(c.Events) - 1; i >= 0 && size > catalogBytesMax; i-- {
		n := &c.Events[i]
		size -= sizeOf(n)
		n.Properties, n.Last.Body = []Property{}, json.RawMessage("{}")
		size += sizeOf(n)
	}
	for ; size > catalogBytesMax; c.Omitted++ {
		last := len(c.Events) - 1
		size -= sizeOf(&c.Events[last])
		c.Events = c.Events[:last]
	}
}

// add adds a sampled event. The latest comes first.
func (n *Named) add(ev *Event) {
	if n.Last == nil {
		n.Last = ev
		n.people = make(map[membership.UserKey]struct{})
		n.by = make(map[string]*Property)
	}
	n.Sampled++
	n.people[ev.Key] = struct{}{}
	var body struct {
		Properties map[string]json.RawMessage `json:"properties"`
		Traits     map[string]json.RawMessage `json:"traits"`
	}
	if json.Unmarshal(ev.Body, &body) != nil {
		return
	}
	for _, all := range []map[string]json.RawMessage{body.Properties, body.Traits} {
		for name, value := range all {
			if n.by[name] == nil && len(n.by) < catalogPropertiesMax {
				n.by[name] = &Property{Name: name, values: make(map[string]int)}
			}
			if p := n.by[name]; p != nil {
				p.add(value)
			}
		}
	}
}

func (p *Property) add(value json.RawMessage) {
	p.addKind(value)
	if value[0] == 'n' {
		return
	}
	if _, known := p.values[string(value)]; known || len(p.values) < catalogValuesMax {
		p.values[string(value)]++
	}
}

// addKind counts a value without keeping its text.
func (p *Property) addKind(value json.RawMessage) {
	p.read++
	kind := "number"
	switch value[0] {
	case 'n':
		return
	case '"':
		kind = "text"
	case 't', 'f':
		kind = "boolean"
	case '[':
		kind = "list"
	case '{':
		kind = "object"
	default:
		var n float64
		if json.Unmarshal(value, &n) == nil {
			p.numbers = append(p.numbers, n)
		}
	}
	if p.Kind != "" && p.Kind != kind {
		kind = "mixed"
	}
	p.Kind = kind
}

// finish computes the counts and shares; each counted event stands for scale events.
func (n *Named) finish(from, to int64, scale float64) {
	n.Count, n.People = scaled(len(n.seen), scale), len(n.people)
	var curve [catalogCurve]int
	for _, ev := range n.seen {
		curve[min(max((ev.at-from)*catalogCurve/max(1, to-from+1), 0), catalogCurve-1)]++
	}
	for _, count := range curve {
		n.Curve = append(n.Curve, scaled(count, scale))
	}
	n.seen = nil
	n.Properties = summarize(n.by, n.Sampled, float64(n.Count)/float64(n.Sampled))
}

// summarize finishes the properties of a sample, and puts the most common first. Each sampled object stands for scale.
func summarize(byName map[string]*Property, sampled int, scale float64) []Property {
	properties := []Property{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		p := byName[name]
		p.Share = float64(p.read) / float64(sampled)
		p.Distinct = len(p.values)
		p.Values = []Value{}
		frequent := slices.SortedFunc(maps.Keys(p.values), func(a, b string) int { return cmp.Or(cmp.Compare(p.values[b], p.values[a]), cmp.Compare(a, b)) })
		for _, v := range frequent[:min(len(frequent), catalogShownMax)] {
			p.Values = append(p.Values, Value{json.RawMessage(v), float64(p.values[v]) / float64(p.read)})
		}
		p.Spelled = p.spellings(scale)
		if len(p.numbers) > 0 {
			p.Least, p.Most = new(slices.Min(p.numbers)), new(slices.Max(p.numbers))
		}
		if p.Kind == "number" && p.Distinct > catalogShownMax && p.Most != nil && *p.Most > *p.Least && !math.IsInf(*p.Most-*p.Least, 0) {
			p.Spread = make([]float64, catalogCurve)
			for _, v := range p.numbers {
				at := int((v - *p.Least) / (*p.Most - *p.Least) * catalogCurve)
				p.Spread[min(at, catalogCurve-1)] += 1 / float64(len(p.numbers))
			}
		}
		properties = append(properties, *p)
	}
	slices.SortStableFunc(properties, func(a, b Property) int { return cmp.Compare(b.Share, a.Share) })
	return properties
}

// rejected summarizes the recently rejected messages by reason, latest first.
func (j *Journal) rejected(ctx context.Context) ([]Rejected, error) {
	out := []Rejected{}
	stream, err := j.streams.Stream(ctx, subject.StreamRejected)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	state := stream.CachedInfo().State
	if state.Msgs == 0 {
		return out, nil
	}
	from := max(state.FirstSeq, state.LastSeq-min(state.LastSeq, rejectedMax-1))
	err = j.read(ctx, subject.StreamRejected, from, state.LastSeq, func(m *jetstream.RawStreamMsg) {
		reason := m.Header.Get(subject.HeaderReason)
		i := slices.IndexFunc(out, func(r Rejected) bool { return r.Reason == reason })
		if i < 0 {
			i, out = len(out), append(out, Rejected{Reason: reason})
		}
		r := &out[i]
		reported, _ := strconv.Atoi(m.Header.Get(forwarding.HeaderCount)) // only a forwarder's report has it
		r.Count += max(reported, 1)
		r.Detail = m.Header.Get(subject.HeaderDetail)
		r.At = m.Time.UnixMilli()
		r.Body = string(m.Data[:min(len(m.Data), rejectedBodyMax)])
	})
	slices.SortFunc(out, func(a, b Rejected) int { return cmp.Compare(b.At, a.At) })
	return out, err
}
