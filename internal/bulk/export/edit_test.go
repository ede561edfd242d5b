package export

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestSkippedUsers: snapshots that edits have left at an earlier revision count in exports and lift reports,
// also after a restore, and take later edits.
func TestSkippedUsers(t *testing.T) {
	t.Parallel()
	const (
		customers = 40
		pro       = "audience: pro\nwhen: {trait: plan, eq: pro}\ngoal: {event: Paid, within: 7d}\n"
		vip       = "audience: vip\nwhen: {trait: vip, eq: true}\n"
		fans      = "audience: fans\nwhen: {all: [{trait: plan, eq: pro}, {event: Liked, within: 7d}]}\n"
	)
	in := &installation{emails: make(map[string]string)}
	in.run(t, t.TempDir())
	first := in.node.Apply(pro)
	for i := range customers {
		in.set(t, fmt.Sprintf("user %04d", i), "pro", fmt.Sprintf("%d@example.com", i))
	}
	in.await(t)
	in.restart(t)
	in.node.Apply(vip)
	in.node.Apply(fans)

	check := func(when string) {
		t.Helper()
		if got := in.snapshotsAt(t, first); got != customers-1 {
			t.Errorf("%s: %d snapshots were skipped, want all but the VIP's", when, got)
		}
		if got, _ := in.export(t, "pro", func() {}); !maps.Equal(got, in.emails) {
			t.Errorf("%s: exported %v, want %v", when, got, in.emails)
		}
		r, err := funnel.Lift(t.Context(), in.operator, "pro", nil)
		if err != nil || r.Treated.Enrolled != customers || r.Unreadable != 0 {
			t.Errorf("%s: got %+v, %v; want %d enrolled", when, r, err, customers)
		}
	}
	file := in.backUp(t)
	in.restart(t)
	check("after a restart")
	in.operator.NATS().Close()
	in.node.Stop()
	in.run(t, restore(t, file))
	in.node.Apply(fans + "status: paused\n")
	in.restart(t)
	check("after a restore")

	in.node.Apply("audience: paying\nwhen: {trait: plan, eq: pro}\n")
	if got, _ := in.export(t, "paying", func() {}); !maps.Equal(got, in.emails) {
		t.Errorf("after an edit that affects them: exported %v, want %v", got, in.emails)
	}
}

// snapshotsAt counts the stored snapshots of a revision.
func (in *installation) snapshotsAt(t *testing.T, revision uint64) (n int) {
	t.Helper()
	_, last, err := in.operator.CountSnapshots(t.Context())
	testutil.Must(t, err)
	err = in.operator.EachSnapshot(t.Context(), last, func(_ membership.UserKey, data []byte) error {
		head, err := partition.DecodeSnapshotHead(data)
		if head.Revision == revision {
			n++
		}
		return err
	})
	testutil.Must(t, err)
	return n
}

// backUp writes a backup and opens it.
func (in *installation) backUp(t *testing.T) *backup.File {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	testutil.Must(t, err)
	_, err = backup.Write(t.Context(), in.operator, out, func(backup.Progress) {})
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := backup.Open(out.Name())
	testutil.Must(t, err)
	t.Cleanup(func() { _ = file.Close() }) // it was only read
	return file
}

// restore returns a new data directory with a backup's content.
func restore(t *testing.T, file *backup.File) string {
	t.Helper()
	dir := t.TempDir()
	server := testserver.Start(t, embedded.Config{Data: dir, Partitions: file.Manifest.Partitions})
	defer server.Stop()
	testutil.Must(t, file.Restore(t.Context(), server.Connect(), nil))
	return dir
}
