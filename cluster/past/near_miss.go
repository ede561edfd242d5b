package past

import (
	"context"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// AddNearMisses adds the near misses to a query's explanation. read returns the user's latest events, the last
// received first. After an error, the explanation is still valid.
func (r *Reader) AddNearMisses(
	ctx context.Context, q *Question, x *membership.Explanation, read func() ([]*journal.Event, error),
) (err error) {
	set := q.Set
	if sets := r.ruleSets(q); sets != nil {
		if set, err = sets(ctx, x.Revision); err != nil {
			return err
		}
	}
	set.AddNearMisses(x, func() []rules.LoggedEvent {
		var events []*journal.Event
		events, err = read()
		return q.precedingEvents(set, x, events)
	})
	return err
}

// precedingEvents decodes the events that precede an explanation. A hypothetical one is the latest.
func (q *Question) precedingEvents(set *rules.RuleSet, x *membership.Explanation, events []*journal.Event) []rules.LoggedEvent {
	var out []rules.LoggedEvent
	add := func(e *journal.Event) {
		if ev, err := set.DecodeEvent(e.Body, membership.JSON); err == nil {
			out = append(out, rules.LoggedEvent{Event: ev, Partition: e.Partition, Sequence: e.Sequence, At: e.At})
		}
	}
	if then, err := q.event(nil); err == nil && then.Kind == rules.EventInput {
		add(&journal.Event{Partition: x.Partition, At: x.At, Body: then.Body})
	}
	for _, e := range events {
		if e.Type != "traits" && (q.At == 0 || e.At <= q.At) {
			add(e)
		}
	}
	return out
}
