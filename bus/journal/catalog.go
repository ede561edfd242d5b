package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Catalog is what has come in lately, by name. Where that is much, a part of it
// was read, spread over the time and over the partitions, which are a fair sample
// of people; the counts are then estimates.
type Catalog struct {
	From     int64      `json:"from"` // Unix milliseconds; later than asked for where nothing had come in before
	To       int64      `json:"to"`
	Messages uint64     `json:"messages"` // that came in
	Read     int        `json:"read"`     // of them
	Events   []Named    `json:"events"`   // the most frequent first, at most 200
	Rejected []Rejected `json:"rejected"` // what could not be used, of the latest 200
}

// Named are the events of one name.
type Named struct {
	Type       string     `json:"type"` // as in [Event]
	Name       string     `json:"name,omitempty"`
	Count      uint64     `json:"count"`
	People     int        `json:"people"` // with such an event among those that were read: at least so many
	Curve      []uint64   `json:"curve"`  // the count in each twentieth of the time
	Properties []Property `json:"properties"`
	Last       *Event     `json:"last" nullable:"false"`

	read   int
	people map[membership.UserKey]struct{}
	by     map[string]*Property
}

// Property is what a property was like, or a trait.
type Property struct {
	Name   string   `json:"name"`
	Share  float64  `json:"share"` // of the events that have it
	Kind   string   `json:"kind"`  // number, text, boolean, list or object; mixed
	Least  *float64 `json:"least,omitempty"`
	Most   *float64 `json:"most,omitempty"`
	Values []Value  `json:"values"` // the most frequent first, at most 8
	// Spread is how numbers lie between Least and Most: the share of each twentieth. It is
	// there if they are more than Values has.
	Spread []float64 `json:"spread,omitempty"`
	// Distinct is how many values were seen, and is not counted beyond 100.
	Distinct int `json:"distinct"`

	read    int
	values  map[string]int
	numbers []float64
}

// Value is one value of a property, and its share of all.
type Value struct {
	Value json.RawMessage `json:"value"`
	Share float64         `json:"share"`
}

// Rejected are messages that could not be used, for one reason.
type Rejected struct {
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	Detail string `json:"detail"` // of the last
	At     int64  `json:"at"`
	Body   string `json:"body"` // its beginning
}

const (
	catalogNamesMax      = 200
	catalogPropertiesMax = 50
	catalogValuesMax     = 100
	catalogShownMax      = 8
	catalogCurve         = 20

	// What is read at most: of so many partitions, in so many slices, each of so
	// many messages.
	samplePartitions = 8
	sampleSlices     = 20
	sampleMessages   = 30

	rejectedMax     = 200
	rejectedBodyMax = 200
)

// Catalog looks at what came in since an instant.
func (j *Journal) Catalog(ctx context.Context, from time.Time) (*Catalog, error) {
	c := &Catalog{From: from.UnixMilli(), To: time.Now().UnixMilli(), Events: []Named{}}
	var mu sync.Mutex
	var sample []*Event
	looked := min(j.partitions, samplePartitions)
	err := together(looked, atOnce, func(i int) error {
		p := i * j.partitions / looked
		events, all, err := j.sample(ctx, p, from)
		mu.Lock()
		defer mu.Unlock()
		c.Messages += all
		sample = append(sample, events...)
		return err
	})
	if err != nil {
		return nil, err
	}
	names := make(map[[2]string]*Named)
	if len(sample) > 0 {
		c.From = slices.MinFunc(sample, func(a, b *Event) int { return cmp.Compare(a.At, b.At) }).At
	}
	for _, ev := range sample {
		c.take(names, ev)
	}
	c.Messages = c.Messages * uint64(j.partitions) / uint64(looked) //nolint:gosec // both are above 0
	for _, n := range names {
		c.Events = append(c.Events, *n)
	}
	slices.SortFunc(c.Events, func(a, b Named) int {
		return cmp.Or(cmp.Compare(b.read, a.read), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
	})
	c.Events = c.Events[:min(len(c.Events), catalogNamesMax)]
	for i := range c.Events {
		c.Events[i].finish(float64(c.Messages) / float64(c.Read))
	}
	c.Rejected, err = j.rejected(ctx)
	return c, err
}

// sample reads slices of a log that are equally far from one another, and tells how
// many events and trait updates there are: as large a part of the log as of the slices,
// since a log has messages of the installation's own between them.
func (j *Journal) sample(ctx context.Context, p int, from time.Time) ([]*Event, uint64, error) {
	first := uint64(0)
	messages, err := jetstreamext.GetBatch(ctx, j.streams, subject.LogStream(p), 1, jetstreamext.GetBatchStartTime(from))
	if err == nil {
		var all []*jetstream.RawStreamMsg
		if all, err = collect(messages); len(all) > 0 {
			first = all[0].Sequence
		}
	}
	if err != nil || first == 0 {
		return nil, 0, err
	}
	last, err := j.last(ctx, p)
	if err != nil || last < first {
		return nil, 0, err
	}
	var events []*Event
	take := func(m *jetstream.RawStreamMsg) {
		if ev := j.event(p, m); ev != nil {
			events = append(events, ev)
		}
	}
	all := last - first + 1
	parts, looked := uint64(1), uint64(0)
	if all > sampleSlices*sampleMessages {
		parts = sampleSlices
	}
	for i := range parts {
		begin, end := first+i*all/parts, last
		if parts > 1 {
			end = begin + sampleMessages - 1
		}
		looked += end - begin + 1
		for ; begin <= end; begin += stretchMax {
			if err := j.read(ctx, subject.LogStream(p), begin, min(end, begin+stretchMax-1), take); err != nil {
				return nil, 0, err
			}
		}
	}
	return events, (all*uint64(len(events)) + looked/2) / looked, nil
}

func (c *Catalog) take(names map[[2]string]*Named, ev *Event) {
	c.Read++
	n := names[[2]string{ev.Type, ev.Name}]
	if n == nil {
		n = &Named{Type: ev.Type, Name: ev.Name, Curve: make([]uint64, catalogCurve), people: make(map[membership.UserKey]struct{}), by: make(map[string]*Property)}
		names[[2]string{ev.Type, ev.Name}] = n
	}
	n.read++
	n.people[ev.Key] = struct{}{}
	at := (ev.At - c.From) * catalogCurve / max(1, c.To-c.From+1)
	n.Curve[min(max(at, 0), catalogCurve-1)]++
	if n.Last == nil || ev.At > n.Last.At {
		n.Last = ev
	}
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
				p.take(value)
			}
		}
	}
}

func (p *Property) take(value json.RawMessage) {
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
			if p.Least == nil {
				least, most := n, n
				p.Least, p.Most = &least, &most
			}
			*p.Least, *p.Most = min(*p.Least, n), max(*p.Most, n)
			p.numbers = append(p.numbers, n)
		}
	}
	if p.Kind != "" && p.Kind != kind {
		kind = "mixed"
	}
	p.Kind = kind
	if _, known := p.values[string(value)]; known || len(p.values) < catalogValuesMax {
		p.values[string(value)]++
	}
}

// finish puts the counts in order; each message that was read stands for so many.
func (n *Named) finish(each float64) {
	n.Count, n.People = uint64(float64(n.read)*each+0.5), len(n.people)
	for i := range n.Curve {
		n.Curve[i] = uint64(float64(n.Curve[i])*each + 0.5)
	}
	n.Properties = []Property{}
	for _, name := range slices.Sorted(maps.Keys(n.by)) {
		p := n.by[name]
		p.Share, p.Distinct, p.Values = float64(p.read)/float64(n.read), len(p.values), []Value{}
		frequent := slices.SortedFunc(maps.Keys(p.values), func(a, b string) int { return cmp.Or(cmp.Compare(p.values[b], p.values[a]), cmp.Compare(a, b)) })
		for _, v := range frequent[:min(len(frequent), catalogShownMax)] {
			p.Values = append(p.Values, Value{json.RawMessage(v), float64(p.values[v]) / float64(p.read)})
		}
		if p.Kind == "number" && p.Distinct > catalogShownMax && *p.Most > *p.Least {
			p.Spread = make([]float64, catalogCurve)
			for _, v := range p.numbers {
				at := int((v - *p.Least) / (*p.Most - *p.Least) * catalogCurve)
				p.Spread[min(at, catalogCurve-1)] += 1 / float64(len(p.numbers))
			}
		}
		n.Properties = append(n.Properties, *p)
	}
	slices.SortStableFunc(n.Properties, func(a, b Property) int { return cmp.Compare(b.Share, a.Share) })
}

// rejected tells what could not be used lately, by reason, the latest first.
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
		r.Count, r.Detail, r.At, r.Body = r.Count+1, m.Header.Get(subject.HeaderDetail), m.Time.UnixMilli(), string(m.Data[:min(len(m.Data), rejectedBodyMax)])
	})
	slices.SortFunc(out, func(a, b Rejected) int { return cmp.Compare(b.At, a.At) })
	return out, err
}
