package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// loggedInput is an input that a key has had.
type loggedInput struct {
	key    membership.UserKey
	input  rules.Input
	remote *partition.Transfer // for a change of rules; nil for others
	change uint64              // the revision of a change of rules, which is everybody's
	sentAt int64               // log time at which another key gave it; 0 for what is its own
}

// backfills replays what a change of rules asks for.
func (d *driver) backfills(change rules.Input, to *rules.RuleSet) rules.Backfills {
	plan := rules.NewReplay(d.current, to)
	if plan == nil {
		return nil
	}
	d.replays++
	reach := partition.DecodeReach(d.rules, change.At)
	replay := session.NewReplay(plan, reach, d.cfg)
	for _, p := range d.inputs {
		if p.change > 0 {
			if p.input.At > reach.Before(plan.Spans[0]) {
				replay.Change(p.change, p.input.At, p.input.Seq)
			}
			continue
		}
		if p.remote != nil && !p.decode(plan.Set) || p.sentAt > 0 && p.sentAt <= reach.Before(plan.Spans[0]) {
			continue
		}
		given := replay.Step(p.key, p.input)
		for _, g := range given {
			d.remote = append(d.remote, remoteBackfill{g, to.Revision(), p.input.Seq, reach.Until == change.At})
		}
		if !d.logged {
			replay.Hand(given, p.input)
		}
	}
	return replay.End(change.At, change.Seq)
}

// decode reads what the log tells a change of rules of what was recalled, for it or for another.
func (p *loggedInput) decode(set *rules.RuleSet) bool {
	t, err := set.DecodeRecorded(p.remote.Payload, p.remote.Recalled(), p.remote.Position.Order)
	p.input.Transfer = t
	return err == nil
}
