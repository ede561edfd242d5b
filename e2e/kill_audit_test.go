package e2e_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/rules/audience"
)

// auditKill audits the data directory of a stopped node.
func auditKill(t *testing.T, plan killPlan, data string) *stored.Report {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: data, Partitions: plan.partitions})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	report, err := stored.Judge(t.Context(), conn.NATS(), stored.Installation{
		Partitions: plan.partitions, Idle: audience.Millis(killIdle.Milliseconds()), Revisions: allRevisions(t, conn),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages, %d transitions stored, %d of them by time alone, %d by signing in; the auditor is not certain of %d",
		report.Messages, report.Transitions, report.ByTime, report.Merged, report.Uncertain)
	t.Logf("%d copies, %d transitions of entities, %d of them by an edit", report.Copies, report.OfEntities, report.EntitiesEdited)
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

// allRevisions returns the definitions of every revision.
func allRevisions(t *testing.T, conn *bus.Conn) map[uint64][]audience.Versioned {
	t.Helper()
	newest, err := conn.Definitions().Newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[uint64][]audience.Versioned)
	for revision := uint64(1); revision <= newest; revision++ {
		manifest, definitions, err := conn.Definitions().Revision(t.Context(), revision)
		if err != nil {
			t.Fatal(err)
		}
		for i, d := range definitions {
			all[revision] = append(all[revision], audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version})
		}
	}
	return all
}
