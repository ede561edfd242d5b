package admin

import (
	"context"
	"fmt"
	"io"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Direct is an [Installation] on a NATS connection.
type Direct struct {
	svc   *control.Service
	conn  *bus.Conn
	actor control.Actor
}

// NewDirect returns the installation of svc. The audit log attributes its changes to actor.
func NewDirect(svc *control.Service, actor control.Actor) *Direct {
	return &Direct{svc: svc, conn: svc.Conn(), actor: actor}
}

// controlRequest allows taken prefixes, because the plan shows them for confirmation.
func (r *Request) controlRequest() *control.Request {
	request := &control.Request{Documents: r.Documents, Prune: r.Prune, KeepCampaigns: r.KeepCampaigns, DryRun: r.DryRun, ReservePrefixes: true, Run: r.Run}
	for _, name := range r.Delete {
		request.Delete = append(request.Delete, control.ParseRef(name))
	}
	return request
}

// Apply implements [Installation].
func (d *Direct) Apply(ctx context.Context, r *Request) (*Plan, error) {
	var plan *Plan
	request := r.controlRequest()
	request.Confirm = func(ctx context.Context, planned *control.Plan) (err error) {
		if plan, err = d.describe(ctx, r, planned); err != nil {
			return err
		}
		return r.confirm(ctx, plan)
	}
	stored, err := d.svc.Apply(ctx, d.actor, request)
	if err != nil {
		return nil, err
	}
	plan.Result = resultOf(stored)
	return plan, nil
}

// Store stores a request that was confirmed elsewhere. It fails with [control.CodeConflict] unless the request
// still has the plan with that id.
func (d *Direct) Store(ctx context.Context, r *Request, id string) (*Result, error) {
	request := r.controlRequest()
	request.Confirm = func(_ context.Context, plan *control.Plan) error {
		if planID(plan) != id {
			return control.Refusef(control.CodeConflict, "the installation has changed since the plan was made: plan again")
		}
		return nil
	}
	stored, err := d.svc.Apply(ctx, d.actor, request)
	if err != nil {
		return nil, err
	}
	return new(resultOf(stored)), nil
}

// AwaitChange implements [Installation].
func (d *Direct) AwaitChange(ctx context.Context, change *bus.Change) (*node.ClusterStatus, error) {
	return node.AwaitChange(ctx, d.conn.NATS(), change)
}

// Preview implements [Installation].
func (d *Direct) Preview(ctx context.Context, draft node.Draft, progress func(*recorded.Forecast)) error {
	return node.Preview(ctx, d.conn.NATS(), draft, progress)
}

// PreviewLarge implements [Installation]. It reads the users' state in this process.
func (d *Direct) PreviewLarge(ctx context.Context, definitions []*audience.Definition, prune bool, progress func(*recorded.Forecast)) (*recorded.Forecast, error) {
	return backtest.Preview(ctx, d.conn, definitions, prune, progress)
}

// Export implements [Installation].
func (d *Direct) Export(ctx context.Context, r export.Request, to io.Writer) (empty []string, err error) {
	if len(r.Traits) > 0 {
		if err := natsconf.Require(ctx, d.conn.NATS(), "--traits"); err != nil {
			return nil, err
		}
	}
	e, err := export.Prepare(ctx, d.conn, r)
	if node.ErrorCode(err) == api.CodeAudienceNotFound {
		return nil, control.Refusef(control.CodeNotFound, "%w", err)
	}
	if err != nil {
		return nil, err
	}
	if err := d.svc.RecordExport(ctx, d.actor, r.Audience, r.Traits); err != nil {
		return nil, fmt.Errorf("nothing was exported: %w", err)
	}
	summary, err := e.Write(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("the export is incomplete: %w", err)
	}
	return summary.Empty, nil
}

// Counts implements [Installation].
func (d *Direct) Counts(ctx context.Context) (*node.AllCounts, error) {
	return node.Counts(ctx, d.conn.NATS())
}

// Sizes implements [Installation].
func (d *Direct) Sizes(ctx context.Context) (*node.Sizes, error) {
	return node.AudienceSizes(ctx, d.conn.NATS(), "")
}

// Status implements [Installation].
func (d *Direct) Status(ctx context.Context) (*node.ClusterStatus, error) {
	return node.Status(ctx, d.conn.NATS())
}

// Lift implements [Installation].
func (d *Direct) Lift(ctx context.Context, key membership.AudienceKey, progress func(measure.Progress)) (*measure.Report, error) {
	return funnel.Lift(ctx, d.conn, key, progress)
}
