package dryrun

import (
	"errors"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
)

// Rules returns the active rule set.
func (r *Run) Rules() *rules.RuleSet { return r.set }

// Change is a definition change: a log message that activates another rule set.
type Change struct {
	At    int64 // ingestion time, Unix milliseconds
	Seq   uint64
	Rules *rules.RuleSet
	// Reach returns how far back the backfill may read, given the change's ingestion time. If it is nil, only
	// the conditions' spans and windows limit that.
	Reach func(at int64) rules.Reach
}

// Replace activates another rule set for every key, as a live installation does when definitions change. It
// has no effect unless the revision is later than the active one. Messages that were decoded under the
// previous rule set can still be applied.
//
// New conditions are backfilled from past. If that is nil, they start empty.
func (r *Run) Replace(c Change, past Past) error {
	if r.set.NeedsRows() || c.Rules.NeedsRows() {
		return ErrNoRows
	}
	r.advance(max(c.At, r.now))
	if c.Rules.Revision() <= r.set.Revision() {
		return r.takeFailure()
	}
	replay, _, err := r.replay(c, past)
	if err != nil {
		return err
	}
	var backfill rules.Backfills // the initial states of the new conditions
	if replay != nil {
		replay.Tell(r.ev)
		backfill = replay.End(r.now, c.Seq)
		for _, key := range slices.Sorted(backfill.Keys()) {
			if backfill.Of(key) != nil {
				r.user(key) // the backfill can introduce a key
			}
		}
	}
	r.set = c.Rules
	in := rules.Input{Kind: rules.RulesInput, At: r.now, Seq: c.Seq, Rules: c.Rules}
	failed := r.takeFailure()
	for _, u := range r.notSpared(c.Rules) {
		if backfill != nil {
			in.Backfill = backfill.Of(u.session.Key())
		}
		out, err := u.session.StepIn(&r.scratch, r.ev, in)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("the rules of %q: %w", u.session.Key(), err))
		}
		r.finishStep(u, out.Transitions, out.Next)
	}
	return failed
}

// notSpared returns the users that need a step for a change, in the order of their keys. It gives the others the rule
// set at once: a replay can cross hundreds of loads, of which each concerns few users.
func (r *Run) notSpared(set *rules.RuleSet) []*user {
	var users []*user
	for _, u := range r.users { // sorted below
		if !u.session.SkipLoad(set) {
			users = append(users, u)
		}
	}
	slices.SortFunc(users, compareKeys)
	return users
}

// Past reads the log's history for a backfill. It calls each, in order, for the messages after the instant
// since (Unix milliseconds) and before the definition change. It may start earlier.
type Past func(since int64, each func(Message)) error

// Recall returns the backfilled history that merged keys send to their users for a definition change. It
// belongs in the users' logs, before the change.
func (r *Run) Recall(c Change, past Past) ([]session.Recalled, error) {
	if c.Rules.NeedsRows() {
		return nil, ErrNoRows
	}
	r.now = max(r.now, c.At)
	_, recalls, err := r.replay(c, past)
	return recalls, err
}

// replay applies the log's history to empty states. The replay is nil if the change needs no backfill.
func (r *Run) replay(c Change, past Past) (replay *session.Replay, recalls []session.Recalled, err error) {
	if past == nil {
		return nil, nil, nil
	}
	plan := rules.NewReplay(r.set, c.Rules)
	if plan == nil {
		return nil, nil, nil
	}
	reach := rules.Reach{Until: r.now, Fixed: true}
	if c.Reach != nil {
		reach = c.Reach(r.now)
	}
	replay = session.NewReplay(plan, reach, r.config)
	since, now := plan.Before(reach), int64(0)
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
		d := Decoded{input: rules.Input{Kind: m.Kind, Seq: m.Seq}}
		switch m.Kind {
		case rules.EventInput, rules.TraitsInput:
			d.Decode(plan.Set, m)
		case rules.TransferInput:
			d.input.Transfer, d.err = plan.Set.DecodeRecorded(m.Body, m.Recalled, m.Span)
		default:
			return
		}
		d.input.At, d.input.Partition = at, r.part.Number
		if key := d.Key(); d.err == nil && plan.Reads(reach, key, at) && r.checkPartition(key) == nil {
			others := replay.Step(key, d.input)
			if r.part.Give == nil { // all keys are in this log
				replay.Hand(others, d.input)
				others = nil
			}
			recalls = append(recalls, others...)
		}
	})
	return replay, recalls, err
}
