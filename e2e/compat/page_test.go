//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	nodes "github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/records"
)

// TestUpgradeAddsDetailsForPages: a release's snapshots lack them, so its members' pages would read old files.
func TestUpgradeAddsDetailsForPages(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	old := serveData(t, release21.binary, data)
	old.apply(t, "{audience: seen, when: {event: Viewed, within: 1d}}")
	c := connect(t, old)
	publish(t, c, usher.Event{UserID: "ann", Event: "Viewed", MessageID: "m1"})
	awaitMembers(t, c, "seen", "ann")
	old.stop(t)

	for range 2 { // the second start has only the snapshot
		n := serveData(t, current, data)
		nc := connectBus(t, n.nats).NATS()
		testutil.Eventually(t, func() error {
			r, err := nodes.Ask[records.Response](t.Context(), nc, records.Subject, map[string]string{"key": "ann"}, time.Second)
			if err != nil {
				return err
			}
			if len(r.Records) != 1 {
				return fmt.Errorf("got %+v, want one record", r)
			}
			if d := r.Records[0].Details; d == nil || d.MessageID != "m1" || d.ExpiresAt == 0 {
				return fmt.Errorf("got the details %+v, want those of m1 with their expiry", d)
			}
			return nil
		})
		n.stop(t)
	}
}
