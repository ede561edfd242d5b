// Package syncs tests stored syncs on replicated servers with the permissions of deploy/nats.
package syncs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestAnotherNodeContinuesTheSync(t *testing.T) {
	t.Parallel()
	cluster, dir, kinds := servers.Start(t, servers.Config{Servers: 3, Partitions: 2}), t.TempDir(), control.Kinds{traitsync.Resource()}
	var catalog traitsync.Catalog
	documents, err := kinds.Parse(map[string][]byte{"crm.yaml": []byte("{sync: crm, directory: d, path: people.csv, key: id, removed: unset}")})
	testutil.Must(t, errors.Join(err, catalog.AddDirectory("d="+dir)))
	operator, err := bus.Connect(t.Context(), bus.Config{URL: cluster.URL(), User: "operator", Password: "operator"})
	testutil.Must(t, err)
	defer operator.Close()
	service := syncs.NewService(operator, syncs.Config{})
	for _, step := range []struct {
		node, rows       string
		updated, removed int64
	}{
		{"first", "id,plan\nstays,pro\nchanges,pro\ngoes,pro\n", 3, 0},
		{"second", "id,plan\nstays,pro\nchanges,free\n", 1, 1},
	} {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, "people.csv"), []byte(step.rows), 0o600))
		n, err := node.Start(t.Context(), node.Config{
			Name: step.node, NATS: &bus.Config{URL: cluster.URL(), User: "usher", Password: "usher"},
			Installation: bus.Installation{Partitions: 2}, Kinds: kinds, Documents: documents, SyncEngine: &catalog,
		})
		testutil.Must(t, err)
		t.Cleanup(func() { _ = n.Stop(context.WithoutCancel(t.Context())) })
		ticket, err := service.Request(t.Context(), control.Actor{}, "crm", syncs.RunOptions{})
		testutil.Must(t, err)
		run, err := service.Await(t.Context(), ticket)
		testutil.Must(t, err)
		if run.Node != step.node || run.Updated != step.updated || run.Removed != step.removed || run.Error != "" {
			t.Errorf("got %+v, want %+v", run, step)
		}
		testutil.Must(t, errors.Join(n.AwaitReady(t.Context()), n.Stop(t.Context())))
	}
}
