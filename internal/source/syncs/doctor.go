package syncs

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

const (
	checkName      = "syncs"
	examineTimeout = 5 * time.Second
)

// Examine returns doctor's findings about the stored syncs.
func (s *Service) Examine(ctx context.Context) []bus.Finding {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	all, err := s.Statuses(ctx)
	if err != nil {
		return []bus.Finding{{Severity: bus.Warning, Check: checkName, Found: "not checked: " + err.Error(), Remedy: natsconf.ReadRemedy(err, s.conn.NATS().LastError())}}
	}
	findings := make([]bus.Finding, len(all))
	for i := range all {
		findings[i] = all[i].finding(s.conn.Now())
	}
	return findings
}

func (s *Status) finding(now time.Time) bus.Finding {
	f := bus.Finding{Severity: bus.Fine, Check: checkName, About: s.Name, Found: string(s.State) + ", no successful run yet"}
	if !s.LastSuccess.IsZero() {
		f.Found = fmt.Sprintf("%s, last success %v ago", s.State, max(now.Sub(s.LastSuccess), 0).Round(time.Second))
	}
	stale := !s.StaleAt.IsZero() && now.After(s.StaleAt)
	switch {
	case s.Failures > 0 && s.LastRun != nil:
		f.Found += fmt.Sprintf("; failed runs in a row: %d; the last error: %s", s.Failures, s.LastRun.Error)
		f.Severity, f.Remedy = bus.Failure, "fix the cause, then run `usher schedules run "+s.Name+"`"
	case stale && s.State == StateRunning && s.Model != "":
		f.Found += "; its run on " + s.Node + " is overdue"
		f.Severity = bus.Warning
		f.Remedy = "a load waits for earlier changes, such as a backfill: see `usher status`; otherwise check the source for locks and slow queries"
	case stale && s.State == StateRunning:
		f.Found += "; its run on " + s.Node + " is overdue"
		f.Severity, f.Remedy = bus.Warning, "check the source for locks and slow queries, and the nodes for lag"
	case stale && s.Model != "": // a node has room for the runs of all models
		f.Found += "; its run is overdue"
		f.Severity, f.Remedy = bus.Failure, "start a node"
	case stale:
		f.Found += "; its run is overdue"
		f.Severity, f.Remedy = bus.Failure, fmt.Sprintf("start a node, or see what occupies them with `usher schedules list`: each runs %d syncs at a time", runsMax)
	case s.LastRun != nil && s.LastRun.Warning != "" && s.Model != "":
		f.Found += "; " + s.LastRun.Warning
		f.Severity, f.Remedy = bus.Warning, "correct the source, the sync or the rule; the next run checks again"
	case s.LastRun != nil && s.LastRun.Warning != "":
		f.Found += "; " + s.LastRun.Warning
		f.Severity, f.Remedy = bus.Warning, "after that edit, run `usher schedules run "+s.Name+" --accept`"
	case s.LastRun != nil && s.LastRun.Bad > 0:
		f.Found += fmt.Sprintf("; bad rows in the last run: %d", s.LastRun.Bad)
		f.Severity, f.Remedy = bus.Warning, "those users keep their old traits; the log of "+s.LastRun.Node+" lists the first rows"
	}
	return f
}
