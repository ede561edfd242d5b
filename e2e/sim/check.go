package sim

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules/membership"
)

// Report is the outcome of a run.
type Report struct {
	Differences []audit.Difference
	Err         error // the run did not settle, or could not be checked
	Transitions int   // stored
	ByTime      int   // of them, by time alone
	Messages    int   // in the logs
	Faults      map[string]int
	Kinds       map[string]int // of condition
	Trace       string
}

// Red reports whether the run failed.
func (r *Report) Red() bool { return r.Err != nil || len(r.Differences) > 0 }

// Run runs a seed and checks the results.
func Run(cfg Config) *Report {
	w := newWorld(cfg)
	w.run()
	err := w.failed
	if err == nil {
		err = w.heal()
	}
	r := &Report{Err: err, Faults: w.faults, Kinds: w.kinds}
	if err == nil {
		r.Err = w.verify(r)
	}
	r.Trace = w.trace.text.String()
	return r
}

// verify compares every partition's stored results with those expected from its log.
func (w *world) verify(r *Report) error {
	w.noteFinalExpiries()
	r.Differences = w.alarms
	for p := range partitions {
		r.Differences = append(r.Differences, w.checkDropped(p)...)
	}
	stored := make([][]membership.Published, partitions)
	for _, t := range w.bus.Transitions() {
		p := partitionOf(string(t.Key))
		stored[p] = append(stored[p], t.Published)
		r.Transitions++
		if t.Position.Order >= 1<<20 {
			w.faults["transition by an upgrade"]++
		}
		if t.Imported && t.Cause == membership.CauseImport {
			w.faults["imported entry"]++
		}
		if t.Cause == membership.CauseExpired {
			w.faults["exit of an expired visitor"]++
		}
		if t.Cause == membership.CauseTraits && w.rows != nil && w.keyAt[logPlace{p, t.Position.Seq}] == "" {
			w.faults["transition by news"]++
		}
		if t.Position.Seq == 0 {
			r.ByTime++
		}
	}
	var threads []*reference
	for p := range partitions {
		log := w.fullLog(p)
		r.Messages += len(log)
		verdict, t, err := w.verdict(p, log)
		threads = append(threads, t)
		if err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		if w.cfg.Upgrade == UpgradeKilled {
			continue
		}
		kept, rejected, weak := w.allowForLoss(p, &verdict, stored[p], w.rejected(p))
		r.Differences = append(r.Differences, weak...)
		kept, rejected, weak = w.excludeUnverifiable(p, log, &verdict, kept, rejected)
		r.Differences = append(r.Differences, weak...)
		r.Differences = append(r.Differences, verdict.Compare(kept)...)
		r.Differences = append(r.Differences, audit.CompareRejected(verdict.Rejected, rejected)...)
	}
	r.Differences = append(r.Differences, w.checkMemberships()...)
	r.Differences = append(r.Differences, w.checkSale(slices.Concat(stored...))...)
	if w.cfg.SignIns {
		r.Differences = slices.Concat(r.Differences, w.checkTransfers(threads), w.checkRemoteBackfills(threads), w.checkLedger())
	}
	audited := w.auditAll
	if !w.audited() {
		if audited = w.auditEntities; w.entities == nil {
			return nil
		}
	}
	found, err := audited(stored)
	r.Differences = append(r.Differences, found...)
	return err
}

// verdict returns a partition's expected results: the auditor's or, in a run with merges, the reference's.
func (w *world) verdict(p int, log []partition.Message) (audit.Verdict, *reference, error) {
	if w.cfg.SignIns {
		t, err := w.newReference(p)
		if err != nil {
			return audit.Verdict{}, nil, err
		}
		verdict, err := t.readLog(w.withErasedTicks(p, log))
		return verdict, t, err
	}
	full := w.withErasedTicks(p, log)
	w.excludeRedated(p, full)
	verdict, err := audit.WithAnswers(w.auditConfig(p, log), read(w.takenOnce(p, full)))
	return verdict, nil, err
}

func (w *world) rejected(p int) []audit.Rejected {
	var out []audit.Rejected
	for _, r := range w.bus.Rejected(p) {
		out = append(out, audit.Rejected{Seq: r.Seq, Reason: r.Reason})
	}
	return out
}

// alarm counts a machine's alarms. In a run without losses every alarm is a failure, except those for
// injected faults: panics, damaged snapshots, short backfills and stuck transfers. The auditor checks that
// stuck transfers arrive in the end.
func (w *world) alarm(o *owner, a partition.Alarm) {
	w.faults["alarm: "+string(a.Kind)]++
	switch a.Kind {
	case partition.StepPanicked, partition.BackfillShort, partition.TransfersStuck:
		return
	case partition.SnapshotUnusable, partition.TransitionsLost, partition.LogTailLost, partition.LogGap, partition.RegisterDiffered:
		if a.Kind == partition.SnapshotUnusable {
			delete(w.damaged, a.Key)
			o.rebuilding[a.Key] = true
			return
		}
		if w.unverifiable[a.Key] || a.Kind == partition.TransitionsLost && w.erasedFrom[o.p] {
			return // erased while it had another owner, or damaged
		}
		w.noticed[o.p] = w.noticed[o.p] || a.Kind != partition.RegisterDiffered
	}
	if w.cfg.Loss == LoseNothing {
		w.alarms = append(w.alarms, audit.Difference{Kind: audit.Unexpected, Detail: fmt.Sprintf("alarm of %s: %+v", o, a)})
	}
}
