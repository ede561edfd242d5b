package export

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules"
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
	config := node.Config{
		Server:       embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", User: "operator", Password: "secret", ProducerPassword: "other"},
		Installation: bus.Installation{Partitions: 2},
	}
	in := &installation{emails: make(map[string]string)}
	stop := in.run(t, config)
	t.Cleanup(func() { stop() })
	first := in.apply(t, pro)
	for i := range customers {
		in.set(t, fmt.Sprintf("user %04d", i), "pro", fmt.Sprintf("%d@example.com", i))
	}
	in.await(t)
	stop()
	stop = in.run(t, config)
	in.apply(t, vip)
	in.apply(t, fans)

	check := func(when string) {
		t.Helper()
		if got := in.snapshotsAt(t, first); got != customers-1 {
			t.Errorf("%s: %d snapshots were skipped, want all but the VIP's", when, got)
		}
		if got, _ := in.export(t, "pro", func() {}); !maps.Equal(got, in.emails) {
			t.Errorf("%s: exported %v, want %v", when, got, in.emails)
		}
		r, err := measure.Read(t.Context(), in.operator, "pro", nil)
		if err != nil || r.Treated.Enrolled != customers || r.Unreadable != 0 {
			t.Errorf("%s: got %+v, %v; want %d enrolled", when, r, err, customers)
		}
	}
	file := in.backUp(t)
	stop()
	stop = in.run(t, config)
	check("after a restart")
	stop()
	config.Server.Data = restore(t, file)
	stop = in.run(t, config)
	in.apply(t, fans+"status: paused\n")
	stop()
	stop = in.run(t, config)
	check("after a restore")

	in.apply(t, "audience: paying\nwhen: {trait: plan, eq: pro}\n")
	if got, _ := in.export(t, "paying", func() {}); !maps.Equal(got, in.emails) {
		t.Errorf("after an edit that affects them: exported %v, want %v", got, in.emails)
	}
}

// apply stores a definition, waits for its transitions and returns its revision.
func (in *installation) apply(t *testing.T, document string) uint64 {
	t.Helper()
	definitions, err := rules.Parse("", []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	change, err := in.operator.Definitions().Apply(t.Context(), definitions, bus.ApplyOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := node.AwaitApplied(t.Context(), in.operator.NATS(), change.Revision); err != nil {
		t.Fatal(err)
	}
	return change.Revision
}

// snapshotsAt counts the stored snapshots of a revision.
func (in *installation) snapshotsAt(t *testing.T, revision uint64) (n int) {
	t.Helper()
	_, last, err := in.operator.CountSnapshots(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	err = in.operator.EachSnapshot(t.Context(), last, func(_ membership.UserKey, data []byte) error {
		head, err := partition.DecodeSnapshotHead(data)
		if head.Revision == revision {
			n++
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// backUp writes a backup and opens it.
func (in *installation) backUp(t *testing.T) *backup.File {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = backup.Write(t.Context(), in.operator, out, func(backup.Progress) {})
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := backup.Open(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() }) // it was only read
	return file
}

// restore returns a new data directory with a backup's content.
func restore(t *testing.T, file *backup.File) string {
	t.Helper()
	dir := t.TempDir()
	server, err := embedded.Start(embedded.Config{Data: dir, Listen: "127.0.0.1:0", Partitions: file.Manifest.Partitions})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := bus.Connect(t.Context(), bus.Config{URL: server.ClientURL()})
	if err == nil {
		err = file.Restore(t.Context(), conn, nil)
		conn.Close()
	}
	if err := errors.Join(err, server.Shutdown()); err != nil {
		t.Fatal(err)
	}
	return dir
}
