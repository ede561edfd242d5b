package sim

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Idle keys expire: their next message or rule change finds an empty state, whether or not their snapshots
// have been purged. The auditor decides independently when an expiry is allowed, with one exception: whether
// time alone might still have changed a result. For that it is told whether the engine still had the state.

// stepID identifies one key's step of a message or a rule change.
type stepID struct {
	logPlace
	key membership.UserKey
}

// userConfig returns the configuration of all user states.
func (w *world) userConfig() session.Config {
	if w.cfg.Loss != LoseNothing {
		return session.Config{NoActivity: generate.NoActivity()}
	}
	return session.Config{Forget: idleRetention, NoActivity: generate.NoActivity(), Without: w.cfg.WithoutLinks}
}

// noteStep records whether a step found an existing state, and when a visitor expired.
func (w *world) noteStep(p int, key membership.UserKey, in rules.Input, out session.Output) {
	w.noteExpiry(key, out.Expired)
	if out.Anew {
		w.resets[key] = append(w.resets[key], in.At)
	}
	if t := in.Transfer; t != nil && t.Kind == rules.LinkTransfer && !out.Skipped {
		w.linked[key] = append(w.linked[key], steppedLink{t.Link, in.At})
	}
	if t := in.Transfer; t != nil && t.Kind == rules.OwnedTransfer && t.From == "" && !out.Skipped {
		w.notified[ownerNotice{key, t.Owned[0].Key, t.Link.At}] = in.At
	}
	for _, t := range out.Transfers {
		w.wrote[[2]membership.UserKey{key, t.To}] = append(w.wrote[[2]membership.UserKey{key, t.To}], in.At)
		if address.IsKey(t.To) || isEntity(key) { // such a transfer does not name its sender
			w.keyAt[logPlace{p, in.Seq}] = key
		}
	}
	if in.Kind == rules.TickInput || out.Skipped {
		return
	}
	if in.Kind == rules.RulesInput && in.Follows { // the message at that position is a separate step
		in.Seq += upgradePlaces
	}
	if !out.Anew {
		w.hadState[stepID{logPlace{p, in.Seq}, key}] = true
		return
	}
	if first := w.firstSeen[key]; first == 0 {
		w.firstSeen[key] = in.Seq
	} else if in.Seq > first {
		w.faults["forgotten key came back"]++
		w.links.expiredAt[key] = max(w.links.expiredAt[key], in.At)
		w.links.recreatedBy[key] = append(w.links.recreatedBy[key], in.Seq)
	}
}

// noteExpiry records when a visitor expired, unless at is 0. It reports whether that is new to the auditor.
func (w *world) noteExpiry(key membership.UserKey, at int64) bool {
	if at == 0 || slices.Contains(w.expired[key], at) {
		return false
	}
	w.expired[key] = append(w.expired[key], at)
	return true
}

// purgeIdleKeys removes the snapshots of idle keys. It skips a partition with an owner so far behind that it
// has yet to read their messages, which docs/internals/architecture.md rules out.
func (w *world) purgeIdleKeys() {
	for p := range partitions {
		if w.cfg.Loss == LoseNothing && !w.behind(p) {
			w.notePurge(p)
			w.faults["snapshot of a silent key removed"] += w.bus.ForgetKeys(p, idleRetention)
		}
	}
}

// notePurge records the expiries of the snapshots that a purge of p is about to remove. It counts those that go only
// because their visitors were blank.
func (w *world) notePurge(p int) {
	checkpoint := w.storedCheckpoint(p)
	for _, key := range w.keys() {
		w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: membership.UserKey(key)}, func(in partition.SnapshotRead) {
			snapshot, err := partition.DecodeSnapshot(in.Data)
			if err != nil || !partition.Forgettable(in.Data, &checkpoint, idleRetention) {
				return
			}
			s, err := session.Decode(in.Key, snapshot.State, w.ruleSet(snapshot.Revision, snapshot.Evaluation), w.userConfig())
			if err == nil && w.noteExpiry(in.Key, omittedExpiry(s, checkpoint.LogTime)) {
				w.faults["expiry known only from a purged snapshot"]++
			}
			b, err := session.DecodeBaseline(in.Key, snapshot.State, w.userConfig())
			if err == nil && b.Known && w.expiresEarly(snapshot.Revision, checkpoint.LogTime-b.Heard) {
				w.faults["snapshot of a blank visitor removed"]++
			}
		})
	}
}

// noteFinalExpiries records the expiries of the visitors who have not returned by the end of the run.
func (w *world) noteFinalExpiries() {
	if !w.hasVisitors() {
		return
	}
	for _, o := range w.owners {
		for _, key := range w.keys() {
			s := w.userState(o, membership.UserKey(key))
			if s != nil && w.noteExpiry(s.Key(), omittedExpiry(s, o.machine.Status().LogTime)) {
				w.faults["expiry known only from a final state"]++
			}
		}
	}
}

// omittedExpiry returns when a visitor without further input expires, if that is by an instant, and otherwise 0. An
// expiry without an output gets no tick (rule 11b), so no step reports it unless the state is used again.
func omittedExpiry(s *session.Session, by int64) int64 {
	ahead, err := s.Copy()
	if err != nil {
		panic(fmt.Sprintf("sim: copy of %q: %v", s.Key(), err))
	}
	_, seq := s.Applied()
	out, err := ahead.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TickInput, At: by, Seq: seq})
	if err != nil {
		panic(fmt.Sprintf("sim: tick of %q: %v", s.Key(), err))
	}
	if len(out.Transitions) > 0 { // that needed a tick, whose loss the auditor must find
		return 0
	}
	return out.Expired
}

// expiresEarly reports whether only a blank visitor can expire after so many milliseconds of silence.
func (w *world) expiresEarly(revision uint64, silence int64) bool {
	return silence < int64(cmp.Or(w.forgetAnonymous(revision), idleRetention)) && silence < int64(idleRetention)
}

// storedCheckpoint returns p's checkpoint, or the zero value if it has none.
func (w *world) storedCheckpoint(p int) (c partition.Checkpoint) {
	w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
		if in.Checkpoint != nil {
			c = *in.Checkpoint
		}
	})
	return c
}

// behind reports whether an owner of p, or a write in flight, may date from before an idle key's last
// message.
func (w *world) behind(p int) bool {
	c := w.storedCheckpoint(p)
	requests, shortest := w.delayed, idleRetention
	if w.hasVisitors() {
		shortest = forgetAnonymousMin
	}
	for _, o := range w.ownersOf(p) {
		s := o.machine.Status()
		if !s.Running || s.Undone > 0 || s.LogTime < c.LogTime-int64(shortest) {
			return true
		}
		requests = append(requests[:len(requests):len(requests)], o.requests...)
	}
	for _, r := range requests {
		if e, save := r.effect.(partition.SaveSnapshot); save && r.p == p && e.Revision == 0 {
			return true
		}
	}
	return false
}

// changeOverdue reports whether a revision has waited so long for a log that keys could soon expire within its
// backfill. Rule 11 leaves an installation a day for that, but the retentions here leave 35 minutes.
func (w *world) changeOverdue() bool {
	const delayMax = 20 * 60 * 1000
	since := w.bus.PendingSince()
	return w.cfg.Loss == LoseNothing && since > 0 && w.milli()-since > delayMax
}

// initialAudiences returns how many audiences a run starts with. Some runs have few, because with many nearly
// every key is a member of one, and never expires.
func (w *world) initialAudiences() int {
	if w.cfg.Seed%4 == 0 || w.cfg.Blank {
		return 1 + w.source.IntN(3)
	}
	if w.cfg.Models { // which bring audiences of their own
		return audiencesMin / 3
	}
	return audiencesMin
}

// In half of the runs some keys are anonymous visitors, and revisions set, change and
// remove their two retentions.

const (
	// visitors is how many of the keys never send a userId in the ordinary traffic.
	visitors = 8
	// forgetAnonymousMin is the shortest retention. Like idleRetention, it exceeds logRetention, and the
	// ledger needs it to exceed half of idleRetention.
	forgetAnonymousMin audience.Millis = 65 * 60 * 1000
)

func (w *world) hasVisitors() bool {
	return w.cfg.Loss == LoseNothing && (w.cfg.Seed%8 >= 4 || w.cfg.Blank)
}

// forgetAnonymous is a revision's retention of anonymous visitors. It follows from the seed.
func (w *world) forgetAnonymous(revision uint64) audience.Millis {
	if !w.hasVisitors() {
		return 0
	}
	if w.cfg.Blank { // it must not hide the shorter retention
		return [...]audience.Millis{0, 100 * 60 * 1000}[w.cfg.Seed/2%2]
	}
	choices := [...]audience.Millis{forgetAnonymousMin, forgetAnonymousMin, 90 * 60 * 1000, 0, forgetAnonymousMin, 3 * 60 * 60 * 1000, 0}
	return choices[(w.cfg.Seed/8+w.rows.lastEdit(revision))%uint64(len(choices))]
}

// forgetBlank is a revision's retention of blank visitors. It follows from the seed.
func (w *world) forgetBlank(revision uint64) audience.Millis {
	if !w.hasVisitors() {
		return 0
	}
	choices := [...]audience.Millis{forgetAnonymousMin, forgetAnonymousMin, forgetAnonymousMin, 0, forgetAnonymousMin, 80 * 60 * 1000}
	return choices[(w.cfg.Seed+w.rows.lastEdit(revision)/2)%uint64(len(choices))]
}

// configure gives a rule set the settings of its revision.
func (w *world) configure(set *rules.RuleSet) *rules.RuleSet {
	set = w.bindRows(set)
	if w.cfg.Addresses {
		set = withChannels(set)
	}
	return set.WithForgetAnonymous(w.forgetAnonymous(set.Revision())).WithForgetBlank(w.forgetBlank(set.Revision()))
}

// retentions returns a retention of each revision, for the auditor.
func (w *world) retentions(of func(revision uint64) audience.Millis) map[uint64]audience.Millis {
	all := make(map[uint64]audience.Millis)
	for revision := range uint64(len(w.bus.Definitions()) + 1) {
		all[revision] = of(revision)
	}
	return all
}
