package sim

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// auditConfig returns the auditor's settings for a partition.
func (w *world) auditConfig(p int, log []partition.Message) audit.Config {
	panicked := make(map[uint64]bool)
	for i := range log {
		isEvent := len(log[i].Payload) <= rules.EventMax // a larger one gets no step as an event
		panicked[log[i].Seq] = isEvent && bytes.Contains(log[i].Payload, []byte(generate.PanicPrefix))
	}
	return audit.Config{
		Partition: p, Partitions: partitions, Revisions: w.bus.Definitions(), Levels: w.bus.Levels, Upgrades: w.upgrades(p),
		Models: w.rows.audited(), Forget: w.userConfig().Forget, NoActivity: w.userConfig().NoActivity,
		ForgetAnonymous: w.retentions(w.forgetAnonymous), ForgetBlank: w.retentions(w.forgetBlank), Expired: w.expired,
		Knew:     func(key membership.UserKey, seq uint64) bool { return w.hadState[stepID{logPlace{p, seq}, key}] },
		Panicked: func(seq uint64) bool { return panicked[seq] },
		Unread: func(revision uint64, key membership.UserKey, at int64) bool {
			begun, ok := w.backfillsBegun[preparation{p, revision}]
			return ok && !begun.Plan.Reads(begun.Reach, key, at)
		},
	}
}

// audited reports whether the auditor checks the whole of a run with merges. That is every other seed, which
// therefore erases no key and damages no snapshot.
func (w *world) audited() bool { return w.cfg.SignIns && w.cfg.Seed%2 == 1 }

// auditAll audits the logs of all partitions together, and compares each one's stored transitions.
func (w *world) auditAll(stored [][]membership.Published) ([]audit.Difference, error) {
	cfgs, logs := make([]audit.Config, partitions), make([]iter.Seq[audit.Message], partitions)
	for p := range partitions {
		log := w.fullLog(p)
		cfgs[p], logs[p] = w.auditConfig(p, log), read(log)
		if w.cfg.Addresses {
			auditChannels(&cfgs[p])
		}
	}
	verdicts, err := audit.Installation(cfgs, logs)
	if err != nil {
		return nil, fmt.Errorf("all partitions: %w", err)
	}
	out := verdicts[0].Transfers
	for p := range partitions {
		certain, kept := verdicts[p].Certain(stored[p])
		out = append(out, audit.Compare(certain, kept)...)
		out = append(out, w.checkEnrollments(p, &verdicts[p])...)
		out = append(out, w.checkAddresses(p, &verdicts[p])...)
		out = append(out, audit.CompareRejected(ofEntities(verdicts[p].Rejected), ofEntities(w.rejected(p)))...)
		w.faults["transition judged by the auditor"] += len(kept)
		w.faults["transition that the auditor is not certain of"] += len(stored[p]) - len(kept)
	}
	return out, nil
}

// ofEntities returns the rejections that concern entities.
func ofEntities(all []audit.Rejected) []audit.Rejected {
	return slices.DeleteFunc(all, func(r audit.Rejected) bool {
		return r.Reason != membership.ReasonEntityID && r.Reason != membership.ReasonReservedKey
	})
}

// takenOnce replaces with ticks the transfers that no user receives: those for backfills, and those that do
// not follow their sender's previous one (rule 14).
func (w *world) takenOnce(p int, log []partition.Message) []partition.Message {
	out := slices.Clone(log)
	last := make(map[int]membership.Position)
	for i := range out {
		original, erased := w.removed[logPlace{p, out[i].Seq}]
		if !erased {
			original = out[i]
		}
		x := transferOf(&original)
		switch {
		case x == nil:
		case x.Recalled() == 0 && x.Position.Compare(last[x.Sender]) > 0:
			last[x.Sender] = x.Position
		default:
			out[i].Kind, out[i].Payload = partition.TickMessage, []byte("{}")
		}
	}
	return out
}

// read converts a log for the auditor.
func read(log []partition.Message) iter.Seq[audit.Message] {
	return func(yield func(audit.Message) bool) {
		for _, m := range log {
			if !yield(audit.Message{Seq: m.Seq, Time: m.Time, Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload}) {
				return
			}
		}
	}
}

// enrollmentsOf returns a user's enrollments as the auditor compares them, in any order. s may be nil.
func enrollmentsOf(s *session.Session) (out []audit.Enrollment) {
	if s == nil {
		return nil
	}
	for name, e := range s.Enrollments() {
		out = append(out, audit.Enrollment{
			Key: s.Key(), Audience: name, At: e.At, HeldOut: e.HeldOut, Mixed: e.Mixed, Reached: e.Reached, Converted: e.Converted, Revenue: e.Revenue,
		})
	}
	return out
}

// checkEnrollments compares the enrollments that a partition's users have at the end, after
// all crashes and replays, with the auditor's.
func (w *world) checkEnrollments(p int, verdict *audit.Verdict) (out []audit.Difference) {
	for _, o := range w.ownersOf(p) {
		var found []audit.Enrollment
		for _, key := range verdict.Judged {
			found = append(found, enrollmentsOf(w.userState(o, key))...)
		}
		w.faults["enrollment judged by the auditor"] += len(found)
		out = append(out, verdict.CompareEnrollments(found)...)
	}
	return out
}

// compareMeasurements compares the enrollments and held-out transitions of a run with a verdict.
func (d *driver) compareMeasurements(verdict *audit.Verdict) []audit.Difference {
	var found []audit.Enrollment
	for _, key := range d.keys {
		found = append(found, enrollmentsOf(d.sessions[key])...)
	}
	return append(verdict.CompareEnrollments(found), verdict.CompareHeldOut(d.heldOut)...)
}
