package sim

import (
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
)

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
