package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/repeats"
	"github.com/usher-audiences/usher/internal/replay/logsample"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// sampleAgeMax is the age from which an event is ignored, so that a quiet site's repaired fault is not reported for long.
const sampleAgeMax = 24 * time.Hour

// sample holds what the checks need to know of the latest events. It implements logsample.Observer.
type sample struct {
	revision uint64         // of the definitions
	decoder  *rules.RuleSet // has only the entities and the models
	uses     []use
	since    time.Time // earlier events are ignored
	events   int
	complete bool
	// readSession lists the definitions with a condition on the open session.
	readSession []control.Ref

	traits  ruleTraits
	senders *senders
	traffic *traffic
	delays  *delays
	orders  *orders
	echoes  echoes
	// ids has what eventIDs finds at the models' paths.
	ids      models.Sample
	eventIDs func(*rules.Event, func(path string, ids []string))
	// sightings checks the definitions that aggregate, and reading finds the values that any of them misreads.
	sightings, reading *rules.Sightings
}

// eventName is a call type with a name.
type eventName struct {
	call audience.CallType
	name string
}

// occurrences counts events, and has the time of the latest.
type occurrences struct {
	count  int
	latest time.Time
}

func (o *occurrences) add(at time.Time) {
	o.count++
	if at.After(o.latest) {
		o.latest = at
	}
}

func (o *occurrences) String() string {
	return fmt.Sprintf("%d, the latest at %s", o.count, o.latest.UTC().Format(time.RFC3339))
}

// use is a place where a definition selects events.
type use struct {
	by     control.Ref
	match  *audience.Match
	within audience.Window // of its condition, if it has one
	// counts says that a second copy of an event can change the result.
	counts bool
}

func (u *use) selects(e eventName) bool {
	return u.match.Call == e.call && (len(u.match.Names) == 0 || rules.Names(u.match.Names).Has(e.name))
}

// Begin empties the sample.
func (s *sample) Begin(site logsample.Site) error {
	placeholders := site.Placeholders
	*s = sample{senders: newSenders(placeholders), orders: newOrders(placeholders)}
	s.traffic = newTraffic(placeholders)
	s.delays = newDelays(site.Idle)
	s.revision, s.since = site.Revision, site.Now.Add(-sampleAgeMax)
	var declarations []audience.Versioned
	var active, aggregating []*audience.Definition
	for _, d := range site.Definitions {
		if d.Status == audience.Paused {
			continue
		}
		if d.Entity != nil || d.Model != nil {
			declarations = append(declarations, audience.Versioned{Definition: d, Version: 1})
		}
		uses, aggregates, session := usesOf(d)
		s.uses = append(s.uses, uses...)
		if session {
			s.readSession = append(s.readSession, control.RefOf(d.Audience))
		}
		if aggregates {
			aggregating = append(aggregating, d)
		}
		active = append(active, d)
	}
	s.traits = ruleTraitsOf(active)
	var err error
	if s.decoder, err = rules.Compile(0, declarations); err != nil {
		return err
	}
	s.sightings, s.reading = s.decoder.Sightings(aggregating), s.decoder.SecondReading(active)
	s.eventIDs = s.decoder.EventIDs()
	s.reading.IgnoreStrays()
	s.reading.LinkCalls(site.LinkCalls)
	return nil
}

// usesOf returns where a definition selects events, whether it has an aggregate, and whether it reads the session.
func usesOf(d *audience.Definition) (uses []use, aggregates, session bool) {
	add := func(m *audience.Match, within audience.Window, counts bool) {
		if m != nil {
			uses = append(uses, use{by: control.RefOf(d.Audience), match: m, within: within, counts: counts})
		}
	}
	if e := d.Entity; e != nil {
		for _, names := range [][]string{e.Events, e.CreatedBy} {
			for _, call := range []audience.CallType{audience.Track, audience.Page, audience.Screen} {
				if len(names) > 0 {
					m := &audience.Match{Call: call, Names: names}
					uses = append(uses, use{by: control.RefOf(d.Audience), match: m})
				}
			}
		}
	}
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
		switch c := c.(type) {
		case *audience.Count:
			add(&c.Match, c.Within, repeats.Inflate(d, c))
			add(c.Since, c.Within, false)
		case *audience.Aggregate:
			aggregates = true
			add(&c.Match, c.Within, repeats.Inflate(d, c))
			add(c.Since, c.Within, false)
		case *audience.SessionProperty:
			session = true
		case *audience.Sequence:
			for i := range c.Steps {
				m := &c.Steps[i].Match
				again := slices.ContainsFunc(c.Steps[:i], func(s audience.Step) bool { return slices.Equal(s.Match.Names, m.Names) })
				add(m, audience.Window{Session: c.Within.Session}, again) // a duration only spans the steps
			}
		}
	})
	return uses, aggregates, session
}

// End marks the sample as complete, and returns the user ids of which it warns.
func (s *sample) End() []string {
	s.complete = true
	return slices.Sorted(maps.Keys(s.senders.crowded()))
}

// Add counts a message if it is a recent event or trait update.
func (s *sample) Add(m *partition.Message) {
	at := time.Unix(0, m.Time)
	if m.Kind == partition.TraitsMessage {
		s.addUpdate(m, at)
	}
	if m.Kind != partition.EventMessage || !at.After(s.since) {
		return
	}
	ev, err := s.decoder.DecodeEvent(m.Payload, m.Encoding)
	if err != nil || ev.Import != nil { // the check "rejected" reports invalid events
		return
	}
	s.events++
	name := eventName{ev.Call, strings.Clone(ev.Name)}
	s.senders.add(ev, name)
	s.traffic.add(string(ev.Key), m.Time)
	s.delays.add(ev, name, at)
	s.orders.add(ev, name, m.Payload, m.Encoding, at)
	s.echoes.add(ev, m.Payload, at)
	s.eventIDs(ev, func(path string, ids []string) { s.ids.Add(path, name.name, ids) })
	s.sightings.Event(ev, at.UnixMilli())
	s.reading.Event(ev, at.UnixMilli())
}

// addUpdate counts a trait update. One of any age shows what a sync supplies.
func (s *sample) addUpdate(m *partition.Message, at time.Time) {
	u, err := rules.DecodeTraits(m.Payload, m.Encoding)
	if err != nil {
		return
	}
	s.traits.supplyUpdate(u, s.decoder)
	if at.After(s.since) {
		s.reading.Traits(u, at.UnixMilli())
	}
}

// findings includes misread, which are the misreadings of s.reading.
func (s *sample) findings(misread audience.Diagnostics) []finding {
	found := slices.Concat(misreadings(misread), s.senders.findings(s.uses), s.traffic.findings(), s.orders.findings(s.uses, s.decoder))
	found = append(found, s.delays.findings(s.uses, s.readSession)...)
	for _, w := range s.sightings.MixedCurrencies() {
		found = append(found, findingOf(checkEvents, &w))
	}
	if len(found) == 0 {
		return []finding{fine(checkEvents, fmt.Sprintf("no misspelled name, shared or dominant id, common delay, repeated order or mixed currencies in the latest %d events", s.events))}
	}
	return found
}

// misreadings reports each problem once, with the definitions that have it.
func misreadings(misread audience.Diagnostics) (found []finding) {
	for i, d := range misread {
		same := func(other audience.Diagnostic) bool { return other.Message == d.Message && other.Remedy == d.Remedy }
		if slices.ContainsFunc(misread[:i], same) {
			continue
		}
		var affects []control.Ref
		for _, other := range misread[i:] {
			if same(other) && other.File != "" {
				affects = append(affects, control.ParseRef(other.File))
			}
		}
		f := eventsWarning("conditions", d.Message, d.Remedy, slices.Compact(affects))
		if d.Note {
			f.Severity = bus.Note
		}
		found = append(found, f)
	}
	return found
}

// affected returns the definitions of the chosen uses. Those of one definition are adjacent.
func affected(uses []use, chosen func(*use) bool) (refs []control.Ref) {
	for i := range uses {
		if chosen(&uses[i]) {
			refs = append(refs, uses[i].by)
		}
	}
	return slices.Compact(refs)
}

// eventsWarning returns a warning that names the definitions that it affects.
func eventsWarning(about, found, remedy string, affects []control.Ref) finding {
	var names []string
	for _, ref := range affects[:min(len(affects), namedMax)] {
		names = append(names, ref.String())
	}
	if len(names) > 0 {
		found += "; this affects " + strings.Join(names, ", ")
	}
	if len(affects) > namedMax {
		found += fmt.Sprintf(" and %d more", len(affects)-namedMax)
	}
	return finding{bus.Finding{Severity: bus.Warning, Check: checkEvents, About: about, Found: found, Remedy: remedy}, affects}
}
