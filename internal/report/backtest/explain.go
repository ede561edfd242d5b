package backtest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Question selects the membership that [Explain] explains.
type Question struct {
	Rules    *rules.RuleSet
	Sessions session.Config
	Audience membership.AudienceKey
	Key      membership.UserKey
	At       int64 // Unix milliseconds; 0 is the end of the log
	// Open opens the event log. It is called twice.
	Open func() (*eventlog.Reader, error)
	// Invalid is called once for each invalid line. An error ends the reading.
	Invalid func(*eventlog.BadLine) error
}

// Explain explains a membership from an event log. A first pass finds the ids that are
// merged with the user, or that send copies to the entity, and a second one evaluates their events. The error for an unknown
// audience wraps [actors.ErrAudience].
func Explain(q *Question) (*membership.Explanation, error) {
	if err := q.Rules.CheckScope(q.Key, q.Audience); err != nil {
		return nil, err
	}
	senders := make(map[membership.UserKey]bool)
	var links [][2]membership.UserKey
	_, err := eachMessage(q, q.Invalid, func(d *dryrun.Decoded, _ int) error {
		for _, other := range d.SignsIn(q.Sessions) {
			links = append(links, [2]membership.UserKey{d.Key(), other})
		}
		if ev := d.Event(); ev != nil && !senders[ev.Key] && q.Rules.ScopeOf(q.Key) != "" &&
			slices.ContainsFunc(q.Rules.Copies(ev, 0), func(c rules.Copy) bool { return c.Key == q.Key }) {
			senders[ev.Key], links = true, append(links, [2]membership.UserKey{q.Key, ev.Key})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	run, own := dryrun.New(q.Rules, q.Sessions, func(*membership.Published) {}), related(q.Key, links)
	events := make(map[uint64]membership.ExplainedEvent)
	var latest latestEvents
	reported := func(*eventlog.BadLine) error { return nil }
	end, err := eachMessage(q, reported, func(d *dryrun.Decoded, number int) error {
		if !own[d.Key()] {
			return nil
		}
		if ev := d.Event(); ev != nil {
			events[uint64(number)] = membership.ExplainedEvent{Name: strings.Clone(ev.Name), MessageID: strings.Clone(ev.MessageID)}
			latest.add(ev, uint64(number), d.Pass(run.Now()))
		}
		return run.Take(d)
	})
	if err == nil {
		err = run.Advance(max(end, q.At))
	}
	if err != nil {
		return nil, err
	}
	x, ok := run.Explain(q.Key, run.Now(), q.Audience)
	if !ok {
		return nil, fmt.Errorf("%w: %q", actors.ErrAudience, q.Audience)
	}
	latest.addNearMisses(run, &x)
	err = x.EachEvent(func(ev *membership.ExplainedEvent) error {
		ev.Name, ev.MessageID = events[ev.Sequence].Name, events[ev.Sequence].MessageID
		return nil
	})
	return &x, err
}

// related returns a key and all keys that identity merges connect to it.
func related(key membership.UserKey, links [][2]membership.UserKey) map[membership.UserKey]bool {
	own := map[membership.UserKey]bool{key: true}
	for grown := true; grown; {
		grown = false
		for _, l := range links {
			if own[l[0]] != own[l[1]] {
				own[l[0]], own[l[1]] = true, true
				grown = true
			}
		}
	}
	return own
}

// eachMessage calls each for the log's messages up to the instant to explain, with their line numbers. It
// returns the last one's ingestion time.
func eachMessage(q *Question, invalid func(*eventlog.BadLine) error, each func(d *dryrun.Decoded, number int) error) (end int64, err error) {
	source, err := q.Open()
	if err != nil {
		return 0, err
	}
	defer source.Close()
	var d dryrun.Decoded
	used, bad := 0, 0
	for lines := source.Lines(); ; {
		line, err := lines.Next()
		var unusable *membership.Rejection
		switch {
		case errors.Is(err, io.EOF):
			return end, source.CheckUsed(used, bad)
		case errors.As(err, &unusable):
			d.Refuse(dryrun.FromTimestamp, err)
		case err != nil:
			return end, fmt.Errorf("%s: %w", source.Name, err)
		default:
			d.DecodeLine(q.Rules, string(line), lines.Number())
		}
		at := d.Pass(end)
		if q.At > 0 && at > q.At {
			return end, nil
		}
		end = at
		if d.Err() == nil {
			used++
		} else {
			bad++
			if err := invalid(source.Rejected(lines.Place(), string(line), d.Err())); err != nil {
				return end, err
			}
		}
		if err := each(&d, lines.Number()); err != nil && !errors.As(err, &unusable) {
			return end, fmt.Errorf("%s: %w", source.Name, err)
		}
	}
}
