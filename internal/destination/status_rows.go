package destination

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// RowsWait says why a trigger waits for a model.
type RowsWait struct {
	Model      string    `json:"model"`
	Sync       string    `json:"sync,omitempty" doc:"The sync that loads the model. Absent if none does."`
	Columns    []string  `json:"columns,omitempty" doc:"The columns that the trigger reads, and that none of the model's loads has brought."`
	StaleSince time.Time `json:"staleSince,omitzero" doc:"Set if it waits because the sync is stale."`
	Reason     string    `json:"reason" doc:"The cause in words. Do not match it."`
	Advice     string    `json:"advice" doc:"How to end the wait, in words."`
}

// awaitedRows returns the first of a trigger's needs that is not met, or nil. syncs has the sync of each model.
func awaitedRows(needs []rowNeed, syncs map[string]control.ModelSync, now time.Time) *RowsWait {
	for _, need := range needs {
		sync := syncs[need.model]
		lacksColumns := len(need.unlisted) > 0
		lacksLoad := need.version == 0 && (need.current || lacksColumns)
		stale := need.current && !sync.StaleAt.IsZero() && now.After(sync.StaleAt)

		w := &RowsWait{Model: need.model, Sync: sync.Name}
		w.Advice = fmt.Sprintf("`usher schedules run %s` loads it, or says why that fails", sync.Name)
		switch {
		case lacksLoad && sync.Name == "":
			w.Reason = "no sync loads model " + need.model
			w.Advice = "apply a sync with model: " + need.model
		case lacksLoad:
			w.Reason = fmt.Sprintf("sync %s has not loaded model %s yet", sync.Name, need.model)
		case lacksColumns:
			w.Columns = need.unlisted
			w.Reason = fmt.Sprintf("model %s has no column %s", need.model, strings.Join(need.unlisted, " or "))
			w.Advice = "correct the name in the rule, or let a sync load that column"
			if sync.Name != "" {
				w.Advice = fmt.Sprintf("correct the name in the rule, or let sync %s load that column", sync.Name)
			}
		case stale:
			w.StaleSince = sync.StaleAt
			w.Reason = fmt.Sprintf("sync %s, which loads model %s, is stale", sync.Name, need.model)
		default:
			continue
		}
		return w
	}
	return nil
}

// awaitSeverity is that of a trigger's wait for a model.
func (s *Status) awaitSeverity() bus.Severity {
	if s.Pending > 0 {
		return bus.Warning
	}
	return bus.Note
}

// markAwaitedRows sets Awaits in the statuses of some stored destinations, by the newest revision.
func (s *Service) markAwaitedRows(ctx context.Context, all []*stored, statuses []Status) error {
	isTrigger := func(d *stored) bool { return d.invalid == nil && d.Destination.Mode == preset.Trigger }
	if !slices.ContainsFunc(all, isTrigger) {
		return nil
	}
	revision, err := s.conn.Definitions().Newest(ctx)
	if err != nil {
		return err
	}
	newest, err := s.models.rulesAt(ctx, revision)
	if err != nil || len(newest.models) == 0 {
		return err
	}
	syncs, err := s.models.recentSyncs(ctx)
	if err != nil {
		return err
	}
	for i, d := range all {
		if isTrigger(d) {
			statuses[i].Awaits = awaitedRows(newest.needsOfAll(d), syncs, s.conn.Now())
		}
	}
	return nil
}

// needsOfAll is [modelRules.needsOf] for each audience that a trigger reads. The revision must have models.
func (r *modelRules) needsOfAll(d *stored) (needs []rowNeed) {
	if d.Destination.Audience != usher.AllAudiences {
		return r.needsOf(d.Destination.Audience, d.needs)
	}
	for _, def := range r.reads.set.Definitions() {
		if def.Scope == "" && def.Status == audience.Active {
			needs = append(needs, r.needsOf(def.Audience, d.needs)...)
		}
	}
	return needs
}
