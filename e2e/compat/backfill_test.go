//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// storedBackfillMessages is the length of a log from which its backfill is stored (rule 20).
const storedBackfillMessages = 1024

// TestStoredBackfillCompletes stops a release that has stored a backfill and sent its recalls, while the logs
// refuse the change itself. One reader is erased meanwhile, and one more arrives. TestChangeInProgressCompletes
// has the stages before and after this one.
func TestStoredBackfillCompletes(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release18, func(t *testing.T, r *release) {
		data := t.TempDir()
		old := serveData(t, r.binary, data)
		users := storeReaders(t, old)
		c, conn := connect(t, old), connectBus(t, old.nats)
		for range storedBackfillMessages { // these two users are in different partitions
			publish(t, c, usher.Event{UserID: "u02", Event: "Clicked"}, usher.Event{UserID: "u03", Event: "Clicked"})
		}
		refuseInLogs(t, conn, subject.KindRules)
		old.apply(t, change, "--count=false", "--wait", "0")
		testutil.Eventually(t, func() error { return wantBackfillRecords(t, conn, "hip") })

		old.run(t, "forget", "u01")
		users = slices.DeleteFunc(users, func(user string) bool { return user == "u01" })
		waiting := usher.Event{UserID: "waiting", Event: "Read"}
		publish(t, c, waiting, waiting)
		backup := old.backUp(t)
		old.stop(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, _ bool) {
			stored := openCopy(t, data)
			testutil.Must(t, wantBackfillRecords(t, stored, "hip"))
			testutil.Must(t, wantRevisions(t, stored, 1))

			n := serveData(t, current, data)
			defer n.stop(t)
			wantChangeCompletes(t, n, users)
			conn := connectBus(t, n.nats)
			testutil.Eventually(t, func() error { return wantBackfillRecords(t, conn, "") })
		})
	})
}

// wantBackfillRecords returns an error unless each partition stores exactly these kinds of record for revision 2:
// h for heads, i for indexes and p for pages.
func wantBackfillRecords(t *testing.T, conn *bus.Conn, want string) error {
	t.Helper()
	for p := range 2 {
		prefix := shards.Prefix(p) + "=backfill.2."
		var kinds []byte
		for _, m := range messages(t, conn, shards.Stream(p), prefix+"*") {
			kinds = append(kinds, strings.TrimPrefix(m.Subject, prefix)[0])
		}
		slices.Sort(kinds)
		if got := string(slices.Compact(kinds)); got != want {
			return fmt.Errorf("kinds of backfill record in partition %d: got %q, want %q", p, got, want)
		}
	}
	return nil
}
