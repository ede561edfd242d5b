package bus

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestLateCleaningsAreFound(t *testing.T) {
	t.Parallel()
	const tooLong = shortRetention + cleaningLateMax + time.Hour
	s := newCleaningSite(t, 2, true)
	shards := s.bus.inst.Snapshots().Streams()
	wantLate := func(when string, after time.Duration, want lateShards) {
		t.Helper()
		s.conn.SetAhead(after)
		got, err := s.conn.findLateShards(t.Context(), &s.bus.inst)
		if err != nil || !slices.Equal(got.overdue, want.overdue) || !slices.Equal(got.unbegun, want.unbegun) {
			t.Errorf("%s: got %+v, %v; want %+v", when, got, err, want)
		}
	}
	wantLate("a new installation", 0, lateShards{})
	wantLate("old records without a boundary", tooLong, lateShards{unbegun: shards})
	s.pass(0)
	wantLate("a cleaning that is a day late", shortRetention+oneDay, lateShards{})
	wantLate("a cleaning that does not happen", tooLong, lateShards{overdue: shards})
	s.pass(tooLong)
	wantLate("after the cleaning", tooLong, lateShards{})
}

func TestDoctorWarnsOfALateCleaning(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	s.pass(-shortRetention - cleaningLateMax - time.Hour)
	stream := s.bus.inst.Snapshots().Stream(0)
	findings := Examine(t.Context(), s.conn.cfg)
	warns := func(f Finding) bool {
		return f.Check == checkExpiry && f.Severity == Warning && strings.Contains(f.Found, stream)
	}
	if !slices.ContainsFunc(findings, warns) {
		t.Errorf("got %+v, want a warning about the cleaning of %s", findings, stream)
	}
}
