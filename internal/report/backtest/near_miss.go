package backtest

import (
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// latestMax bounds the events that are searched for near misses.
const latestMax = 200

// latestEvents holds the latest events of a run, in order.
type latestEvents []rules.LoggedEvent

func (l *latestEvents) add(ev *rules.Event, seq uint64, at int64) {
	if len(*l) == latestMax {
		*l = (*l)[1:]
	}
	*l = append(*l, rules.LoggedEvent{Event: new(*ev), Sequence: seq, At: at}) // the decoder reuses ev
}

// addNearMisses completes an explanation from the events that count for its key.
func (l *latestEvents) addNearMisses(run *dryrun.Run, x *membership.Explanation) {
	run.Rules().AddNearMisses(x, func() (own []rules.LoggedEvent) {
		for _, e := range slices.Backward(*l) {
			if slices.Contains(recipients(run, e), x.Key) {
				own = append(own, e)
			}
		}
		return own
	})
}

// recipients returns the keys for which an event counts: the user who holds it after all merges, and its entities.
func recipients(run *dryrun.Run, e rules.LoggedEvent) []membership.UserKey {
	links := func(key membership.UserKey) ([]rules.Link, int64, error) {
		s := run.Session(key)
		if s == nil {
			return nil, 0, nil
		}
		known, since := s.Links()
		return known, since, nil
	}
	keys := []membership.UserKey{e.Event.Key}
	if holder, _ := session.HolderAt(e.Event.Key, min(e.Event.Timestamp, e.At), links); holder != "" { // links never fails
		keys[0] = holder
	}
	for _, c := range run.Rules().Copies(e.Event, 0) {
		if c.Rejection == nil {
			keys = append(keys, c.Key)
		}
	}
	return keys
}

// NearMisses returns the near misses at a failed test's first wrong transition. If an expectation names no key, they
// are those of every key in the timeline.
func NearMisses(
	set *rules.RuleSet, name membership.AudienceKey, test *audience.Test, o *dryrun.Outcome, sessions session.Config,
) []membership.NearMiss {
	var key membership.UserKey
	var at int64
	switch {
	case o.Missing != nil && (o.Surplus == nil || o.Missing.At <= o.Surplus.At):
		key, at = o.Missing.Key, test.Start+int64(o.Missing.At)
	case o.Surplus != nil:
		key, at = o.Surplus.Transition.Key, test.Start+int64(o.Surplus.At)
	default:
		return nil
	}
	run := dryrun.New(set.WithRows(nil), sessions, func(*membership.Published) {})
	var latest latestEvents
	var d dryrun.Decoded
	for _, m := range o.Messages {
		if m.At > at {
			break
		}
		d.Decode(run.Rules(), m)
		if ev := d.Event(); ev != nil {
			latest.add(ev, m.Seq, m.At)
		}
		_ = run.Apply(m) // the test has applied it without an error
	}
	_ = run.Advance(at) // likewise
	var misses []membership.NearMiss
	run.Sessions(func(s *session.Session) {
		if key != "" && key != s.Key() {
			return
		}
		if x, ok := run.Explain(s.Key(), at, name); ok {
			latest.addNearMisses(run, &x)
			misses = appendNearMisses(misses, &x.When)
		}
	})
	return misses
}

func appendNearMisses(misses []membership.NearMiss, x *membership.Explained) []membership.NearMiss {
	if x.NearMiss != nil && !slices.Contains(misses, *x.NearMiss) {
		misses = append(misses, *x.NearMiss)
	}
	for i := range x.Of {
		misses = appendNearMisses(misses, &x.Of[i])
	}
	return misses
}
