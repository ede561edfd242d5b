package aged_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// The new audience means the same as the old one, but is not equivalent, so it inherits nothing. Its backfill
// exceeds the node's memory, and a restart interrupts it.
func TestStoredBackfillFindsTheLiveMembers(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{
		Definitions: `- {audience: live, when: {event: Product Viewed, count: 3, within: 2d}}`,
		Node:        func(c *node.Config) { c.SessionsMax = 64 },
	})
	nc := in.Node.Conn().NATS()
	saves, err := nc.SubscribeSync("usher.snapshots.*.*.=backfill.>")
	testutil.Must(t, err)
	defs, err := rules.Parse("new.yaml", []byte(`{audience: backfilled, when: {event: [Product Viewed, Unused], count: 3, within: 2d}}`))
	testutil.Must(t, err)
	change, err := in.Node.Conn().Definitions().Apply(t.Context(), defs, bus.ApplyOptions{})
	testutil.Must(t, err)
	for range 20 {
		_, err = saves.NextMsg(testutil.Timeout)
		testutil.Must(t, err)
	}
	in.Restart()
	_, err = node.AwaitApplied(t.Context(), in.Node.Conn().NATS(), change.Revision)
	testutil.Must(t, err)

	members := func(audience usher.AudienceKey) (keys []usher.UserKey) {
		entries, err := in.Client.Members(t.Context(), audience)
		testutil.Must(t, err)
		for _, e := range entries {
			keys = append(keys, e.Key)
		}
		slices.Sort(keys)
		return keys
	}
	testutil.Eventually(t, func() error { // a window may end between the two reads
		if got, want := members("backfilled"), members("live"); len(want) < 50 || !slices.Equal(got, want) {
			return fmt.Errorf("got members %v, want at least 50: %v", got, want)
		}
		return nil
	})
}
