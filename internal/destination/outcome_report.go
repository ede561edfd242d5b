package destination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// The outcomes that only [Outcomes.Each] and [Service.Entries] report.
const (
	// OutcomeEarlier is that of an entry from before the destination.
	OutcomeEarlier Outcome = "earlier"
	// OutcomeUnrecorded is that of a settled entry whose outcome was lost in a crash, or is no longer kept.
	OutcomeUnrecorded Outcome = "unrecorded"
)

// Entry is a stored entry into an audience.
type Entry struct {
	Seq        uint64
	At, Stored int64 // Unix milliseconds
	Changed    bool  // a carried value changed, and the membership continued
	Current    bool  // it is the last transition of its membership record
	Left       bool  // the next transition has ended the membership, and not moved it
}

// EntryOutcome is what became of an [Entry] at one destination.
type EntryOutcome struct {
	Outcome Outcome
	Skip    Skip  // also QuietHours, for a pending entry
	Open    bool  // the skipped entry is still tried again
	Settled int64 // Unix milliseconds, of a delivery or a failure
}

// Outcomes reads the outcomes of one stored destination.
type Outcomes struct {
	Name string
	Mode preset.Mode

	log  *outcomeLog
	at   position
	open openRule
}

// OutcomesOf returns the outcomes of each stored destination of an audience, in order of name.
func (s *Service) OutcomesOf(ctx context.Context, of *audience.Definition) ([]Outcomes, error) {
	all, err := s.all(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(d *stored) bool {
		if d.invalid != nil || !d.follows(of.Audience) {
			return true
		}
		return of.Scope != "" && d.Destination.Audience == usher.AllAudiences
	})
	outcomes, wait := make([]Outcomes, len(all)), time.Duration(0)
	for i, d := range all {
		at, err := positionOf(ctx, s.js, d)
		if err != nil {
			return nil, fmt.Errorf("destination %s: %w", d.Destination.Name, err)
		}
		if added := d.reach.Start(of.Audience); added.After(at.since) {
			at.since, at.fromMembers = added, false
		}
		outcomes[i] = Outcomes{
			Name: d.Destination.Name, Mode: cmp.Or(d.Destination.Mode, preset.Mirror),
			log: s.outcomeLog(d.durable()), at: at, open: d.openRule(s.conn.Now()),
		}
		wait = max(wait, 2*flushEvery-max(0, s.conn.Now().Sub(at.lastAck)))
	}
	// An outcome is stored shortly after its acknowledgement, and would look unrecorded until then.
	return outcomes, retry.Sleep(ctx, wait)
}

// Each visits the outcome of every entry that concerns the destination. The entries must be in order of sequence.
func (o *Outcomes) Each(ctx context.Context, entries []Entry, visit func(entry int, outcome EntryOutcome)) error {
	index, _, err := o.log.readIndex(ctx)
	if err != nil {
		return err
	}
	var page []logEntry
	loaded := -1
	for i, e := range entries {
		if p := index.pageOf(e.Seq); p != loaded {
			if page, _, err = o.log.readPage(ctx, index, p); err != nil && !errors.Is(err, errPageDamaged) {
				return err
			}
			loaded = p
		}
		j, found := slices.BinarySearchFunc(page, logEntry{seq: e.Seq}, bySequence)
		found = found && page[j].at == e.At
		switch {
		case found && page[j].isDeferred() && e.Left: // as the morning's check will find
			visit(i, EntryOutcome{Outcome: OutcomeSkipped, Skip: SkipLeft})
		case found && page[j].isDeferred():
			visit(i, EntryOutcome{Outcome: OutcomePending, Skip: QuietHours})
		case found && page[j].Outcome == OutcomeSkipped:
			visit(i, EntryOutcome{Outcome: OutcomeSkipped, Skip: Skip(page[j].Reason), Open: o.open.until(&page[j]) > 0})
		case found:
			visit(i, EntryOutcome{Outcome: page[j].Outcome, Settled: page[j].settled})
		case e.Changed && o.Mode == preset.Trigger:
		case e.Stored < o.at.since.UnixMilli() && (!o.at.fromMembers || !e.Current):
			visit(i, EntryOutcome{Outcome: OutcomeEarlier})
		case e.Seq > o.at.settled:
			visit(i, EntryOutcome{Outcome: OutcomePending})
		default:
			visit(i, EntryOutcome{Outcome: OutcomeUnrecorded})
		}
	}
	return nil
}

const (
	// recentMax bounds the deliveries of an Activity, and periodsMax its periods.
	recentMax  = 20
	periodsMax = 90
)

// Activity is a destination's retained outcomes.
type Activity struct {
	Step    int64      `json:"step" doc:"The length of a period in milliseconds: a minute, 10 minutes, an hour, 6 hours or a UTC day."`
	Periods []Period   `json:"periods" nullable:"false" doc:"At most 90, oldest first. The last one is still running."`
	Partial bool       `json:"partial,omitempty" doc:"Earlier outcomes are left out."`
	Recent  []Delivery `json:"recent" nullable:"false" doc:"The 20 latest outcomes, newest first, without those whose transition is no longer stored."`
}

// Period counts the transitions that were settled in a span of time.
type Period struct {
	At        int64 `json:"at" doc:"Its start, in Unix milliseconds."`
	Delivered int   `json:"delivered"`
	Skipped   int   `json:"skipped"`
	Failed    int   `json:"failed"`
}

// count adds another period's outcomes.
func (p *Period) count(other Period) {
	p.Delivered += other.Delivered
	p.Skipped += other.Skipped
	p.Failed += other.Failed
}

// Activity returns a stored destination's outcomes over time, and the latest ones. It needs a node's permissions.
func (s *Service) Activity(ctx context.Context, name string) (*Activity, error) {
	d, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	log := s.outcomeLog(d.durable())
	index, _, err := log.readIndex(ctx)
	if err != nil {
		return nil, err
	}
	minutes := make(map[int64]Period)
	var latest []logEntry
	for i := len(index.Starts) - 1; i >= 0; i-- { // newest first, so that few entries displace one of latest
		page, _, err := log.readPage(ctx, index, i)
		if err != nil && !errors.Is(err, errPageDamaged) {
			return nil, err
		}
		for _, e := range page {
			if e.isDeferred() {
				continue
			}
			countByMinute(minutes, e)
			if len(latest) < recentMax || e.settled > latest[recentMax-1].settled {
				latest = append(latest, e)
			}
		}
		slices.SortFunc(latest, func(a, b logEntry) int { return cmp.Or(cmp.Compare(b.settled, a.settled), bySequence(b, a)) })
		latest = latest[:min(len(latest), recentMax)]
	}
	a := newActivity(minutes, s.conn.Now().UnixMilli())
	a.Partial = a.Partial || index.First > 0
	read := streamReader(s.conn.NATS())
	for _, e := range latest {
		r, err := read(ctx, query{Seq: e.seq})
		if err != nil {
			return nil, err
		}
		if r != nil && r.At.UnixMilli() == e.at {
			a.Recent = append(a.Recent, d.settled(r, &e, s.conn.Now()))
		}
	}
	return a, nil
}

const minute = int64(time.Minute / time.Millisecond)

func countByMinute(minutes map[int64]Period, e logEntry) {
	p := minutes[e.settled/minute]
	switch e.Outcome {
	case OutcomeDelivered:
		p.Delivered++
	case OutcomeSkipped:
		p.Skipped++
	default:
		p.Failed++
	}
	minutes[e.settled/minute] = p
}

// newActivity spreads counts by Unix minute over the shortest periods that cover them up to now.
func newActivity(minutes map[int64]Period, now int64) *Activity {
	first, last := now/minute, now/minute
	for m := range minutes {
		first, last = min(first, m), max(last, m)
	}
	var step int64
	for _, step = range []int64{1, 10, 60, 6 * 60, 24 * 60} {
		if last/step-first/step < periodsMax {
			break
		}
	}
	start := max(first/step, last/step-periodsMax+1)
	a := &Activity{Step: step * minute, Periods: make([]Period, last/step-start+1), Partial: start > first/step, Recent: []Delivery{}}
	for i := range a.Periods {
		a.Periods[i].At = (start + int64(i)) * a.Step
	}
	for m, p := range minutes {
		if m/step >= start {
			a.Periods[m/step-start].count(p)
		}
	}
	return a
}
