package destination

import (
	"context"
	"errors"
	"testing"
)

func TestSwitchesAreReadOnlyAfterAWrite(t *testing.T) {
	t.Parallel()
	failure := errors.New("no response")
	var check switchCheck
	for i, step := range []struct {
		revision uint64
		held     bool
		err      error
		reads    int
	}{
		{revision: 0, reads: 1},
		{revision: 0},
		{revision: 4, reads: 1}, // another destination's switch
		{revision: 4},
		{revision: 5, err: failure, reads: 1},
		{revision: 5, held: true, reads: 1},
		{revision: 5, held: true, reads: 1},
	} {
		reads := 0
		check.latest = func(context.Context) (uint64, error) { return step.revision, nil }
		check.read = func(context.Context) (bool, error) {
			reads++
			return step.held, step.err
		}
		if held, err := check.holds(t.Context()); held != step.held || !errors.Is(err, step.err) || reads != step.reads {
			t.Errorf("step %d: got %t and %v after %d reads, want %+v", i, held, err, reads, step)
		}
	}
}

// Rule 40b.
func TestCampaignNoticesAnEditBeforeAFinalSkip(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart", "mode": "trigger"`)
		d := s.destination()
		d.Destination.Channel = "email"
		f := &filter{cfg: &d.Destination, paused: s.admin.newSwitchCheck(d).holds}
		entry := &delivery{record: &record{summary: summary{Imported: true}}}
		if got, err := f.beforeAttempt(t.Context(), entry); err != nil || got.skip != SkipImported {
			t.Errorf("before the edit: got %+v and %v, want a skip", got, err)
		}
		s.apply(`"audience": "cart", "mode": "trigger", "concurrency": 2`)
		if got, err := f.beforeAttempt(t.Context(), entry); err != nil || got.wait == 0 {
			t.Errorf("after the edit: got %+v and %v, want a wait", got, err)
		}
	})
}
