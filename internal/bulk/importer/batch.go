package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// eventMax and cutoffsMax bound the two parts of a message that holds a single event, so that
// it fits into [rules.EventMax] with any key.
const (
	eventMax   = 14 << 10
	cutoffsMax = 15 << 10
)

// Units of time, in milliseconds.
const (
	second int64 = 1000
	minute       = 60 * second
	hour         = 60 * minute
	day          = 24 * hour
)

// ErrInvalid marks an event that cannot be imported. Reading may go on.
var ErrInvalid = errors.New("invalid event")

// ErrNoDefinition is returned for a key in [Options.For] that the installation lacks.
var ErrNoDefinition = errors.New("no such audience or attribute")

// History is the part of a [history.History] that an import needs.
type History interface {
	Rules() *rules.RuleSet
	Keys() []membership.AudienceKey
	Live(id uint64) int64
	Earlier(id uint64) map[string]int64
	Added(id uint64) int64
	Existed(id, revision uint64) bool
	AddedAfter(id, revision uint64) bool
	RecordImport(ctx context.Context, conn *bus.Conn, done *history.Import) error
}

// Options configure an import. The zero value fills every condition of users.
type Options struct {
	// Entity, if set, fills the conditions of this entity in place of those of users.
	Entity string
	// For limits the import to the conditions of these definitions.
	For []membership.AudienceKey
	// LiveSince, in Unix milliseconds, asserts that none of the earlier events arrived live.
	LiveSince int64
	// CoversFrom asserts that the source has every event from then until the cutoffs. It is
	// in Unix milliseconds or [history.Always]. Zero takes the source's oldest event.
	CoversFrom int64
	// Partial leaves the history record unchanged.
	Partial bool
	// Similar decides about events that only resemble a live one. Without it they are refused.
	Similar Similar
	// Force allows a source that conflicts with an earlier import.
	Force bool
}

// Counts classifies the source's events by outcome.
type Counts struct {
	Read       int `json:"read"`
	Invalid    int `json:"invalid"`
	Unused     int `json:"unused"`     // no condition counts them, or they have left its window
	Duplicates int `json:"duplicates"` // they repeat another row's user, name and id
	Live       int `json:"live"`       // they arrived live, or are after every cutoff
	SignIns    int `json:"signIns"`    // identify and alias calls that assign anonymous events
	Usable     int `json:"usable"`     // they are sent to the nodes
	// Repeated are the usable events that an earlier import gave to the same conditions.
	Repeated int `json:"repeated"`
	// Overlapping are the other usable events in an earlier import's period. They may be new or not.
	Overlapping int `json:"overlapping"`
}

// target is a condition that an import may fill.
type target struct {
	rules.Lookback
	live   int64 // it has counted the events ingested from then on
	before int64 // its cutoff

	// earlier are the targets for the events that it counted before an edit added names. Each has one selector.
	earlier  []*target
	selector string
}

type eventName struct {
	call audience.CallType
	name string
}

// usage describes how the conditions use the events of one name.
type usage struct {
	targets          []*target
	from             int64 // the start of the longest window
	earliest, before int64 // the first and the last cutoff
	live             int64 // the last start of live traffic
	addsUp           bool  // some target is a lifetime sum
	oldest           int64 // in the source

	summary summary      // of the source's events before the last cutoff
	earlier []comparison // with earlier imports of this name
}

// Batch is the events of one import, grouped by user.
type Batch struct {
	// Counts is complete once the batch is planned.
	Counts Counts

	options    Options
	history    History
	now        int64
	targets    []*target
	usages     map[eventName]*usage // of the names that a condition counts
	earlier    []summary            // of earlier imports
	oldest     int64
	newest     int64
	resolution int64 // of the timestamps, in milliseconds
	decoder    *rules.RuleSet
	event      rules.Event // the latest that was decoded

	erasures  []*partition.ErasureList // by partition; only for an entity
	withoutID int                      // events that the entity would take if they had its id
	withID    int
	claims    int // events that name an owner

	users, anonymous spool
	unlinked         spool // anonymous events that no sign-in of the source assigns
	merged           spool // those of them that a sign-in of the log assigns, by user

	logBegins int64         // the spools have the live events that were ingested since
	logEnds   []uint64      // by partition, the last sequence that was read
	takeover  logform.Cache // fetched by readLog
	idsMatch  bool          // the source's ids are the messageIds of live events
	unowned   unowned
	survey    *survey
}

// NewBatch returns an empty batch for the conditions of a revision.
func NewBatch(h History, now time.Time, o Options) (*Batch, error) {
	if err := o.checkScope(h.Rules()); err != nil {
		return nil, err
	}
	decoder, err := rules.Compile(0, nil)
	if err != nil {
		return nil, err
	}
	b := &Batch{options: o, history: h, now: now.UnixMilli(), usages: map[eventName]*usage{}, decoder: decoder, resolution: day, logBegins: membership.Never}
	b.oldest = membership.Never
	wanted := map[uint64]bool{}
	for _, key := range o.For {
		if !slices.Contains(h.Keys(), key) {
			return nil, fmt.Errorf("%w: %q", ErrNoDefinition, key)
		}
		for _, l := range h.Rules().LookbacksOf(key) {
			wanted[l.ID] = true
		}
	}
	for _, l := range h.Rules().Lookbacks() {
		if l.Scope == o.Entity && (len(o.For) == 0 || wanted[l.ID]) {
			b.targets = append(b.targets, b.newTarget(l))
		}
	}
	return b, nil
}

func (b *Batch) newTarget(l rules.Lookback) *target {
	since := func(live int64) *target {
		return &target{Lookback: l, live: live, before: max(live, min(b.options.LiveSince, b.now))}
	}
	t := since(b.history.Live(l.ID))
	earlier := b.history.Earlier(l.ID)
	for _, selector := range slices.Sorted(maps.Keys(earlier)) {
		part := since(earlier[selector])
		part.selector = selector
		part.Events = slices.DeleteFunc(slices.Clone(l.Events), func(s rules.Selector) bool { return !audience.NameCovers(selector, s.String()) })
		t.earlier = append(t.earlier, part)
	}
	return t
}

// of returns the target with the cutoff for an event that the condition counts.
func (t *target) of(ev *rules.Event) *target {
	found := t
	for _, part := range t.earlier {
		if part.live < found.live && audience.NameCovers(part.selector, rules.Selector{Call: ev.Call, Name: ev.Name}.String()) {
			found = part
		}
	}
	return found
}

// Close deletes the temporary files.
func (b *Batch) Close() {
	for _, s := range []*spool{&b.users, &b.anonymous, &b.unlinked, &b.merged} {
		for _, file := range s.files {
			if file.File != nil {
				file.Discard()
			}
		}
	}
}

// Reject counts a row that is no event, and returns an error that wraps [ErrInvalid].
func (b *Batch) Reject(why error) error {
	b.Counts.Read++
	b.Counts.Invalid++
	return fmt.Errorf("%w: %w", ErrInvalid, why)
}

// Add takes one line of an event log. An error that does not wrap [ErrInvalid] is fatal.
func (b *Batch) Add(line []byte) error {
	var sender string
	ev, body, err := b.decode(line)
	if ev != nil && err == nil {
		ev, body, sender, err = b.scoped(ev, body)
	}
	if err != nil {
		return b.Reject(err)
	}
	if ev == nil {
		b.Counts.Read++
		b.Counts.Unused++
		return nil
	}
	u := b.usage(ev)
	r := record{key: string(ev.Key), at: ev.Timestamp, call: ev.Call, name: ev.Name, messageID: ev.MessageID, sender: sender}
	wanted := u != nil && r.at >= u.from
	if wanted { // those after the cutoff are compared with the log
		if r.body, err = strip(body, r.at); err != nil && r.at < u.before {
			return b.Reject(err)
		}
	}
	b.Counts.Read++
	b.oldest, b.newest = min(b.oldest, r.at), max(b.newest, r.at)
	if u != nil {
		u.oldest, b.resolution = min(u.oldest, r.at), resolutionOf(r.at, b.resolution)
		u.note(r.at, digests{Events: hash(r.at, r.key)})
	}
	signsIn, err := b.addMerges(ev, 0)
	switch {
	case err != nil:
		return err
	case wanted:
		return b.spoolOf(ev).add(&r)
	case sender != "":
		b.Counts.Unused++
		return b.users.add(&record{key: r.key, at: r.at, call: claimOnly, sender: sender})
	case signsIn:
		b.Counts.SignIns++
	default:
		b.Counts.Unused++
	}
	return nil
}

func (b *Batch) spoolOf(ev *rules.Event) *spool {
	if ev.UserID == "" {
		return &b.anonymous
	}
	return &b.users
}

// resolutionOf returns the coarsest unit of time, up to a limit, that divides an instant.
func resolutionOf(at, limit int64) int64 {
	for _, unit := range [...]int64{day, hour, minute, second} {
		if unit <= limit && at%unit == 0 {
			return unit
		}
	}
	return 1
}

// decode returns a line's event, or nil for a trait update or a tick.
func (b *Batch) decode(line []byte) (*rules.Event, []byte, error) {
	placeholders := b.history.Rules().Placeholders()
	m, err := dryrun.ParseLine(line)
	if err != nil || m.Kind != rules.EventInput {
		return nil, nil, err
	}
	ev := &b.event
	if b.decoder.DecodeEventText(ev, string(m.Body)) != nil || sdkevent.MayChange(ev) || ev.HasPlaceholder(placeholders) {
		if m, err = dryrun.ReadLine(line, placeholders); err != nil { // slower, and rarely needed
			return nil, nil, err
		}
		if err := b.decoder.DecodeEventText(ev, string(m.Body)); err != nil {
			return nil, nil, err
		}
	}
	if m.At != dryrun.FromTimestamp {
		ev.Timestamp = min(ev.Timestamp, m.At)
	}
	switch {
	case ev.Import != nil:
		return nil, nil, nil
	case ev.Timestamp == membership.Never:
		return nil, nil, errors.New("it has no timestamp")
	case ev.Call == audience.Track && ev.Name == "":
		return nil, nil, errors.New("it has no name")
	case placeholders.Has(string(ev.Key)):
		return nil, nil, fmt.Errorf("%q is a placeholder id", ev.Key)
	}
	_, err = subject.Encode(string(ev.Key))
	return ev, m.Body, err
}

func (b *Batch) addMerges(ev *rules.Event, ingested int64) (signsIn bool, err error) {
	others, _ := session.Config{}.SignsIn(ev) // an unusable id assigns nothing
	others = slices.DeleteFunc(others, func(key membership.UserKey) bool { return sharedid.Is(string(key)) })
	for _, key := range others {
		if err := b.anonymous.add(&record{key: string(key), at: ev.Timestamp, user: ev.UserID, ingested: ingested}); err != nil {
			return false, err
		}
	}
	return len(others) > 0, nil
}

func (t *target) counts(ev *rules.Event) bool {
	return slices.ContainsFunc(t.Events, func(s rules.Selector) bool { return s.Matches(ev.Call, ev.Name) })
}

// usage returns nil if no condition counts events of that name.
func (b *Batch) usage(ev *rules.Event) *usage {
	const unusedMax = 10_000 // pages may be named by their paths
	if u, ok := b.usages[eventName{ev.Call, ev.Name}]; ok {
		return u
	}
	u := &usage{from: membership.Never, earliest: membership.Never, oldest: membership.Never}
	for _, t := range b.targets {
		if t.counts(ev) {
			t = t.of(ev)
			const slack = 2 * hour // for clock skew and days of 25 hours
			u.targets = append(u.targets, t)
			u.from = min(u.from, b.now-int64(t.Span)-slack)
			u.before = max(u.before, t.before)
			u.earliest = min(u.earliest, t.before)
			u.live = max(u.live, t.live)
			u.addsUp = u.addsUp || t.AddsUp
		}
	}
	if len(u.targets) == 0 {
		u = nil
	} else {
		b.startSummary(u, ev)
	}
	if u != nil || len(b.usages) < unusedMax {
		b.usages[eventName{ev.Call, strings.Clone(ev.Name)}] = u
	}
	return u
}

// strip returns the members of a valid event that conditions read.
func strip(body []byte, at int64) (string, error) {
	out := fmt.Appendf(make([]byte, 0, len(body)+64), `{"timestamp":"%s"`, membership.FormatTime(at))
	for name, value := range source.Members(body) {
		switch string(name) {
		case "type", "event", "name", "properties", "context", "traits", "origin", "verified":
			out = append(append(append(append(out, `,"`...), name...), `":`...), value...)
		}
	}
	text := string(append(out, '}'))
	if len(text) > eventMax {
		return "", fmt.Errorf("it has %d bytes, and the limit for an imported event is %d: select fewer columns", len(text), eventMax)
	}
	const shallow = 16 // a message nests its events three levels deeper
	if strings.Count(text, "{")+strings.Count(text, "[") > shallow {
		if _, err := rules.KeyOf([]byte(`{"userId":"-","a":[[`+text+`]]}`), membership.JSON); err != nil {
			return "", err
		}
	}
	return text, nil
}

// filled returns the targets that count some event of the source, by id and selector.
func (b *Batch) filled() []*target {
	all := map[*target]bool{}
	for _, u := range b.usages {
		if u != nil {
			for _, t := range u.targets {
				all[t] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b *target) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.selector, b.selector)) })
}

// Conditions returns how many conditions and values count some event of the source.
func (b *Batch) Conditions() int {
	return len(slices.CompactFunc(b.filled(), func(a, b *target) bool { return a.ID == b.ID }))
}

// received returns, for each condition, the period of the events that it takes.
func (b *Batch) received() map[uint64]history.Period {
	periods := map[uint64]history.Period{}
	for _, u := range b.usages {
		if u == nil {
			continue
		}
		for _, t := range u.targets {
			if u.summary.From >= t.before {
				continue
			}
			p := history.Period{From: u.summary.From, Until: min(u.summary.Until, t.before)}
			if other, ok := periods[t.ID]; ok {
				p = history.Period{From: min(p.From, other.From), Until: max(p.Until, other.Until)}
			}
			periods[t.ID] = p
		}
	}
	return periods
}

// absent returns the selectors of the targets that match no event of the source.
func (b *Batch) absent() (selectors []rules.Selector) {
	for _, t := range b.targets {
		selectors = append(selectors, t.Events...)
	}
	for name, u := range b.usages {
		if u != nil {
			selectors = slices.DeleteFunc(selectors, func(s rules.Selector) bool { return s.Matches(name.call, name.name) })
		}
	}
	return selectors
}

// staleAfter is how long before a cutoff a source may end and still count as reaching it.
const staleAfter = day

// coverage returns the import's additions to the history record, and the end of the source if that is too
// early for some condition.
func (b *Batch) coverage() (added []history.Imported, endsEarly time.Time) {
	if b.options.Partial {
		return nil, endsEarly
	}
	for _, t := range b.filled() {
		if b.options.CoversFrom == 0 && b.newest < t.before-staleAfter {
			endsEarly = time.UnixMilli(b.newest).UTC()
			continue
		}
		for _, s := range t.Events {
			oldest, names := membership.Never, 0
			for name, u := range b.usages {
				if u != nil && s.Matches(name.call, name.name) {
					oldest = min(oldest, u.oldest)
					names++
				}
			}
			partial := names == 1 && s == rules.Selector{Call: audience.Track, Name: "*"} // a table of orders is not all activity
			if oldest != membership.Never && !partial {
				added = append(added, history.Imported{ID: t.ID, Events: s, Since: cmp.Or(b.options.CoversFrom, oldest)})
			}
		}
	}
	return added, endsEarly
}
