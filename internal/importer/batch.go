package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/history"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// eventMax and cutoffsMax bound the two parts of a message that holds a single event, so that
// it fits into [rules.EventMax] with any key.
const (
	eventMax   = 14 << 10
	cutoffsMax = 16 << 10
)

// ErrInvalid marks an event that cannot be imported. Reading may go on.
var ErrInvalid = errors.New("invalid event")

// History is the part of a [history.History] that an import needs.
type History interface {
	Rules() *rules.RuleSet
	Keys() []membership.AudienceKey
	Live(id uint64) int64
	RecordImport(ctx context.Context, conn *bus.Conn, added []history.Imported) error
}

// Options configure an import. The zero value fills every condition.
type Options struct {
	// For limits the import to the conditions of these definitions.
	For []membership.AudienceKey
	// LiveSince, in Unix milliseconds, asserts that none of the earlier events arrived live.
	LiveSince int64
	// CoversFrom asserts that the source has every event from then until the cutoffs. It is
	// in Unix milliseconds or [history.Always]. Zero takes the source's oldest event.
	CoversFrom int64
	// Partial leaves the history record unchanged.
	Partial bool
	// TempDir holds the temporary files. The default is the system's.
	TempDir string
}

// Counts says what became of the source's events.
type Counts struct {
	Read    int `json:"read"`
	Invalid int `json:"invalid"`
	Unused  int `json:"unused"`  // no condition counts them, or they have left its window
	Live    int `json:"live"`    // they are after the cutoff of every condition that counts them
	SignIns int `json:"signIns"` // identify and alias calls that assign anonymous events
	Usable  int `json:"usable"`
}

// target is a condition that an import may fill.
type target struct {
	rules.Lookback
	before int64 // its cutoff
}

type eventName struct {
	call audience.CallType
	name string
}

// usage is what the conditions want of the events of one name.
type usage struct {
	targets      []*target
	from, before int64
	oldest       int64 // in the source
}

// Batch is the events of one import, grouped by user.
type Batch struct {
	Counts Counts

	options Options
	history History
	now     int64
	targets []*target
	usages  map[eventName]*usage // of the names that a condition counts
	newest  int64
	decoder *rules.RuleSet

	users, anonymous spool
	unlinked         spool // anonymous events that no sign-in of the source assigns
	resolved         bool
}

// NewBatch returns an empty batch for the conditions of a revision.
func NewBatch(h History, now time.Time, o Options) (*Batch, error) {
	decoder, err := rules.Compile(0, nil)
	if err != nil {
		return nil, err
	}
	b := &Batch{options: o, history: h, now: now.UnixMilli(), usages: map[eventName]*usage{}, decoder: decoder}
	b.users.dir, b.anonymous.dir, b.unlinked.dir = o.TempDir, o.TempDir, o.TempDir
	wanted := map[uint64]bool{}
	for _, key := range o.For {
		if !slices.Contains(h.Keys(), key) {
			return nil, fmt.Errorf("no such audience or attribute: %q", key)
		}
		for _, l := range h.Rules().LookbacksOf(key) {
			wanted[l.ID] = true
		}
	}
	for _, l := range h.Rules().Lookbacks() {
		if len(o.For) == 0 || wanted[l.ID] {
			b.targets = append(b.targets, &target{l, max(h.Live(l.ID), min(o.LiveSince, b.now))})
		}
	}
	return b, nil
}

// Close deletes the temporary files.
func (b *Batch) Close() error {
	return errors.Join(b.users.close(), b.anonymous.close(), b.unlinked.close())
}

// Reject counts a row that is no event, and returns an error that wraps [ErrInvalid].
func (b *Batch) Reject(why error) error {
	b.Counts.Read++
	b.Counts.Invalid++
	return fmt.Errorf("%w: %w", ErrInvalid, why)
}

// Add takes one line of an event log. An error that does not wrap [ErrInvalid] is fatal.
func (b *Batch) Add(line []byte) error {
	ev, body, err := b.decode(line)
	if err != nil {
		return b.Reject(err)
	}
	if ev == nil {
		b.Counts.Read++
		b.Counts.Unused++
		return nil
	}
	u := b.usage(ev)
	r := record{key: string(ev.Key), at: ev.Timestamp, call: ev.Call, name: ev.Name, messageID: ev.MessageID}
	if u != nil && r.at >= u.from && r.at < u.before {
		if r.body, err = b.strip(body, r.at); err != nil {
			return b.Reject(err)
		}
	}
	b.Counts.Read++
	b.newest = max(b.newest, r.at)
	if u != nil {
		u.oldest = min(u.oldest, r.at)
	}
	signsIn, err := b.addSignIns(ev)
	switch {
	case err != nil:
		return err
	case r.body != "":
		b.Counts.Usable++
		if ev.UserID == "" {
			return b.anonymous.add(&r)
		}
		return b.users.add(&r)
	case signsIn:
		b.Counts.SignIns++
	case u != nil && r.at >= u.before:
		b.Counts.Live++
	default:
		b.Counts.Unused++
	}
	return nil
}

// decode returns a line's event, or nil for a trait update or a tick.
func (b *Batch) decode(line []byte) (*rules.Event, []byte, error) {
	placeholders := b.history.Rules().Placeholders()
	m, err := dryrun.ReadLine(line, placeholders)
	if err != nil || m.Kind != rules.EventInput {
		return nil, nil, err
	}
	ev, err := b.decoder.DecodeEvent(m.Body, membership.JSON)
	if err != nil {
		return nil, nil, err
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

func (b *Batch) addSignIns(ev *rules.Event) (signsIn bool, err error) {
	if ev.Call != audience.Identify && ev.Call != audience.Alias {
		return false, nil
	}
	others, _ := ev.Others() // an unusable id assigns nothing
	for _, key := range others {
		if err := b.anonymous.add(&record{key: string(key), at: ev.Timestamp, user: ev.UserID}); err != nil {
			return false, err
		}
	}
	return len(others) > 0, nil
}

// usage returns nil if no condition counts events of that name.
func (b *Batch) usage(ev *rules.Event) *usage {
	const unusedMax = 10_000 // pages may be named by their paths
	if u, ok := b.usages[eventName{ev.Call, ev.Name}]; ok {
		return u
	}
	u := &usage{from: membership.Never, oldest: membership.Never}
	for _, t := range b.targets {
		if slices.ContainsFunc(t.Events, func(s rules.Selector) bool { return s.Matches(ev.Call, ev.Name) }) {
			const slack = 2 * 60 * 60 * 1000 // for clock skew and days of 25 hours
			u.targets, u.from, u.before = append(u.targets, t), min(u.from, b.now-int64(t.Span)-slack), max(u.before, t.before)
		}
	}
	if len(u.targets) == 0 {
		u = nil
	}
	if u != nil || len(b.usages) < unusedMax {
		b.usages[eventName{ev.Call, strings.Clone(ev.Name)}] = u
	}
	return u
}

// strip returns the members of an event that conditions read.
func (b *Batch) strip(body []byte, at int64) (string, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(body, &members); err != nil {
		return "", err
	}
	out := strconv.AppendQuote([]byte(`{"timestamp":`), membership.FormatTime(at))
	for _, name := range [...]string{"type", "event", "name", "properties", "context", "traits"} {
		if value, ok := members[name]; ok {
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

// filled returns the conditions that count some event of the source, by id.
func (b *Batch) filled() []*target {
	byID := map[uint64]*target{}
	for _, u := range b.usages {
		if u != nil {
			for _, t := range u.targets {
				byID[t.ID] = t
			}
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *target) int { return cmp.Compare(a.ID, b.ID) })
}

// Conditions returns how many conditions and values count some event of the source.
func (b *Batch) Conditions() int { return len(b.filled()) }

// staleAfter is how long before a cutoff a source may end and still count as reaching it.
const staleAfter = 24 * 60 * 60 * 1000

// coverage returns what the import adds to the history record, and the end of the source if
// that is too early for some condition.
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
			oldest := membership.Never
			for name, u := range b.usages {
				if u != nil && s.Matches(name.call, name.name) {
					oldest = min(oldest, u.oldest)
				}
			}
			if oldest != membership.Never {
				added = append(added, history.Imported{ID: t.ID, Events: s, Since: cmp.Or(b.options.CoversFrom, oldest)})
			}
		}
	}
	return added, endsEarly
}
