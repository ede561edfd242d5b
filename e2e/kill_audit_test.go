package e2e_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// open serves the data directory of the stopped node until done is called.
func (k *killing) open() (conn *bus.Conn, done func()) {
	t := k.t
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: k.data, Partitions: k.plan.partitions})
	if err != nil {
		t.Fatal(err)
	}
	conn, err = bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
	if err != nil {
		t.Fatal(err)
	}
	return conn, func() {
		conn.Close()
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
	}
}

// audit audits the data directory of the stopped node.
func (k *killing) audit() *stored.Report {
	t, plan := k.t, k.plan
	conn, done := k.open()
	defer done()
	revisions, levels := allRevisions(t, conn)
	report, err := stored.Judge(t.Context(), conn.NATS(), stored.Installation{
		Partitions: plan.partitions, Idle: audience.Millis(killIdle.Milliseconds()),
		Revisions: revisions, Levels: levels, Purged: k.purged,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages, %d transitions stored, %d of them by time alone, %d by signing in; the auditor is not certain of %d",
		report.Messages, report.Transitions, report.ByTime, report.Merged, report.Uncertain)
	t.Logf("%d copies, %d transitions of entities, %d of them by an edit", report.Copies, report.OfEntities, report.EntitiesEdited)
	t.Logf("%d silent transitions by a deadline", report.Silent)
	t.Log(report)
	auditErased(t, conn, plan.partitions)
	if len(report.Shown) > 0 {
		t.Errorf("%v; the first:\n%s", report.Differences, strings.Join(report.Shown, "\n"))
	}
	if report.Transitions < plan.transitions || report.ByTime < plan.byTime || *killShop == "" && report.Merged < plan.transitions/10 {
		t.Errorf("too tame: want %d transitions, %d of them by time, %d by signing in", plan.transitions, plan.byTime, plan.transitions/10)
	}
	if *killShop == "" && (report.Copies < 10*plan.transitions || report.OfEntities < plan.transitions) {
		t.Errorf("too tame: want %d copies, and %d transitions of entities", 10*plan.transitions, plan.transitions)
	}
	return report
}

// allRevisions returns the definitions and the level of every revision.
func allRevisions(t *testing.T, conn *bus.Conn) (map[uint64][]audience.Versioned, map[uint64]level.Level) {
	t.Helper()
	newest, err := conn.Definitions().Newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[uint64][]audience.Versioned)
	levels := make(map[uint64]level.Level)
	for revision := uint64(0); revision <= newest; revision++ {
		manifest, definitions, err := conn.Definitions().Revision(t.Context(), revision)
		if err != nil {
			t.Fatal(err)
		}
		levels[revision] = manifest.Level()
		for i, d := range definitions {
			all[revision] = append(all[revision], audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version})
		}
	}
	return all, levels
}
