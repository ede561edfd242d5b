package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Syncs returns the service that runs the stored syncs on this node.
func (n *Node) Syncs() *syncs.Service { return n.syncs }

// revisions tells a model's sync how far all nodes have got.
func (n *Node) revisions(ctx context.Context) (syncs.Revisions, error) {
	status, err := n.services.nodesStatus(ctx)
	if err != nil {
		return syncs.Revisions{}, err
	}
	sweeping := status.Ready && status.Change != nil && status.Change.Stage == actors.StageSweep
	return syncs.Revisions{Live: status.LiveRevision, Complete: status.CompleteRevision, Sweeping: sweeping}, nil
}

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
		if err := s.awaitDeclaration(ctx, &manifest, defs[i].Audience); err != nil {
			return nil, err
		}
		return &syncs.EntityRequest{Name: r.Name, Owned: defs[i].Entity.Owned}, nil
	})
}

// awaitDeclaration waits until every partition has a definition as it is in the newest revision. It does not wait for
// the backfills of later revisions.
func (s *services) awaitDeclaration(ctx context.Context, newest *bus.Manifest, key membership.AudienceKey) error {
	status, err := Status(ctx, s.nc)
	if err != nil {
		return err
	}
	active := newest.Revision
	for i := range status.Partitions {
		active = min(active, status.Partitions[i].Revision)
	}
	declared, err := s.node.conn.Definitions().UnchangedSince(ctx, newest, key, active)
	if err != nil || status.InForce(declared) {
		return err
	}
	if _, err := AwaitRevision(ctx, s.nc, declared); err != nil {
		return fmt.Errorf("revision %d, which declares %s, is not active in every partition yet: %w", declared, key, err)
	}
	return nil
}

// refusedQuery names the users whose trait updates were too large, which a producer cannot read itself.
func (s *services) refusedQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: syncs.SubjectRefused}, func(ctx context.Context, r *syncs.RefusedRequest) (*syncs.Refused, error) {
		ctx, cancel := context.WithTimeout(ctx, syncs.RefusedTimeout)
		defer cancel()
		if r.After == nil {
			state, err := s.node.conn.StreamState(ctx, subject.StreamRejected)
			return &syncs.Refused{Last: state.Last}, err
		}
		for !s.allCaughtUp(ctx, s.transitionProgressRoute()) {
			if retry.Sleep(ctx, retryDelay) != nil {
				return nil, unavailableError("recent messages are still being processed")
			}
		}
		refused := new(syncs.Refused)
		return refused, s.node.conn.Scan(ctx, subject.StreamRejected, bus.Range{After: *r.After}, func(m *jetstream.RawStreamMsg) error {
			if m.Header.Get(subject.HeaderReason) == membership.ReasonTooLarge {
				refused.Add(m.Data)
			}
			return nil
		})
	})
}

// columnsQuery compares the columns of a sync with the definitions.
func (s *services) columnsQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: syncs.SubjectColumns}, func(ctx context.Context, r *syncs.Columns) (*syncs.Columns, error) {
		compared, err := syncs.CompareColumns(ctx, s.node.Control(), r)
		return &compared, err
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
