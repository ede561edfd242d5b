package rules

// Inactive reports whether the event has context.active false, by which the Segment
// spec marks a call that the user did not cause, such as a nightly import. It counts
// like any event but starts and extends no session.
func (ev *Event) Inactive() bool {
	for i := range ev.values {
		if v := &ev.values[i]; v.slot == ev.from.paths.active.slot {
			return v.scalar() && v.reads("false", caseExact)
		}
	}
	return false
}
