package why

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// eventsMax bounds the events that are read for each id, and idsMax the ids of a person.
	eventsMax = 200
	idsMax    = 9
)

// person is a user or an entity, with the events that count for them, also those under merged ids.
type person struct {
	*actors.Inspection
	ids map[membership.UserKey]*actors.Inspection // the key, and those that were merged into it
	// events are in order of event time. They are complete from since on, which is 0 if they lack none, unless
	// the person has moreIDs than were read, or imported events.
	events   []*journal.Event
	since    int64
	moreIDs  bool
	imported bool
	// level is the installation's. It selects the rules of a time zone in an event's filter.
	level level.Level
}

func (g *gatherer) person(ctx context.Context, key membership.UserKey) (*person, error) {
	if p := g.people[key]; p != nil {
		return p, nil
	}
	p := &person{ids: make(map[membership.UserKey]*actors.Inspection), level: g.level}
	for queue := []membership.UserKey{key}; len(queue) > 0; queue = queue[1:] {
		if p.ids[queue[0]] != nil {
			continue
		}
		if len(p.ids) == idsMax {
			p.moreIDs = true
			break
		}
		known, err := g.Inspect(ctx, queue[0])
		if err == nil {
			err = g.readEvents(ctx, p, known)
		}
		if err != nil {
			return nil, err
		}
		p.ids[queue[0]] = known
		for _, linked := range slices.Backward(known.Linked) {
			queue = append(queue, linked)
		}
	}
	p.Inspection = p.ids[key]
	p.events = slices.DeleteFunc(withoutRetries(p.events), func(ev *journal.Event) bool { return ev.At < p.since || !p.holds(ev.Key, ev.Occurred) })
	slices.SortFunc(p.events, func(a, b *journal.Event) int {
		return cmp.Or(cmp.Compare(a.Occurred, b.Occurred), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Sequence, b.Sequence))
	})
	g.people[key] = p
	return p, nil
}

// withoutRetries keeps the first arrival of each message, since the log also has those that a sender has repeated.
func withoutRetries(events []*journal.Event) []*journal.Event {
	slices.SortStableFunc(events, func(a, b *journal.Event) int { return cmp.Compare(a.At, b.At) })
	type message struct{ id, name string }
	seen := make(map[message]bool)
	return slices.DeleteFunc(events, func(ev *journal.Event) bool {
		m := message{cmp.Or(ev.MessageID, ev.RetryID), ev.Name}
		repeated := seen[m]
		seen[m] = m.id != ""
		return repeated
	})
}

// readEvents adds the latest events of one id, and notes how far back they are complete.
func (g *gatherer) readEvents(ctx context.Context, p *person, known *actors.Inspection) error {
	t, err := g.Logs.Recent(ctx, known.Key, journal.Trail{Since: known.RecentSince, At: known.Recent, Read: known.Read}, eventsMax)
	if err != nil {
		return err
	}
	horizon, err := g.Logs.Horizon(ctx, known.Partition)
	if err != nil {
		return err
	}
	if horizon.Seq > 1 {
		p.since = max(p.since, horizon.At)
	}
	if t.Next > 0 {
		p.since = max(p.since, cmp.Or(t.Since, known.At))
	}
	for _, ev := range t.Events {
		if ev.Name == rules.ImportName {
			p.imported = true
		} else {
			p.events = append(p.events, ev)
		}
	}
	return nil
}

func (p *person) keys() []membership.UserKey { return slices.Sorted(maps.Keys(p.ids)) }

// holds reports whether what an id did at an instant is this person's. On a shared device it may be another's.
func (p *person) holds(id membership.UserKey, at int64) bool {
	holder, _ := session.HolderAt(id, at, func(key membership.UserKey) ([]rules.Link, int64, error) { // it never fails
		if known := p.ids[key]; known != nil {
			return known.Links, max(known.Erased, known.LinksSince), nil
		}
		return nil, 0, nil
	})
	return holder == p.Key
}

// named returns the indexes of the events that have one of a match's names, whatever its filter says.
func (p *person) named(m *audience.Match) (found []int) {
	for i, ev := range p.events {
		if ev.Type == audience.CallTypes()[m.Call] && (len(m.Names) == 0 || rules.Names(m.Names).Has(ev.Name)) {
			found = append(found, i)
		}
	}
	return found
}

// matching returns the indexes of the events that pass a match. It has the evaluator apply the filter. decided is
// false for a filter that may read more than the event.
func (f *facts) matching(m *audience.Match) (found []int, decided bool) {
	found = f.named(m)
	if len(found) == 0 || (len(m.Where) == 0 && m.CEL == "") {
		return found, true
	}
	refers := func(c audience.Comparison) bool {
		return slices.ContainsFunc(c.Operators, func(o audience.Operator) bool { return o.Ref != "" })
	}
	if m.CEL != "" || slices.ContainsFunc(m.Where, refers) || f.readsRows("", m.Where) {
		return nil, false
	}
	once := []audience.Operator{{Op: audience.OpGte, Operand: 1.0}}
	alone := &audience.Definition{Audience: "match", When: &audience.Count{Match: *m, Count: once, Within: audience.Window{Lifetime: true}}}
	set, err := rules.CompileAt(rules.EvaluationVersion, f.level, 1, []audience.Versioned{{Definition: alone, Version: 1}})
	if err != nil {
		return nil, false
	}
	decided = true
	return slices.DeleteFunc(found, func(i int) bool {
		passes := false
		run := dryrun.New(set, session.Config{}, func(*membership.Published) { passes = true })
		if run.Apply(dryrun.Message{Kind: rules.EventInput, At: f.events[i].At, Seq: 1, Body: f.events[i].Body}) != nil {
			decided = false
		}
		return !passes
	}), decided
}
