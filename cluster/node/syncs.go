package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
)

// Syncs returns the service that runs the stored syncs on this node.
func (n *Node) Syncs() *syncs.Service { return n.syncs }

// syncStatuses returns none while NATS is unavailable, like destinationStatuses.
func (n *Node) syncStatuses(ctx context.Context) []syncs.Status {
	if !n.conn.NATS().IsConnected() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, destinationsTimeout)
	defer cancel()
	all, err := n.syncs.Statuses(ctx)
	if err != nil {
		n.log.Debug("the status of the syncs is unavailable", "err", err)
	}
	return all
}

// syncPreviewCommand is the request that needs this node's sources.
func syncPreviewCommand(s *syncs.Service) api.Query {
	return api.NewQuery(api.Spec{Subject: syncs.SubjectPreview, Summary: "Preview the rows of a sync"},
		func(ctx context.Context, c *syncs.PreviewCommand) (*syncs.Preview, error) {
			command := destination.Command{By: c.By}
			preview, err := s.Preview(ctx, command.Actor(), &c.PreviewRequest)
			return preview, destinationError(err)
		})
}

// entityQuery responds once every partition knows an entity.
func (s *services) entityQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: syncs.SubjectEntity}, func(ctx context.Context, r *syncs.EntityRequest) (*syncs.EntityRequest, error) {
		ctx, cancel := context.WithTimeout(ctx, syncs.EntityTimeout)
		defer cancel()
		manifest, defs, err := s.node.conn.Definitions().Current(ctx)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(defs, func(d *audience.Definition) bool { return d.Entity != nil && d.Entity.Name == r.Name })
		if i < 0 {
			return nil, api.Errorf(http.StatusNotFound, "not_found", "there is no entity %q: apply its declaration first", audience.ClipWord(r.Name))
		}
		if _, err := AwaitRevision(ctx, s.nc, manifest.Revision); err != nil {
			return nil, fmt.Errorf("revision %d is not active in every partition yet: %w", manifest.Revision, err)
		}
		return &syncs.EntityRequest{Name: r.Name, Owned: defs[i].Entity.Owned}, nil
	})
}

// columnsQuery compares the columns of a sync with the definitions.
func (s *services) columnsQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: syncs.SubjectColumns}, func(ctx context.Context, r *syncs.Columns) (*syncs.Columns, error) {
		warning, err := syncs.CompareColumns(ctx, s.node.Control(), r)
		return &syncs.Columns{Warning: warning}, err
	})
}

// newSyncCollector exports every sync of the installation, so all nodes export the same values.
func newSyncCollector(statuses func(context.Context) []syncs.Status) *collector {
	c := new(collector)
	state := c.declare(gauge, "sync_state", "1 for the state that the sync is in, else 0.", "sync", "state")
	failures := c.declare(gauge, "sync_consecutive_failures", "Failed runs since the last successful one; the code is the last run's.", "sync", "code")
	success := c.declare(gauge, "sync_last_success_timestamp_seconds", "When the last successful run ended.", "sync")
	stale := c.declare(gauge, "sync_stale_timestamp_seconds", "When the last success becomes too old for the sync's schedule.", "sync")
	seconds := c.declare(gauge, "sync_last_run_duration_seconds", "How long the last run took.", "sync")
	rows := c.declare(gauge, "sync_last_run_rows", "Rows that the last run read, and users that it updated, removed or found bad.", "sync", "result")
	c.collect = func(out scrape) {
		all := statuses(context.Background())
		for i := range all {
			s := &all[i]
			for _, one := range syncs.States() {
				state(out, oneIf(one == s.State), s.Name, string(one))
			}
			if !s.LastSuccess.IsZero() {
				success(out, float64(s.LastSuccess.Unix()), s.Name)
			}
			if !s.StaleAt.IsZero() {
				stale(out, float64(s.StaleAt.Unix()), s.Name)
			}
			if run := s.LastRun; run != nil {
				failures(out, float64(s.Failures), s.Name, string(run.Code))
				seconds(out, run.Seconds, s.Name)
				for result, n := range map[string]int64{"read": run.Rows, "updated": run.Updated, "removed": run.Removed, "bad": run.Bad} {
					rows(out, float64(n), s.Name, result)
				}
			}
		}
	}
	return c
}
