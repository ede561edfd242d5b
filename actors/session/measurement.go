package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Enrollments returns the user's enrollments by audience, or nil if there are none.
func (s *Session) Enrollments() map[membership.AudienceKey]rules.Enrollment {
	return s.state.Enrollments(s.set)
}

// DecodeEnrollment returns a snapshot's enrollment in a measurement. It needs no rule set, and reads only the
// start of the snapshot.
func DecodeEnrollment(state []byte, measurement uint64, within audience.Millis) (enrollment rules.Enrollment, enrolled bool, err error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	s.state.ReadThroughTrials(r)
	enrollment, enrolled = s.state.Enrollment(measurement, within)
	return enrollment, enrolled, r.Err()
}

// withExpiry returns the next deadline, given that of the rules. An enrolled user's snapshot is never purged,
// so a deadline must expire everything but the enrollments.
func (s *Session) withExpiry(next int64) int64 {
	if next != membership.Never || !s.state.Enrolled() || s.forget == 0 || s.heard == 0 {
		return next
	}
	free := s.state.FreeSince(s.set)
	if free == membership.Never {
		return next
	}
	return max(max(s.heard, free)+int64(s.forget), s.at+1)
}
