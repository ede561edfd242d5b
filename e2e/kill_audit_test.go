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
func auditKill(t *testing.T, plan killPlan, data string) {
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
		Partitions: plan.partitions, Idle: audience.Millis(killIdle.Milliseconds()), Revisions: onlyRevision(t, conn),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages, %d transitions stored, %d of them by time alone, %d by signing in; the auditor is not certain of %d",
		report.Messages, report.Transitions, report.ByTime, report.Merged, report.Uncertain)
	t.Log(report)
	auditErased(t, conn, plan.partitions)
	if len(report.Shown) > 0 {
		t.Errorf("%v; the first:\n%s", report.Differences, strings.Join(report.Shown, "\n"))
	}
	if report.Transitions < plan.transitions || report.ByTime < plan.byTime || *killShop == "" && report.Merged < plan.transitions/10 {
		t.Errorf("too tame: want %d transitions, %d of them by time, %d by signing in", plan.transitions, plan.byTime, plan.transitions/10)
	}
}

// onlyRevision returns the one revision there is.
func onlyRevision(t *testing.T, conn *bus.Conn) map[uint64][]audience.Versioned {
	t.Helper()
	manifest, definitions, err := conn.Definitions().Current(t.Context())
	if err != nil || manifest.Revision != 1 {
		t.Fatalf("revision %d, %v; want 1", manifest.Revision, err)
	}
	versioned := make([]audience.Versioned, len(definitions))
	for i, d := range definitions {
		versioned[i] = audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version}
	}
	return map[uint64][]audience.Versioned{1: versioned}
}
