package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type applyFlags struct {
	targetFlags
	fields bool // print the changed fields, with the entries and exits among them
	dryRun bool
	prune  bool
	count  bool
	wait   waitLimit

	keepCampaigns bool
	estimate      bool // a slow preview may end with an estimate
}

const applyHelp = `Apply the definitions in the given files and directories as one atomic revision.
If any document is invalid, all errors are listed and nothing changes.

Audiences that are not mentioned stay, unless --prune deletes them. Changing an
audience's key creates a new audience. Each affected user gets one transition
with cause rule_changed, which fires no trigger, also if hold_for or held delays
it. The files may also define attributes, entities and resources, such as
destinations. --prune deletes resources only of the kinds that they define,
and names those that it leaves. apply warns if it reactivates a paused audience.

--prune also deletes the campaigns that editors have launched, and names them.
--keep-campaigns spares those, with their audiences and measurements.

apply first previews how many users would enter and exit each audience. It asks
for confirmation if more than a tenth of the members would exit, if it would
overwrite a concurrent change, or if an edit of holdout or goal would end a
measurement, whose result it prints. It also asks before it deletes an entity,
or declares one whose prefix existing users have; --yes confirms all of these.
It returns when the revision is active on every partition and its transitions
are stored. Meanwhile it shows the progress, the remaining time, and when the
change is live for visitors. Unless you set --wait, only time without progress
counts toward that limit. To cancel a backfill, delete the audience or apply its
active version again. The apply that waits for it then exits with 1.

If counting takes over 4 seconds, the preview is an estimate from a sample, and
apply asks before it changes or deletes any definition. It is exact with
--count, and for such a change if there is neither a terminal nor --yes.

A new condition knows only the retained log. An edited one keeps its history if
it only gains event names, another threshold or a longer window. But a count
remembers only one event more than its threshold needs: a higher threshold, or
undoing a lower one, finds the others only in the log. apply lists the
changed definitions whose window reaches further back; see usher import. If the
missing events would put users into an audience, it asks on a terminal, and
otherwise only warns. So it does if an edit discards earlier history or pending
waits, which it counts, or imported events, whose import it names, and if it
drops a destination's pending transitions or dead letters, which it counts.

Before it stores an announcement, apply says about how many people qualify, and
which destinations will send. It asks on a terminal, and otherwise only warns.
It refuses a new start that has passed, and reports one that passes during the
backfill.

With --json, each line has the counts members (before the change), enter and
leave. They are null with --count=false, for an unchanged audience, and for an
installation's first audiences. delayed, if present, is the part of enter that
must wait first, and return the part of leave that may come back after a wait.
Lines for anything but an audience have kind and name in place of audience.
estimated is true if the counts are estimates.

Likely mistakes are reported as warnings, as by usher validate, including
conditions that no recent event satisfies. apply also runs the tests in the
files, and names each that fails. It then asks on a terminal, and otherwise
only warns.`

func newApply(term *terminal) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "apply FILE|DIR...",
		Short: "Create or update audiences, channels, destinations and syncs",
		Long:  applyHelp,
		Example: `  usher apply audiences/
  usher apply high-intent.yaml --dry-run
  usher apply audiences/ --prune --json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.wait.renewed = !cmd.Flags().Changed("wait")
			flags.estimate = !cmd.Flags().Changed("count")
			return planFiles(cmd.Context(), term, &flags, args, reportApplied)
		},
	}
	flags.addTargetFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.dryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&term.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&flags.count, "count", true, "preview entries and exits first; --count never estimates, and --count=false skips the preview")
	f.BoolVar(&flags.prune, "prune", false, "delete audiences that the given files do not define, except uploaded lists")
	f.BoolVar(&flags.keepCampaigns, "keep-campaigns", false, keepCampaignsUsage)
	f.BoolVar(&term.verbose, "verbose", false, verboseUsage)
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per audience")
	f.DurationVar(&flags.wait.Duration, "wait", time.Hour, "how long to wait until the change is active and its transitions are stored; 0 does not wait")
	return cmd
}

// planFiles reviews the change that some files make, stores it unless this is a dry run, and calls report.
func planFiles(ctx context.Context, term *terminal, flags *applyFlags, paths []string, report func(context.Context, *applyReview, *admin.Plan) error) error {
	documents, err := readChange(ctx, term, paths)
	if err != nil {
		return err
	}
	var conditional audience.Diagnostics // the plan shows which of these apply
	warn := sync.OnceValue(func() error {
		warnings, err := documents.warnings(ctx, term, audience.SessionIdle)
		conditional = sayUnconditional(term, warnings)
		return err
	})
	if !documents.parsed.Costly() { // linting compiles, so costly definitions wait until the plan has accepted them
		if err := warn(); err != nil {
			return err
		}
	}
	if flags.prune {
		if err := documents.checkPrunable(); err != nil {
			return err
		}
	}
	return flags.withInstallation(ctx, term, func(in admin.Installation) error {
		review := &applyReview{term: term, in: in, documents: documents, flags: flags}
		request := &admin.Request{Documents: documents.parsed, Prune: flags.prune, DryRun: flags.dryRun, Fields: flags.fields}
		request.Confirm = func(ctx context.Context, plan *admin.Plan) error {
			if err := warn(); err != nil {
				return err
			}
			sayWarnings(term, documents.parsed.Applicable(conditional, plan.Changes(), plan.FalsePremises))
			conditional = nil // a concurrent change repeats the plan
			return review.confirm(ctx, plan)
		}
		request.KeepCampaigns = flags.keepCampaigns
		request.Run = func(ctx context.Context, doing string, step func() (*control.Plan, error)) (*control.Plan, error) {
			return withProgress(ctx, term, doing, step)
		}
		plan, err := in.Apply(ctx, request)
		if err != nil {
			if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
				term.say("nothing was changed")
			}
			return err
		}
		return report(ctx, review, plan)
	})
}

func reportApplied(ctx context.Context, r *applyReview, plan *admin.Plan) error {
	if err := printChange(r.term, plan, r.forecast); err != nil {
		return err
	}
	sayHowDestinationsStart(r.term, r.documents.parsed, plan)
	if r.flags.dryRun {
		r.term.say("dry run: nothing was changed")
		return nil
	}
	err := awaitRevision(ctx, r.term, r.in, plan.Stored(), r.flags.wait.of(plan))
	if ctx.Err() == nil {
		sayMissedStarts(ctx, r.term, r.in, plan)
	}
	return err
}

// applyReview shows a plan's effect, and asks for confirmation before a risky plan is stored.
type applyReview struct {
	term      *terminal
	in        admin.Installation
	documents *documents
	flags     *applyFlags

	forecast   *recorded.Forecast // of the latest plan; nil if nothing was counted
	concurrent int                // how many concurrent changes were reported
	repeated   bool               // an earlier plan was shown
}

func (r *applyReview) confirm(ctx context.Context, plan *admin.Plan) error {
	if !r.repeated {
		r.repeated = true
		sayHours(r.term, r.documents.parsed, plan)
		sayLogWarnings(r.term, plan.LogWarnings)
		if plan.RecentEvents > 0 {
			r.term.say("checked against %s of the log; other events may still match these conditions", count(plan.RecentEvents, "event"))
		}
	}
	concerns := append(reviewHistory(r.term, plan), entityConcerns(r.term, plan)...)
	concerns = append(concerns, reviewDrops(r.term, plan)...)
	concerns = append(concerns, reviewTests(r.term, plan)...)
	sayUnintended(r.term, plan)
	if pruned := plan.Resources(control.Removed); len(pruned) > 0 {
		concerns = append(concerns, listedItems(pruned)+" would be deleted")
	}
	if len(plan.Recreated) > 0 && r.term.interactive() && !r.term.asJSON {
		concerns = append(concerns, listedItems(plan.Recreated)+" would overwrite newer values")
	}
	if len(plan.Reloaded) > 0 && r.term.interactive() && !r.term.asJSON {
		concerns = append(concerns, listedItems(plan.Reloaded)+" would lose the opt-ins since its last run")
	}
	if ended := plan.EndsMeasurements; len(ended) > 0 {
		sayEndedMeasurements(ctx, r.term, r.in, ended)
		concerns = append(concerns, "the lift result of "+listed(ended)+" would be discarded")
	}
	if !r.flags.count {
		concerns = append(concerns, r.reviewDestinations(ctx, plan)...)
		return r.ask(ctx, append(concerns, r.reviewDiscards(plan)...))
	}
	if newer := plan.Concurrent[r.concurrent:]; len(newer) > 0 {
		r.term.say("%s changed concurrently; nothing was applied yet, recomputing the preview", listedItems(newer))
		r.concurrent = len(plan.Concurrent)
	}
	if replaced := plan.Overwrites(); len(replaced) > 0 {
		concerns = append(concerns, "this would overwrite a concurrent change to "+listedItems(replaced)+" just now")
	}
	emptying, err := r.preview(ctx, plan)
	if err != nil {
		return err
	}
	concerns = append(concerns, r.reviewDiscards(plan)...)
	concerns = append(concerns, r.reviewDestinations(ctx, plan)...)
	return r.ask(ctx, append(concerns, exitConcerns(plan, r.forecast, emptying)...))
}

// reviewTests names the failing tests, and returns the reason to ask for confirmation. There is none in a script.
func reviewTests(term *terminal, plan *admin.Plan) (concerns []string) {
	sayPlanWarnings(term, plan.FailingTests)
	failing := slices.DeleteFunc(slices.Clone(plan.FailingTests), func(w admin.Warning) bool { return w.Note })
	if len(failing) == 0 || !term.interactive() || term.asJSON {
		return nil
	}
	return []string{count(len(failing), "test") + " would fail"}
}

// sayUnintended warns of the effects that the files do not show.
func sayUnintended(term *terminal, plan *admin.Plan) {
	for _, key := range plan.Reactivates {
		term.say("warning: %s is paused, and this change reactivates it\n  to keep it paused, add `status: paused` to its definition", key)
	}
	sayLaunched(term, plan)
	for _, item := range plan.Unpruned {
		term.say("warning: --prune neither deletes nor stops %s, because the files define no %s\n  `usher delete %[1]s` deletes it", item.Ref(), item.Kind)
	}
}

// entityConcerns warns about the entities that a plan deletes or lays over users, and returns the reasons to ask,
// which include deleted consents.
func entityConcerns(term *terminal, plan *admin.Plan) (concerns []string) {
	for _, taken := range plan.TakenPrefixes {
		term.say("warning: %s", control.TakenPrefix(taken))
		concerns = append(concerns, "existing users would become keys of entity "+taken.Entity)
	}
	for _, item := range plan.Items {
		if item.Kind == control.KindEntity && item.Change == control.Removed {
			concerns = append(concerns, "the traits and history of entity "+item.Name+" would be deleted")
		}
		if item.Kind == audience.KindConsent && item.Change == control.Removed {
			concerns = append(concerns, "pages could no longer withdraw the consent "+item.Name)
		}
	}
	return concerns
}

func (r *applyReview) ask(ctx context.Context, concerns []string) error {
	if len(concerns) == 0 || r.flags.dryRun {
		return nil
	}
	return r.term.confirm(ctx, strings.Join(concerns, ", and ")+". Continue?", "nothing was changed")
}

// preview prints entries and exits, and returns the audiences that would lose many members.
func (r *applyReview) preview(ctx context.Context, plan *admin.Plan) ([]membership.AudienceKey, error) {
	r.forecast = nil
	changed := plan.Definitions()
	if len(changed) == 0 || plan.Revision == 0 { // before the first revision there are no members
		return nil, nil
	}
	if plan.Cancels {
		r.term.say("this cancels the edit of %s, which is still being backfilled", listed(changed))
		return nil, nil
	}
	forecast, err := r.impact(ctx, plan)
	if errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, context.DeadlineExceeded) {
		r.term.say("cannot preview entries and exits: %v", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r.forecast = forecast
	if r.flags.fields {
		sayForecastBasis(r.term, forecast)
		return nil, nil
	}
	audiences := slices.DeleteFunc(changed, func(key membership.AudienceKey) bool { return control.RefOf(key).Kind != control.KindAudience })
	return sayForecast(r.term, plan, forecast, audiences), nil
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
	Return  int  `json:"return,omitempty"`  // the part of Leave that may enter again after a wait
	// Estimated is set if the counts come from a sample.
	Estimated bool `json:"estimated,omitempty"`
}

func newChangeLine(item control.Item, revision uint64, counted *recorded.Forecast) changeLine {
	line := changeLine{Change: item.Change, Version: item.Version, Revision: revision}
	if item.Kind != control.KindAudience {
		line.Kind, line.Name = item.Kind, item.Name
		return line
	}
	line.Audience = item.Name
	if counted != nil && (!counted.Partial || item.Change != control.Unchanged) {
		line.Estimated = counted.Rough
		f := counted.Moves(membership.AudienceKey(item.Name))
		line.Members = &f.Members
		line.Enter = &f.Enter
		line.Leave = &f.Leave
		line.Delayed = f.Delayed
		line.Return = f.Return
	}
	return line
}

func changeSign(change string) string {
	return map[string]string{control.Added: "+", control.Changed: "~", control.Removed: "-", control.Unchanged: "="}[change]
}

// printChange lists the changed items, then the unchanged ones. The impact preview may be nil.
func printChange(term *terminal, plan *admin.Plan, counted *recorded.Forecast) error {
	for _, item := range plan.Items {
		line := newChangeLine(item, plan.Revision, counted)
		if err := term.result(line, "%s %-*s %-9s version %d", changeSign(item.Change), audienceWidth, item.Ref(), item.Change, item.Version); err != nil {
			return err
		}
	}
	return nil
}

// awaitRevision waits until every partition has stored the revision's transitions.
// If no node is running, it says so and returns.
func awaitRevision(ctx context.Context, term *terminal, in admin.Installation, change *bus.Change, limit waitLimit) error {
	revision := change.Revision
	if limit.Duration <= 0 {
		term.say("revision %d is stored", revision)
		return nil
	}
	start := time.Now()
	say := serialized(term.say)
	stopAnnouncing := announceLive(ctx, say, in, revision)
	status, err := awaitApplied(ctx, say, in, change, limit)
	announced := stopAnnouncing()
	if err == nil && status.InForce(revision+1) {
		if err := checkNotCancelled(ctx, in, revision, limit.edits); err != nil {
			return err
		}
	}
	switch {
	case err == nil && !status.InForce(revision):
		term.say("stopped on %s after %s; any other pending edits become active with revision %d",
			count(len(status.Partitions), "partition"), shortDuration(time.Since(start)), revision)
		return nil
	case err == nil:
		text := fmt.Sprintf("revision %d active on %s after %s", revision, count(len(status.Partitions), "partition"), shortDuration(time.Since(start)))
		if announced && status.Applied() >= revision {
			text += ", and complete"
		}
		term.say("%s", text)
		if status.InForce(revision + 1) {
			term.say("a later change is active too; `usher get` lists the current versions")
		}
		return nil
	case errors.Is(err, node.ErrNobody):
		term.say("revision %d is stored; no node is running, so it takes effect when one starts", revision)
		return nil
	case errors.Is(err, nats.ErrPermissionViolation), errors.Is(err, admin.ErrToken), errors.Is(err, admin.ErrForbidden):
		return fmt.Errorf("revision %d is stored, but its status is unavailable: %w", revision, err)
	case ctx.Err() != nil:
		term.say("revision %d is stored; the nodes will activate it in the background", revision)
		return ctx.Err()
	default:
		return fmt.Errorf("revision %d is stored, but was not applied on every partition within %v; see `usher status`", revision, limit)
	}
}
