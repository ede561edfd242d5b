package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules"
)

// install checks everything that can refuse the node, and only then creates or changes the installation. It
// reports whether the installation has an older evaluation version.
func (n *Node) install(ctx context.Context) (upgrade bool, err error) {
	if err := n.conn.Definitions().CheckAge(ctx); errors.Is(err, bus.ErrTooOld) { // the next read reports or retries the others
		return false, err
	}
	evaluation, err := n.conn.Definitions().Evaluation(ctx)
	if err != nil && !errors.Is(err, bus.ErrNotInstalled) {
		return false, err
	}
	existing := evaluation != 0
	upgrade = existing && evaluation != rules.EvaluationVersion
	n.upgradeWait.needed = n.upgradeWait.needed || upgrade
	if err := n.checkAdmission(ctx); err != nil {
		return false, err
	}
	plan, err := n.planInstall(ctx)
	if err != nil {
		return false, err
	}
	if _, err := n.planRetention(ctx, plan, upgrade); err != nil {
		return false, err
	}
	if err := n.checkDefinitions(ctx); err != nil {
		return false, err
	}
	if err := n.changeNoActivity(ctx, plan); err != nil {
		return false, err
	}
	if n.installation, err = plan.Apply(ctx); err != nil {
		return false, err
	}
	if !existing {
		n.warnIfBlankIsOff()
	}
	return upgrade, n.storeSettings(ctx, plan, existing, upgrade)
}

// retentionChange is the installation's retention without and with the node's configuration.
type retentionChange struct {
	before, after bus.Retention
	revision      uint64 // of the stored retention; 0 if there is none
}

// planRetention completes the configured retention with the installation's, and checks it.
func (n *Node) planRetention(ctx context.Context, plan *bus.InstallPlan, upgrade bool) (retentionChange, error) {
	manifest, err := n.conn.Definitions().Manifest(ctx)
	noRevision := err == nil && manifest.Revision == 0
	if errors.Is(err, bus.ErrNotInstalled) || noRevision {
		manifest.ForgetAnonymous = plan.After.ForgetAnonymous
	} else if err != nil {
		return retentionChange{}, err
	}
	stored, revision, err := n.conn.Retention(ctx)
	if err != nil && !errors.Is(err, bus.ErrNotInstalled) {
		return retentionChange{}, err
	}
	if stored.ForgetExits == 0 && upgrade {
		stored.ForgetExits = bus.ForgetExitsUnknown
	}
	if stored.Keep == 0 && plan.Before.Partitions > 0 {
		// Each node of an older release had its own retention. Take the longest that can still be in use.
		started, startedErr := history.Retentions(ctx, n.conn)
		logged, loggedErr := plan.LoggedRetentions(ctx)
		if err := errors.Join(startedErr, loggedErr); err != nil {
			return retentionChange{}, err
		}
		for _, keep := range append(started, logged...) {
			if n.config.Retention.Keep == 0 {
				keep = max(keep, bus.KeepDefault) // which this node had
			}
			old := bus.Retention{Keep: keep, ForgetExits: bus.ForgetExitsUnknown}
			if old.Check(plan.After) == nil && old.CheckAnonymous(manifest.ForgetAnonymous) == nil {
				stored.Keep = max(stored.Keep, keep)
			}
		}
	}
	change := retentionChange{bus.Retention{}.Inherit(stored), n.config.Retention.Inherit(stored), revision}
	if n.config.CheckRetention != nil {
		if err := n.config.CheckRetention(change.after.Keep); err != nil {
			return change, err
		}
	}
	anonymous := max(cmp.Or(n.config.forgetAnonymous(), manifest.ForgetAnonymous), 0)
	return change, cmp.Or(change.after.Check(plan.After), change.after.CheckAnonymous(anonymous))
}

// storeRetention stores the retention, and makes it the node's.
func (n *Node) storeRetention(ctx context.Context, plan *bus.InstallPlan, upgrade bool) (retentionChange, error) {
	for {
		r, err := n.planRetention(ctx, plan, upgrade)
		changed := r.after.Keep != r.before.Keep || r.after.ForgetExits != r.before.ForgetExits
		if err == nil && r.after.Keep > r.before.Keep && !upgrade {
			// Visitors must outlive the log (rule 11), also if this node stops after the next write.
			err = n.settleVisitorRetentions(ctx, r.after.Keep)
		}
		if err == nil && (changed || r.revision == 0) {
			err = n.conn.SwapRetention(ctx, r.after, r.revision)
		}
		if !errors.Is(err, bus.ErrRecordChanged) {
			n.config.Retention = r.after
			return r, err
		}
	}
}

// storeSettings stores the name and the retention, and audits the changes to an existing installation.
func (n *Node) storeSettings(ctx context.Context, plan *bus.InstallPlan, existing, upgrade bool) error {
	audit := func(flag string, before, after any) {
		if !existing || before == after {
			return
		}
		// After the change, because a full audit log must not prevent a larger --max-storage.
		entry := &control.Entry{Action: "settings.edit", Detail: fmt.Sprintf("--%s %v, before %v", flag, after, before)}
		if err := n.Control().Record(ctx, n.actor(), entry); err != nil {
			n.log.Warn("a changed setting was not audited", "detail", entry.Detail, "err", err)
		}
	}
	audit("no-activity", fmt.Sprintf("%q", plan.Before.NoActivity), fmt.Sprintf("%q", n.installation.NoActivity))
	audit("replicas", plan.Before.Replicas, plan.After.Replicas)
	audit("max-storage", plan.Before.StorageBytesMax, plan.After.StorageBytesMax)
	if name := n.config.InstallationName; name != "" {
		stored, err := n.conn.SetName(ctx, name)
		if err != nil {
			return err
		}
		if stored {
			audit("installation", "no name", name)
		}
	}
	r, err := n.storeRetention(ctx, plan, upgrade)
	if err != nil {
		return err
	}
	audit("retention", r.before.Keep, r.after.Keep)
	if r.revision > 0 { // older releases did not record it
		audit("forget-exits", r.before.ForgetExits, r.after.ForgetExits)
	} else if existing {
		n.log.Warn("the retention now applies to all nodes; if it is wrong, restart with --retention", "retention", r.after.Keep.String())
	}
	if r.after.ForgetExits == bus.ForgetExitsUnknown {
		n.log.Warn("exits do not expire, because older releases did not record --forget-exits; restart the nodes with it (the default was 90d)")
	}
	if err := history.NoteRetention(ctx, n.conn, r.after.Keep); err != nil {
		n.log.Warn("the retention was not recorded, so reports of history may be wrong", "err", err)
	}
	return nil
}

// actor is the node in the audit log.
func (n *Node) actor() control.Actor {
	return control.Actor{Name: n.config.Name, Kind: "node", Via: control.ViaServe}
}
