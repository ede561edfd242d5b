package bench

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// historyAudiences add to the shop's the audience of the live events, and a small one to delete.
	historyAudiences = aged.Definitions + openCartAudience + `
- {audience: segment-7, when: {trait: segment, eq: 7}}`
	// HistoryRate is the number of live events per second on an aged installation.
	HistoryRate = 50
	// historyLease is part of every failover. The default is too short for processes that share busy cores.
	historyLease = 4 * time.Second
	// cacheAgeMax is how long a cached installation is used. Nodes purge 1.4% of its log per hour after the second.
	cacheAgeMax = 6 * time.Hour
	// agedIdleCores stands in for idleCores until that is measured: the last visits' sessions are still ending.
	agedIdleCores = 0.15
)

// LogSize describes all logs together.
type LogSize struct {
	Messages uint64  `json:"messages"`
	Hours    float64 `json:"hours"` // since the oldest message
}

// age replaces the new installation with an aged one, and waits until the nodes are idle.
func (in *installation) age(report *CustomerReport, progress func(string)) error {
	shop := aged.Shop{Seed: 1, Events: in.History, End: time.Now()}
	in.Customers = shop.Customers()
	report.Settings.Customers = in.Customers
	in.members = map[membership.AudienceKey]int{
		proPlan: in.customersWith(0, workload.ProEvery), "segment-7": in.customersWith(7, workload.Segments),
	}
	if err := in.generateOrReuse(shop, progress); err != nil {
		return err
	}
	progress("waiting until the nodes are idle")
	in.idleCores = agedIdleCores
	// During the warm-up, a node begins to remove old copies of the erased customer.
	if err := inOrder(in.awaitBalance, in.warmUp, in.settle); err != nil {
		return err
	}
	in.idleCores = 0
	logs, err := aged.Logs(in.ctx, in.operator, in.Partitions)
	for i := range logs {
		report.Log.Messages += logs[i].Msgs
		report.Log.Hours = max(report.Log.Hours, time.Since(logs[i].FirstTime).Hours())
	}
	return err
}

// generateOrReuse caches a backup rather than a directory, because it serves embedded and separate servers alike.
func (in *installation) generateOrReuse(shop aged.Shop, progress func(string)) error {
	if in.Cache == "" {
		return in.generate(shop, progress)
	}
	file := filepath.Join(in.Cache, fmt.Sprintf("aged-%d-p%d-r%d-e%d.zip", in.History, in.Partitions, in.Replicas, in.build.Evaluation))
	if info, err := os.Stat(file); err == nil && time.Since(info.ModTime()) < cacheAgeMax {
		progress("restoring " + file)
		return in.restore(file)
	}
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := in.generate(shop, progress); err != nil {
		return err
	}
	progress("saving " + file)
	return in.operate("backup", file)
}

// generate takes the steps of package aged.
func (in *installation) generate(shop aged.Shop, progress func(string)) error {
	progress("generating the history")
	file := filepath.Join(in.dir, "history.zip")
	access := bus.Config{URL: in.urls[0]}
	if in.password != "" {
		access.User, access.Password = "operator", in.password
	}
	conn, err := bus.Connect(in.ctx, access)
	if err != nil {
		return err
	}
	err = shop.WriteBackup(in.ctx, conn, file)
	conn.Close()
	if err != nil {
		return err
	}
	progress("evaluating the history")
	return inOrder(
		func() error { return in.restore(file) },
		in.until(in.evaluated),
		func() error { return in.operate("forget", aged.Erased) },
		in.stopNodes,
		in.startNodes,
		in.until(func() error { return shop.Purged(in.ctx, in.operator, in.Partitions) }),
	)
}

func (in *installation) evaluated() error { return aged.Evaluated(in.ctx, in.operator) }

// restore replaces the installation with a backup, and starts the nodes on it.
func (in *installation) restore(file string) error {
	if err := in.stopNodes(); err != nil {
		return err
	}
	if err := in.eachNode(func(i int) error { return os.RemoveAll(in.nodes[i].dir) }); err != nil {
		return err
	}
	args := []string{"restore", file, "--data", filepath.Join(in.nodes[0].dir, "data")}
	if in.Nodes > 0 {
		args = []string{"restore", file, "--nats", in.urls[0], "--user", "usher", "--replace", "--save", "replaced.zip"}
	}
	if err := in.execute(nil, args...); err != nil {
		return err
	}
	return in.startNodes()
}
