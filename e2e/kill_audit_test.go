package e2e_test

import (
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/testutil"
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
	in := stored.Installation{Partitions: plan.partitions, Idle: audience.Millis(killIdle.Milliseconds()), Purged: k.purged}
	testutil.Must(t, in.ReadRevisions(t.Context(), conn.Definitions()))
	report, err := stored.Judge(t.Context(), conn.NATS(), in)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages, %d transitions stored, %d of them by time alone, %d by signing in; the auditor is not certain of %d",
		report.Messages, report.Transitions, report.ByTime, report.Merged, report.Uncertain)
	t.Logf("%d copies, %d transitions of entities, %d of them by an edit", report.Copies, report.OfEntities, report.EntitiesEdited)
	t.Logf("%d silent transitions by a deadline", report.Silent)
	t.Logf("%d loads, with %d transitions as news and %d silent ones", report.Loads, report.ByNews, report.BySilentLoad)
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
	if *killShop == "" && k.feed != nil && report.ByNews+report.BySilentLoad == 0 {
		t.Error("too tame: no load caused a transition")
	}
	return report
}
