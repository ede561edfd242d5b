package node

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestADatedRolloutNeedsNoHistoryWhileItRuns(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("a.yaml", []byte(`
- {audience: always, when: {bucket: {percent: 99}}}
- {audience: dated, when: {bucket: {percent: 99}}, schedule: {start: 2027-11-26, end: 2027-11-26}}`))
	testutil.Must(t, err)
	visible := &ofrep.Names{Audiences: []membership.AudienceKey{"always", "dated"}}
	start := time.Date(2027, 11, 26, 0, 0, 0, 0, time.UTC).UnixMilli()
	end := start + (24 * time.Hour).Milliseconds()
	for _, c := range []struct {
		level level.Level
		now   int64
		want  int
	}{
		{level.Newest, start - 1, 1},
		{level.Newest, start, 2},
		{level.Newest, end - 1, 2},
		{level.Newest, end, 1},
		{level.Previous, start, 1},
	} {
		names := flagNames{rollouts: findRollouts(defs, c.level)}
		if got := names.flags("ann", new(membership.Profile), visible, c.now).Rollouts; len(got) != c.want {
			t.Errorf("level %d, %d ms after the start: got %q, want %q", c.level, c.now-start, got, visible.Audiences[:c.want])
		}
	}
}
