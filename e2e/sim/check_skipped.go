package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// unaffected returns an owner's test for the users whom a rule change skips.
func (w *world) unaffected() func(membership.UserKey, []byte, *rules.RuleSet, rules.Input) bool {
	probe := session.NewProbe(w.userConfig())
	return func(key membership.UserKey, state []byte, from *rules.RuleSet, change rules.Input) bool {
		skipped := probe.Unaffected(key, state, from, change)
		if skipped {
			w.faults["user skipped by a change"]++
			w.checkSpared(key, state, from, change)
		}
		return skipped
	}
}

// countUnscanned counts a step that activates a rule set and needs no scan for its sweep.
func (w *world) countUnscanned(from, to *rules.RuleSet, effects []partition.Effect) {
	scans := func(e partition.Effect) bool {
		_, ok := e.(partition.ScanSnapshots)
		return ok
	}
	if from != nil && from != to && !slices.ContainsFunc(effects, scans) && rules.ScopeOf(from, to).Dormant {
		w.faults["sweep without a scan"]++
	}
}

// checkSkipped applies the rule changes that have skipped a loaded user, as an eager sweep would have. They
// must cause no transition and give the loaded state. The auditor learns of these steps like of any other.
func (w *world) checkSkipped(p int, loaded partition.Activate) {
	w.faults["snapshot of an earlier revision loaded"]++
	eager := w.decodeUnderOwnRules(loaded)
	if eager == nil || w.cfg.Loss != LoseNothing {
		return // a lost change may be logged again at another position
	}
	ev, last := rules.NewEvaluator(), rules.Input{}
	differ := func(detail string) {
		w.alarms = append(w.alarms, audit.Difference{Kind: audit.Wrong, Register: "skipped " + string(loaded.Key), Detail: detail})
	}
	for _, m := range w.withErasedTicks(p, w.fullLog(p)) {
		last.At = partition.LogTime(last.At, &m)
		revision, _ := partition.DecodeRules(m.Payload)
		if m.Kind != partition.RulesMessage || revision <= eager.Rules().Revision() {
			continue
		}
		last = rules.Input{Kind: rules.RulesInput, At: last.At, Seq: m.Seq, Rules: w.ruleSet(revision, loaded.Rules.Evaluation())}
		out, err := eager.Step(ev, last)
		if w.noteStep(p, loaded.Key, last, out); err != nil || len(out.Transitions)+len(out.HeldOut) > 0 {
			differ(fmt.Sprintf("revision %d causes %s: %v", revision, transitions(out.Transitions), err))
		}
		if revision >= loaded.Rules.Revision() {
			break
		}
	}
	lazy, err := session.DecodeUnaffected(loaded.Key, loaded.State, loaded.Rules, w.userConfig())
	if err != nil || !sameAfter(ev, last, eager, lazy) {
		differ(fmt.Sprintf("the state differs from the one that revision %d gives", loaded.Rules.Revision()))
	}
}

// sameAfter reports whether two states are equal at a tick just after a change. Either may have expired
// unnoticed before it.
func sameAfter(ev *rules.Evaluator, change rules.Input, a, b *session.Session) bool {
	tick := rules.Input{Kind: rules.TickInput, At: change.At + 1, Seq: change.Seq + 1}
	_, errA := a.Step(ev, tick)
	_, errB := b.Step(ev, tick)
	return errA == nil && errB == nil && a.Next() == b.Next() && bytes.Equal(a.Encode(nil), b.Encode(nil))
}

// decodeUnderOwnRules decodes a state under the revision that encoded it.
func (w *world) decodeUnderOwnRules(e partition.Activate) *session.Session {
	for revision := range e.Rules.Revision() {
		if s, err := session.Decode(e.Key, e.State, w.ruleSet(revision, e.Rules.Evaluation()), w.userConfig()); err == nil {
			return s
		}
	}
	return nil
}

func (w *world) ruleSet(revision uint64, evaluation int) (set *rules.RuleSet) {
	w.bus.ReadRuleSet(partition.ReadRuleSet{Revision: revision, Evaluation: evaluation}, func(in partition.RuleSetRead) { set = in.Rules })
	return set
}
