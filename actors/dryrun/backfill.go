package dryrun

import (
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Past reads the log's history for a backfill. It calls each, in order, for the messages after the instant
// since (Unix milliseconds) and before the definition change. It may start earlier.
type Past func(since int64, each func(Message)) error

// backfill returns each key's initial state for the new conditions of a change.
func (r *Run) backfill(c Change, past Past) (rules.Backfills, error) {
	replay, _, err := r.replay(c, past)
	if err != nil || replay == nil {
		return nil, err
	}
	replay.Tell(r.ev)
	return replay.End(r.now, c.Seq), nil
}

// Recall returns the backfilled history that merged keys send to their users for a definition change. It
// belongs in the users' logs, before the change.
func (r *Run) Recall(c Change, past Past) ([]session.Recalled, error) {
	r.now = max(r.now, c.At)
	_, given, err := r.replay(c, past)
	return given, err
}

// replay applies the log's history to empty states. The replay is nil if the change needs no backfill.
func (r *Run) replay(c Change, past Past) (replay *session.Replay, given []session.Recalled, err error) {
	if past == nil {
		return nil, nil, nil
	}
	plan := rules.NewReplay(r.set, c.Rules)
	if plan == nil {
		return nil, nil, nil
	}
	reach := rules.Reach{Until: r.now}
	if c.Reach != nil {
		reach = c.Reach(r.now)
	}
	replay = session.NewReplay(plan, reach, r.config)
	since, now := reach.Before(plan.Spans[0]), int64(0)
	err = past(since, func(m Message) {
		at := max(now, m.At)
		if at <= since || m.Seq >= c.Seq {
			return
		}
		now = at
		if m.Revision > 0 {
			replay.Change(m.Revision, at, m.Seq)
			return
		}
		in := rules.Input{Kind: m.Kind, At: at, Seq: m.Seq, Partition: r.part.Number}
		var key membership.UserKey
		var err error
		switch m.Kind {
		case rules.EventInput:
			if in.Event, err = plan.Set.DecodeEvent(m.Body, m.Encoding); err == nil {
				key = in.Event.Key
			}
		case rules.TraitsInput:
			if in.Traits, err = rules.DecodeTraits(m.Body, m.Encoding); err == nil {
				key = in.Traits.Key
			}
		case rules.TransferInput:
			if in.Transfer, err = plan.Set.DecodeRecorded(m.Body, m.Recalled, m.Span); err == nil {
				key = in.Transfer.To
			}
		default:
			return
		}
		if err == nil && r.routed(key) == nil {
			others := replay.Step(key, in)
			if r.part.Give == nil { // all keys are in this log
				replay.Hand(others, in)
				others = nil
			}
			given = append(given, others...)
		}
	})
	return replay, given, err
}
