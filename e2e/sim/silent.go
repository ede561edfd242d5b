package sim

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Keys that were silent for long are forgotten: the next message, or change of
// rules, finds nothing known of them, whether their snapshots have been removed
// or not. When that is allowed the auditor judges by itself, but for one thing:
// whether time alone might still have changed something. That he is told by
// what the sessions knew.

// stepped is one key's step of one message, or change of rules.
type stepped struct {
	logPlace
	key membership.UserKey
}

// sessions is how all sessions are configured.
func (w *world) sessions() session.Config {
	if w.cfg.Loss != LoseNothing {
		return session.Config{NoActivity: generate.NoActivity()}
	}
	return session.Config{Forget: forget, NoActivity: generate.NoActivity(), Without: w.cfg.WithoutLinks}
}

// remember notes whether a step found a key that something was known of.
func (w *world) remember(p int, key membership.UserKey, in rules.Input, out session.Output) {
	if out.Expired != 0 && !slices.Contains(w.expired[key], out.Expired) {
		w.expired[key] = append(w.expired[key], out.Expired)
	}
	if in.Kind == rules.TickInput || out.Skipped {
		return
	}
	if in.Kind == rules.RulesInput && in.Follows { // the message at the place is another step
		in.Seq += upgradePlaces
	}
	if !out.Anew {
		w.knew[stepped{logPlace{p, in.Seq}, key}] = true
		return
	}
	if first := w.met[key]; first == 0 {
		w.met[key] = in.Seq
	} else if in.Seq > first {
		w.faults["forgotten key came back"]++
		w.book.forgot[key] = max(w.book.forgot[key], in.At)
		w.book.anew[key] = append(w.book.anew[key], in.Seq)
	}
}

// forgetSilent removes the snapshots of silent keys, where no owner is so far
// behind that it has yet to read what one of them sent, which
// docs/architecture.md rules out.
func (w *world) forgetSilent() {
	for p := range partitions {
		if w.cfg.Loss == LoseNothing && !w.behind(p) {
			w.faults["snapshot of a silent key removed"] += w.bus.ForgetKeys(p, forget)
		}
	}
}

// behind reports whether an owner of p, or a write under way, may be of a time
// before a silent key fell silent.
func (w *world) behind(p int) bool {
	var c partition.Checkpoint
	w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
		if in.Checkpoint != nil {
			c = *in.Checkpoint
		}
	})
	requests, shortest := w.zombie, forget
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

// begins is how many audiences a run begins with. Of many, one holds nearly
// every key.
func (w *world) begins() int {
	if w.cfg.Seed%4 == 0 {
		return 1 + w.source.IntN(3)
	}
	return audiencesMin
}
