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
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// summariesKey is the record of the earlier imports.
const summariesKey = "summaries"

// summariesMax bounds that record. The newest stay.
const summariesMax = 4000

// summary describes the events of one name that an import sent. It holds no personal data.
type summary struct {
	Name       uint64 `json:"name"` // a hash, since a page may be named by its path
	Revision   uint64 `json:"revision"`
	From       int64  `json:"from"`
	Until      int64  `json:"until"` // inclusive
	Resolution int64  `json:"resolution"`
	// Targets is a hash of the conditions that it filled, and of their cutoffs.
	Targets  uint64 `json:"targets"`
	Finished bool   `json:"finished"`
	digests
}

// digests are sums of hashes.
type digests struct {
	Events uint64 `json:"events"` // of each event's key and time
	Owners uint64 `json:"owners"` // of each anonymous event and the user that the source gives it
}

func (d *digests) add(more digests) { d.Events, d.Owners = d.Events+more.Events, d.Owners+more.Owners }

// comparison is an earlier import, and the source's events in its period.
type comparison struct {
	earlier summary
	found   digests
	addsUp  bool // it went into a lifetime sum that is filled again
	// stale is set if a condition was recreated since, as by a rollback, and may have lost its events.
	stale bool
}

func readSummaries(ctx context.Context, conn *bus.Conn) (all []summary, revision uint64, err error) {
	record, err := conn.Records(recordKind).GetJSON(ctx, summariesKey, &all)
	if err != nil {
		return nil, 0, fmt.Errorf("the record of earlier imports: %w", err)
	}
	return all, record.Revision, nil
}

// Period returns the times of the oldest and the newest event that imports have sent, in
// Unix milliseconds. From is after until if there is no import, or the connection may not
// read that record. It replaces the connection's error handler.
func Period(ctx context.Context, nc *nats.Conn) (from, until int64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) { cancel() }) // a denied request gets no reply
	const record = "$KV." + subject.BucketDefinitions + "." + recordKind + "." + summariesKey
	m, err := leader.Get(ctx, nc, "KV_"+subject.BucketDefinitions, leader.Query{Last: record})
	var all []summary
	if err != nil || m == nil || json.Unmarshal(m.Data, &all) != nil {
		return membership.Never, 0
	}
	from = membership.Never
	for _, s := range all {
		from, until = min(from, s.From), max(until, s.Until+s.Resolution-1)
	}
	return from, until
}

// startSummary prepares a new usage for comparing its events with earlier imports.
func (b *Batch) startSummary(u *usage, ev *rules.Event) {
	u.summary = summary{Name: hash(int64(ev.Call), ev.Name), Revision: b.history.Rules().Revision(), From: membership.Never}
	if entity := b.options.Entity; entity != "" {
		u.summary.Name = hash(int64(ev.Call), ev.Name, entity)
	}
	for _, t := range u.targets {
		u.summary.Targets += hash(t.before, strconv.FormatUint(t.ID, 16))
	}
	for _, s := range b.earlier {
		if s.Name != u.summary.Name {
			continue
		}
		holders := slices.DeleteFunc(slices.Clone(u.targets), func(t *target) bool { return !b.history.Existed(t.ID, s.Revision) })
		if len(holders) > 0 {
			u.earlier = append(u.earlier, comparison{
				earlier: s, addsUp: slices.ContainsFunc(holders, func(t *target) bool { return t.AddsUp }),
				stale: slices.ContainsFunc(u.targets, func(t *target) bool { return b.history.AddedAfter(t.ID, s.Revision) }),
			})
		}
	}
}

// note adds one event of the source to the digests.
func (u *usage) note(at int64, d digests) {
	if s := &u.summary; at < u.before {
		s.From, s.Until = min(s.From, at), max(s.Until, at)
		s.add(d)
	}
	for i := range u.earlier {
		if c := &u.earlier[i]; c.earlier.From <= at && at <= c.earlier.Until {
			c.found.add(d)
		}
	}
}

// imported reports whether a finished import has given the source's events of an instant to the
// same conditions, and else whether some import may have given them to some.
func (u *usage) imported(at int64) (surely, perhaps bool) {
	for i := range u.earlier {
		c := &u.earlier[i]
		if at < c.earlier.From || at > c.earlier.Until {
			continue
		}
		if c.earlier.Finished && !c.stale && c.found == c.earlier.digests && c.earlier.Targets == u.summary.Targets {
			return true, false
		}
		perhaps = true
	}
	return false, perhaps
}

// earlyNames returns the names that have events before a cutoff, sorted.
func (b *Batch) earlyNames() []eventName {
	names := slices.DeleteFunc(slices.Collect(maps.Keys(b.usages)), func(name eventName) bool {
		return b.usages[name] == nil || b.usages[name].summary.From == membership.Never
	})
	slices.SortFunc(names, func(a, b eventName) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.call, b.call)) })
	return names
}

// checkEarlier compares the source with earlier imports of the same period. Conditions
// recognize an imported event by its key, name and time, so those must not have changed.
func (b *Batch) checkEarlier() (warnings []Warning, err error) {
	for _, name := range b.earlyNames() {
		u := b.usages[name]
		for _, c := range u.earlier {
			margin := max(b.resolution, c.earlier.Resolution)
			if u.summary.From >= c.earlier.Until+margin || u.summary.Until <= c.earlier.From-margin {
				continue
			}
			earlier := fmt.Sprintf("an earlier import had %q from %s to %s", name.name, membership.FormatTime(c.earlier.From), membership.FormatTime(c.earlier.Until))
			const remedy = "import the same source as before, fill only new audiences with --for, or pass --force if these are other events"
			switch same := c.found.Events == c.earlier.Events; {
			case !same && b.resolution != c.earlier.Resolution && !b.options.Force:
				return nil, &Refusal{"other_resolution", earlier + " with timestamps of another precision, so the same events would count twice; nothing was imported", remedy}
			case same && c.addsUp && c.found.Owners != c.earlier.Owners && !b.options.Force:
				return nil, &Refusal{"other_owners", earlier + " with other identify calls, so a lifetime sum could count anonymous events twice; nothing was imported", remedy}
			case !same && len(warnings) == 0:
				warnings = append(warnings, Warning{"other_events", earlier + ", and this source differs from it: " + c.consequence()})
			}
		}
	}
	return warnings, nil
}

func (c *comparison) consequence() string {
	text := "events with an equal user, name and time count once, and all others are added"
	if c.addsUp {
		text += fmt.Sprintf(", except that a lifetime sum takes none between a user's earlier ones before the newest %d", rules.ImportedMax)
	}
	if c.addsUp && c.earlier.Owners != 0 {
		text += "; such a sum can count an anonymous event twice if the source now assigns it differently"
	}
	return text
}

// addSummaries appends the batch's summaries to earlier ones, in place of equal ones.
func (b *Batch) addSummaries(all []summary, finished bool) []summary {
	for _, name := range b.earlyNames() {
		s := b.usages[name].summary
		s.Resolution, s.Finished = b.resolution, finished
		same := func(old summary) bool { old.Revision, old.Finished = s.Revision, s.Finished; return old == s }
		if i := slices.IndexFunc(all, same); i >= 0 {
			s.Finished = finished || all[i].Finished
			all = slices.Delete(all, i, i+1)
		}
		all = append(all, s)
		all = all[max(0, len(all)-summariesMax):] // a source may have a name for every page
	}
	return all
}

// recordSummaries adds the batch to the record of imports. That also precedes sending, so that
// an interrupted import is in it too.
func (b *Batch) recordSummaries(ctx context.Context, conn *bus.Conn, finished bool) error {
	for {
		all, revision, err := readSummaries(ctx, conn)
		if err != nil {
			return err
		}
		_, err = conn.Records(recordKind).SwapJSON(ctx, summariesKey, b.addSummaries(all, finished), revision)
		if !errors.Is(err, bus.ErrRecordChanged) {
			return err
		}
	}
}
