package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestCheckpointsKeepLongSessionsAcrossRestarts(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{})
	testutil.Must(t, n.Conn().Ingest(t.Context(), []bus.Event{
		{Key: "b", Payload: fmt.Appendf(nil, `{"anonymousId":"b","event":"A","timestamp":%d}`, time.Now().Add(-10*time.Minute).UnixMilli())},
	}))
	testutil.Must(t, n.Conn().Ingest(t.Context(), []bus.Event{{Key: "a", Payload: []byte(`{"type":"identify","userId":"a","anonymousId":"b"}`)}}))
	recorded := func(after uint64) (seq uint64) {
		testutil.Eventually(t, func() error {
			n.Restart()
			c, err := n.Conn().Checkpoint(t.Context(), 0)
			if err != nil || c == nil || c.Seq <= after || len(c.Sessions.Cohorts) != 1 {
				return fmt.Errorf("got checkpoint %+v (%w), want one after %d with one cohort", c, err, after)
			}
			for _, key := range []membership.UserKey{"a", "b"} {
				if groups := c.Sessions.Cohorts[0].Groups; groups[rules.KeyGroup(key, len(groups))] == 0 {
					return fmt.Errorf("got no long session for %q, want one", key)
				}
			}
			seq = c.Seq
			return nil
		})
		return seq
	}
	seq := recorded(0)
	testutil.Must(t, n.Conn().Ingest(t.Context(), []bus.Event{{Key: "c", Payload: []byte(`{"userId":"c","event":"A"}`)}}))
	recorded(seq)
}
