package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// loggedInput is an earlier input, kept for backfills.
type loggedInput struct {
	key    membership.UserKey
	input  rules.Input
	remote *partition.Transfer // the transfer, if it carries a remote backfill
	change uint64              // the revision of a rule change, which concerns every key
	sentAt int64               // the sender's log time of a transfer; 0 for the key's own input
}

// backfills replays the inputs that a rule change needs.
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

// decode decodes a remote backfill for a rule set, which may be later than the one it was made for.
func (p *loggedInput) decode(set *rules.RuleSet) bool {
	t, err := set.DecodeRecorded(p.remote.Payload, p.remote.Recalled(), p.remote.Position.Order)
	p.input.Transfer = t
	return err == nil
}
