package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// activationTimeout bounds how long [Node.Activated] waits.
	activationTimeout = 10 * time.Second
	// startAttemptsMax bounds how often concurrent changes make a node plan its definitions again.
	startAttemptsMax = 32
	// alarmApplyBlocked is an alarm that a node raises instead of a partition.
	alarmApplyBlocked partition.AlarmKind = "apply_blocked"
)

// Control returns the installation's write path on the node's connection.
func (n *Node) Control() *control.Service {
	return control.New(n.conn, control.Config{Kinds: n.config.Kinds, Logger: n.log})
}

// Activated waits up to 10 s for every partition to store a revision's transitions, and
// reports whether all have at least activated it.
func (n *Node) Activated(ctx context.Context, revision uint64) bool {
	return n.ChangeActivated(ctx, &bus.Change{Revision: revision})
}

// ChangeActivated is [Node.Activated] for a stored change. A pause or deletion does not wait for earlier
// backfills.
func (n *Node) ChangeActivated(ctx context.Context, change *bus.Change) bool {
	ctx, cancel := context.WithTimeout(ctx, activationTimeout)
	defer cancel()
	active := false
	_, _ = awaitStatus(ctx, n.conn.NATS(), func(s *ClusterStatus) bool { // a failure leaves the last result
		now, applied := s.Reached(change)
		active = active || now
		return applied
	})
	return active
}

// checkDefinitions finds the mistakes for which applyDefinitions would refuse the start. It is no dry run,
// because that needs an installation of this evaluation version.
func (n *Node) checkDefinitions(ctx context.Context) error {
	documents := n.config.Documents
	if documents == nil {
		return nil
	}
	_, stored, err := n.conn.Definitions().Current(ctx)
	if err != nil && !errors.Is(err, bus.ErrNotInstalled) {
		return err
	}
	if err := documents.CheckChanged(stored); err != nil {
		return err
	}
	if err := documents.AdmitStored(ctx, n.conn); err != nil {
		return err
	}
	given := make(map[string]bool)
	for _, d := range documents.Definitions {
		given[string(d.Audience)] = true
	}
	stored = slices.DeleteFunc(stored, func(d *audience.Definition) bool { return given[string(d.Audience)] })
	all := *documents
	all.Definitions = slices.Concat(documents.Definitions, stored)
	if err := all.CheckComplete(); err != nil && !n.blockedByStored(ctx, documents, err) {
		return err
	}
	return nil
}

// applyDefinitions applies the start-up settings and definitions, if there are any.
func (n *Node) applyDefinitions(ctx context.Context) error {
	if err := n.settleVisitorRetentions(ctx, n.config.Retention.Keep); err != nil {
		return err
	}
	listed, err := n.Control().ListChannels(ctx, n.actor(), catalog.ChannelResource())
	if err != nil {
		return err
	}
	if !listed.Empty() {
		n.revision = listed.Revision
	}
	documents := n.config.Documents
	if documents == nil {
		return nil
	}
	plan, err := n.applyAtStart(ctx, documents)
	if err != nil && n.blockedByStored(ctx, documents, err) {
		n.applyBlocked.Store(true)
		n.log.Error("the start-up definitions were not applied; serving the stored ones", "alarm", alarmApplyBlocked, "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	change := &plan.Definitions
	n.revision = change.Revision
	n.log.Info("audiences applied", "revision", change.Revision, "added", len(change.Added),
		"changed", len(change.Changed), "removed", len(change.Removed), "unchanged", len(change.Unchanged))
	return nil
}

// applyAtStart applies documents without a confirmation prompt, so it saves the result of each
// measurement that it ends.
func (n *Node) applyAtStart(ctx context.Context, documents *control.Documents) (*control.Plan, error) {
	svc, actor := n.Control(), n.actor()
	for attempt := 1; ; attempt++ {
		r := &control.Request{Documents: documents, Prune: n.config.Prune, KeepCampaigns: n.config.KeepCampaigns, Confirm: n.reviewAtStart}
		plan, err := svc.Apply(ctx, actor, r)
		if control.CodeOf(err) != control.CodeConflict || attempt == startAttemptsMax {
			return plan, err
		}
	}
}

func (n *Node) reviewAtStart(ctx context.Context, plan *control.Plan) error {
	past, _ := n.Control().ReviewHistory(ctx, plan) // advice must not prevent a start
	for _, l := range past.Losses {
		n.log.Warn("the start-up definitions discard imported events", "definition", l.Key, "problem", l.Problem, "remedy", l.Remedy)
	}
	for _, name := range plan.DeletedCampaigns() {
		n.log.Warn("the start-up definitions delete a campaign that was launched outside them; --keep-campaigns spares it", "campaign", name)
	}
	if plan.Documents.Costly() {
		for _, d := range celfunc.BeyondLimits(plan.Documents.Definitions) {
			n.log.Warn("an unchanged start-up definition is beyond a limit", "place", d.Place.String(), "problem", d.Message, "remedy", d.Remedy)
		}
	}
	for _, d := range past.Discards {
		n.log.Warn("the start-up definitions discard history", "definition", d.Key, "problem", d.Problem)
	}
	for _, d := range destination.Drops(ctx, n.conn, plan) {
		n.log.Warn("the start-up definitions drop transitions", "destination", d.Destination, "problem", d.Problem)
	}
	return n.saveEndedMeasurements(ctx, plan)
}

func (n *Node) saveEndedMeasurements(ctx context.Context, plan *control.Plan) error {
	for _, key := range plan.EndsMeasurements {
		report, err := funnel.Lift(ctx, n.conn, key, nil)
		if err == nil {
			err = measure.SaveEnded(ctx, n.conn, report, plan.Definitions.Revision)
		}
		if err == nil {
			n.log.Warn("the start-up definitions end a measurement; `usher lift --ended` shows its result", "audience", key, "result", report.Summary)
			continue
		}
		if edit, _ := n.conn.Definitions().LastEdit(ctx); edit > plan.Definitions.Revision {
			return bus.ErrConflict // a node that starts at the same time has ended it
		}
		return control.Refusef(control.CodeInUse, "the result of the measurement of %s cannot be saved: %w", key, err)
	}
	return nil
}

// blockedByStored reports whether documents were refused because of other stored resources,
// and not for a mistake of their own. Exiting would then repeat at every start.
func (n *Node) blockedByStored(ctx context.Context, documents *control.Documents, refusal error) bool {
	code := control.CodeOf(refusal)
	if code != control.CodeDefinition && code != control.CodeLimit {
		return code == control.CodeInUse
	}
	references := documents.References()
	for _, key := range references {
		past, err := n.conn.Definitions().Versions(ctx, key, 0, 1)
		if err != nil {
			return false
		}
		if len(past.Versions) == 0 && past.Next == 0 {
			return false // it never existed
		}
	}
	newest, err := n.conn.Definitions().Newest(ctx)
	return err == nil && newest > 0 && (len(references) > 0 || documents.CheckComplete() == nil)
}
