package rules

import "slices"

// copyRecords copies t to s, except for the occurrences, and reuses s's memory. Immutable parts are shared.
func (s *State) copyRecords(t *State) {
	s.known = t.known
	s.identified = t.identified
	s.sessionsBefore = t.sessionsBefore
	s.latest = t.latest

	s.Traits = t.Traits
	s.measurements = t.measurements
	s.dedup = t.dedup
	s.archive = t.archive
	s.slices = t.slices

	s.sessions = overwrite(s.sessions, t.sessions)
	s.passive = overwrite(s.passive, t.passive)
	s.anonymousEvents = overwrite(s.anonymousEvents, t.anonymousEvents)
	s.records = overwrite(s.records, t.records)
	s.members = overwrite(s.members, t.members)
	s.lifecycles = overwrite(s.lifecycles, t.lifecycles)
	s.context = overwrite(s.context, t.context)
	s.sums = overwrite(s.sums, t.sums)
}

// copyOccurrences copies the parts that copyRecords omits.
func (s *State) copyOccurrences(t *State) {
	s.summaries = nil
	s.references = overwrite(s.references, t.references)
	s.moments = overwrite(s.moments, t.moments)
	if len(s.values)+len(t.values) > 0 {
		s.values = slices.Grow(s.values[:0], len(t.values))[:len(t.values)]
		for i := range t.values {
			s.values[i] = valuesRecord{cond: t.values[i].cond, values: overwrite(s.values[i].values, t.values[i].values)}
		}
	}
	if len(s.bits)+len(t.bits) > 0 {
		s.bits = slices.Grow(s.bits[:0], len(t.bits))[:len(t.bits)]
		for i := range t.bits {
			s.bits[i] = bitsRecord{cond: t.bits[i].cond, bits: overwrite(s.bits[i].bits, t.bits[i].bits)}
		}
	}
}

// overwrite copies src into the memory of dst, which it grows if necessary.
func overwrite[T any](dst, src []T) []T { return append(dst[:0], src...) }
