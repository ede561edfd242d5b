// Package agedtest gives a test a node on an installation of package aged.
package agedtest

import (
	"cmp"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/datadir"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
	"github.com/usher-audiences/usher/ushertest"
)

// Config configures [Start].
type Config struct {
	Seed   uint64
	Events int // default: [aged.EventsMin]
	// Definitions are further items of the YAML list [aged.Definitions], and as old as those.
	Definitions string
	// Node edits the node's configuration at each start. Default: that of [ushertest.Start].
	Node func(*node.Config)
}

// Installation is a running aged installation. A restart replaces its Node, Client and URL.
type Installation struct {
	*ushertest.Installation
	Shop aged.Shop
	Data string // the data directory, which `usher serve` can use after Stop

	t      testing.TB
	config Config
}

// Start generates an installation whose history ends now. It stops when the test ends.
func Start(t testing.TB, c Config) *Installation {
	t.Helper()
	in := &Installation{t: t, config: c, Data: t.TempDir()}
	in.Shop = aged.Shop{Seed: c.Seed, Events: cmp.Or(c.Events, aged.EventsMin), End: time.Now()}
	in.start()
	in.Apply(aged.Definitions + c.Definitions)
	path, partitions := filepath.Join(t.TempDir(), "aged.zip"), in.Node.Installation().Partitions
	testutil.Must(in.t, in.Shop.WriteBackup(t.Context(), in.Node.Conn(), path))
	in.Stop()

	in.Data = t.TempDir()
	testutil.Must(in.t, datadir.Restore(t.Context(), in.Data, partitions, slog.New(slog.DiscardHandler), func(conn *bus.Conn) error {
		file, err := backup.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Restore(t.Context(), conn, nil), file.Close())
	}))
	in.start()
	in.Forget(aged.Erased)
	in.Restart()
	testutil.Eventually(in.t, func() error { return in.Shop.Purged(t.Context(), in.Node.Conn().NATS(), partitions) })
	return in
}

// Stop stops the node cleanly, if it is running.
func (in *Installation) Stop() {
	in.t.Helper()
	in.Client.Close()
	testutil.Must(in.t, in.Node.Stop(in.t.Context()))
}

// Restart stops the node, and starts another on the same data.
func (in *Installation) Restart() {
	in.t.Helper()
	in.Stop()
	in.start()
}

// Forget erases a user. It repeats the request, which can time out on a busy machine.
func (in *Installation) Forget(key membership.UserKey) {
	in.t.Helper()
	testutil.Eventually(in.t, func() error { return node.Forget(in.t.Context(), in.Node.Conn().NATS(), key) })
}

// AwaitEvaluated waits until the node has evaluated everything in its logs.
func (in *Installation) AwaitEvaluated() {
	in.t.Helper()
	testutil.Eventually(in.t, func() error { return aged.Evaluated(in.t.Context(), in.Node.Conn().NATS()) })
}

func (in *Installation) start() {
	in.t.Helper()
	in.Installation = ushertest.Start(in.t, func(c *node.Config) {
		c.Lease = time.Minute // a busy machine must not evict the node
		if in.config.Node != nil {
			in.config.Node(c)
		}
		c.Server.Data = in.Data
	})
	in.AwaitEvaluated()
}
