package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type applyFlags struct {
	connFlags
	dryRun bool
	prune  bool
	yes    bool
	count  bool
	asJSON bool
	wait   time.Duration
}

func newApply(term *terminal) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "apply FILE|DIR...",
		Short: "Create or update audiences",
		Long: `Apply the definitions in the given files and directories as one atomic revision.
If any document is invalid, all errors are listed and nothing changes.

Audiences that are not mentioned stay, unless --prune deletes them. Changing an
audience's key creates a new audience. Each affected user gets one transition
with cause rule_changed, which fires no trigger, also if hold_for or held delays
it. The files may also define attributes, entities and resources, such as
destinations. --prune deletes resources only of the kinds that they define.

apply first previews how many users would enter and exit each audience. It asks
for confirmation if more than a tenth of the members would exit, if it would
overwrite a concurrent change, or if an edit of holdout or goal would end a
measurement, whose result it prints. It also asks before it deletes an entity,
or declares one whose prefix existing users have; --yes confirms all of these.
It returns when the revision is active on every partition and its transitions
are stored.

A new condition knows only the retained log. apply reports those whose window
reaches further back; see usher import. If the missing events would put users
into an audience, it asks on a terminal, and otherwise only warns. So it does if
an edit discards imported events, and names the import to repeat.

With --json, each line has the counts members (before the change), enter and
leave. They are null with --count=false, for an unchanged audience, and for an
installation's first audiences. delayed, if present, is the part of enter that
must wait first. Lines for anything but an audience have kind and name in place
of audience.

Likely mistakes are reported as warnings, as by usher validate, including
conditions that no recent event satisfies.`,
		Example: `  usher apply audiences/
  usher apply high-intent.yaml --dry-run
  usher apply audiences/ --prune --json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return apply(cmd.Context(), term, flags, args)
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.dryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&flags.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&flags.count, "count", true, "preview entries and exits first; --count=false skips the preview")
	f.BoolVar(&flags.prune, "prune", false, "delete audiences that the given files do not define")
	f.BoolVar(&flags.asJSON, "json", false, "print one JSON object per audience")
	f.DurationVar(&flags.wait, "wait", time.Hour, "how long to wait until the change is active and its transitions are stored; 0 does not wait")
	return cmd
}

func apply(ctx context.Context, term *terminal, flags applyFlags, paths []string) error {
	documents, err := readDocuments(ctx, term, paths)
	if err != nil {
		return err
	}
	warnings, err := documents.warnings(ctx, term, audience.SessionIdle)
	if err != nil {
		return err
	}
	sayWarnings(term, warnings)
	if flags.prune {
		if err := documents.checkPrunable(); err != nil {
			return err
		}
	}
	return flags.withControl(ctx, term, func(svc *control.Service) error {
		documents.warnOfLog(ctx, term, svc.Conn())
		review := &applyReview{term: term, conn: svc.Conn(), svc: svc, documents: documents, flags: &flags}
		request := &control.Request{Documents: documents.parsed, Prune: flags.prune, DryRun: flags.dryRun, ReservePrefixes: true} // review asks
		request.Run = func(ctx context.Context, doing string, step func() (*control.Plan, error)) (*control.Plan, error) {
			return withProgress(ctx, term, doing, step)
		}
		request.Confirm = review.confirm
		plan, err := svc.Apply(ctx, cliActor(), request)
		if err != nil {
			if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
				term.say("nothing was changed")
			}
			return err
		}
		if err := printChange(term, plan, review.forecast, flags.asJSON); err != nil {
			return err
		}
		sayHowDestinationsStart(term, documents.parsed, plan)
		if flags.dryRun {
			term.say("dry run: nothing was changed")
			return nil
		}
		return awaitRevision(ctx, term, svc.Conn(), &plan.Definitions, flags.wait)
	})
}

// warnOfLog prints the warnings that need the recorded log, if it can be read.
func (d *documents) warnOfLog(ctx context.Context, term *terminal, conn *bus.Conn) {
	if short, err := backtest.CheckBackfill(ctx, conn, d.definitions, time.Now()); err == nil {
		sayWarnings(term, d.sorted(short))
	}
	if unseen, events, err := backtest.CheckRecent(ctx, conn, d.definitions, time.Now()); err == nil && len(unseen) > 0 {
		sayWarnings(term, d.sorted(unseen))
		term.say("checked against %s from the last %.0f hours", count(events, "event"), backtest.RecentWindow.Hours())
	}
}

// applyReview shows a plan's effect, and asks for confirmation before a risky plan is stored.
type applyReview struct {
	term      *terminal
	conn      *bus.Conn
	svc       *control.Service
	documents *documents
	flags     *applyFlags

	forecast   *recorded.Forecast // of the latest plan; nil if nothing was counted
	concurrent int                // how many concurrent changes were reported
}

func (r *applyReview) confirm(ctx context.Context, plan *control.Plan) error {
	concerns := reviewHistory(ctx, r.term, r.svc, plan, r.flags.asJSON)
	concerns = append(concerns, entityConcerns(r.term, plan)...)
	if pruned := slices.DeleteFunc(slices.Clone(plan.Resources), func(item control.Item) bool { return item.Change != control.Removed }); len(pruned) > 0 {
		concerns = append(concerns, listedItems(pruned)+" would be deleted")
	}
	if recreated := r.svc.Recreated(plan); len(recreated) > 0 && r.term.interactive() && !r.flags.asJSON {
		concerns = append(concerns, listedItems(recreated)+" would overwrite newer values")
	}
	if ended := plan.EndsMeasurements; len(ended) > 0 {
		sayEndedMeasurements(ctx, r.term, r.conn, ended)
		concerns = append(concerns, "the lift result of "+listed(ended)+" would be discarded")
	}
	if !r.flags.count {
		r.reviewDestinations(ctx, plan)
		return r.ask(ctx, concerns)
	}
	if newer := plan.Concurrent[r.concurrent:]; len(newer) > 0 {
		r.term.say("%s changed concurrently; nothing was applied yet, recomputing the preview", listedItems(newer))
		r.concurrent = len(plan.Concurrent)
	}
	if replaced := plan.Overwrites(); len(replaced) > 0 {
		concerns = append(concerns, "this would overwrite a concurrent change to "+listedItems(replaced)+" just now")
	}
	emptying, err := r.preview(ctx, &plan.Definitions)
	if err != nil {
		return err
	}
	r.reviewDestinations(ctx, plan)
	if len(emptying) > 0 {
		concerns = append(concerns, "more than a tenth of the members of "+listed(emptying)+" would exit")
	}
	return r.ask(ctx, concerns)
}

// entityConcerns warns about the entities that a plan deletes or lays over users, and returns the reasons to ask.
func entityConcerns(term *terminal, plan *control.Plan) (concerns []string) {
	for _, taken := range plan.TakenPrefixes {
		term.say("warning: %s", taken)
		concerns = append(concerns, "existing users would become keys of entity "+taken.Entity)
	}
	for _, name := range plan.Entities(control.Removed) {
		concerns = append(concerns, "the traits and history of entity "+name+" would be deleted")
	}
	return concerns
}

func (r *applyReview) ask(ctx context.Context, concerns []string) error {
	if len(concerns) == 0 || r.flags.dryRun || r.flags.yes {
		return nil
	}
	r.term.say("%s. Continue? [y/N]", strings.Join(concerns, ", and "))
	yes, err := r.term.readYes(ctx)
	if err == nil && !yes {
		return usagef("nothing was changed; pass --yes to confirm")
	}
	return err
}

// preview prints entries and exits, and returns the audiences that would lose many members.
func (r *applyReview) preview(ctx context.Context, change *bus.Change) ([]membership.AudienceKey, error) {
	r.forecast = nil
	if change.Empty() || change.Revision == 0 { // before the first revision there are no members
		return nil, nil
	}
	forecast, err := r.impact(ctx, change)
	if errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, context.DeadlineExceeded) {
		r.term.say("cannot preview entries and exits: %v", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r.forecast = forecast
	audiences := slices.DeleteFunc(changedAudiences(change), func(key membership.AudienceKey) bool { return control.RefOf(key).Kind != control.KindAudience })
	return sayForecast(r.term, forecast, audiences), nil
}

func listedItems(items []control.Item) string {
	names := make([]membership.AudienceKey, len(items))
	for i, item := range items {
		names[i] = membership.AudienceKey(item.Ref().String())
	}
	return listed(names)
}

// changeLine is the --json form of one item of a change.
type changeLine struct {
	Audience string `json:"audience,omitempty"` // the name, if it is an audience
	Kind     string `json:"kind,omitempty"`     // set for anything but an audience
	Name     string `json:"name,omitempty"`
	Change   string `json:"change"` // added changed removed unchanged
	Version  uint64 `json:"version"`
	Revision uint64 `json:"revision"`
	// Members is the size before the change. Enter and Leave are the users that it moves. All are null
	// without an impact preview.
	Members *int `json:"members"`
	Enter   *int `json:"enter"`
	Leave   *int `json:"leave"`
	Delayed int  `json:"delayed,omitempty"` // the part of Enter that must wait first
}

// printChange lists the changed items, then the unchanged ones. The impact preview may be nil.
func printChange(term *terminal, plan *control.Plan, counted *recorded.Forecast, asJSON bool) error {
	signs := map[string]string{control.Added: "+", control.Changed: "~", control.Removed: "-", control.Unchanged: "="}
	for _, item := range plan.Items() {
		if !asJSON {
			term.print("%s %-*s %-9s version %d", signs[item.Change], audienceWidth, item.Ref(), item.Change, item.Version)
			continue
		}
		line := changeLine{Change: item.Change, Version: item.Version, Revision: plan.Definitions.Revision}
		if item.Kind == control.KindAudience {
			line.Audience = item.Name
		} else {
			line.Kind, line.Name = item.Kind, item.Name
		}
		if counted != nil && line.Audience != "" {
			f := counted.Moves(membership.AudienceKey(item.Name))
			line.Members, line.Enter, line.Leave, line.Delayed = &f.Members, &f.Enter, &f.Leave, f.Delayed
		}
		if err := term.object(line); err != nil {
			return err
		}
	}
	return nil
}

// awaitRevision waits until every partition has stored the revision's transitions.
// If no node is running, it says so and returns.
func awaitRevision(ctx context.Context, term *terminal, conn *bus.Conn, change *bus.Change, limit time.Duration) error {
	revision := change.Revision
	if limit <= 0 {
		term.say("revision %d is stored", revision)
		return nil
	}
	start := time.Now()
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	status, err := awaitApplied(waiting, term, conn, change)
	switch {
	case err == nil && !status.InForce(revision):
		term.say("stopped on %s after %s; earlier edits are still being backfilled, and become active with revision %d",
			count(len(status.Partitions), "partition"), shortDuration(time.Since(start)), revision)
		return nil
	case err == nil:
		term.say("revision %d active on %s after %s", revision,
			count(len(status.Partitions), "partition"), shortDuration(time.Since(start)))
		return nil
	case errors.Is(err, node.ErrNobody):
		term.say("revision %d is stored; no node is running, so it takes effect when one starts", revision)
		return nil
	case errors.Is(err, nats.ErrPermissionViolation):
		return fmt.Errorf("revision %d is stored, but its status is unavailable: %w", revision, err)
	case ctx.Err() != nil:
		term.say("revision %d is stored; the nodes will activate it in the background", revision)
		return ctx.Err()
	default:
		return fmt.Errorf("revision %d is stored, but was not applied on every partition within %v; see `usher status`", revision, limit)
	}
}
