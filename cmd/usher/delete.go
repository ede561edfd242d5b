package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/membership"
)

func newDelete(term *terminal) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "delete AUDIENCE...",
		Short: "Delete audiences, channels, destinations or syncs",
		Long: `Delete audiences in one atomic revision. If one does not exist, none is deleted.
Each member exits with cause rule_changed. The command asks for confirmation if
there are members, and on a terminal also if imported events, or a destination's
pending transitions or dead letters, would be lost.

Give other definitions as KIND:NAME, such as attribute:NAME or model:NAME, and a
resource as KIND/NAME. Deleting an entity also asks, because its keys lose their
state. Unless you set --wait, only time without progress counts toward it.`,
		Example: `  usher delete high-intent
  usher delete spring-sale summer-sale --yes --json
  usher delete destination/reminder`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.wait.renewed = !cmd.Flags().Changed("wait")
			return flags.withInstallation(cmd.Context(), term, func(in admin.Installation) error { return deleteNamed(cmd.Context(), term, in, &flags, args) })
		},
	}
	flags.addTargetFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&term.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per audience")
	f.DurationVar(&flags.wait.Duration, "wait", 10*time.Second, "how long to wait for the change to become active; 0 does not wait")
	return cmd
}

func deleteNamed(ctx context.Context, term *terminal, in admin.Installation, flags *applyFlags, names []string) error {
	request := &admin.Request{Delete: names}
	var audiences []membership.AudienceKey
	for _, name := range names {
		if ref := control.ParseRef(name); ref.Kind == control.KindAudience {
			audiences = append(audiences, membership.AudienceKey(ref.Name))
		}
	}
	var leaving *recorded.Forecast
	asked := false
	request.Confirm = func(ctx context.Context, plan *admin.Plan) (err error) {
		if asked {
			return nil
		}
		asked = true
		concerns := append(reviewHistory(term, plan), entityConcerns(term, plan)...)
		concerns = append(concerns, reviewDrops(term, plan)...)
		if len(audiences) == 0 {
			return (&applyReview{term: term, flags: flags}).ask(ctx, concerns)
		}
		sayEndedMeasurements(ctx, term, in, plan.EndsMeasurements)
		leaving, err = confirmDelete(ctx, term, in, audiences, len(concerns)+len(plan.EndsMeasurements) > 0)
		return err
	}
	loaders := modelSyncs(ctx, in, names)
	plan, err := in.Apply(ctx, request)
	if control.CodeOf(err) == control.CodeNotFound {
		return &remedyError{err, "nothing was deleted; `usher get` lists the audiences, and `usher destinations list` the destinations"}
	}
	if err != nil {
		return err
	}
	for _, item := range plan.Resources(control.Removed) {
		if loaders[item.Ref()] != "" { // its state is the model's
			continue
		}
		if kind, err := resourceKinds().Find(item.Kind); err == nil && kind.RecreationRisk != "" {
			term.say("the state of %s is deleted too; if you apply it again, under any name, %s", item.Ref(), kind.RecreationRisk)
		}
	}
	if err := printChange(term, plan, leaving); err != nil || len(plan.Definitions()) == 0 {
		return err
	}
	return awaitRevision(ctx, term, in, plan.Stored(), flags.wait.of(plan))
}

// confirmDelete reports how many members would exit, and asks for confirmation unless there are none and no
// results are lost. If no node can count the members, it also asks, and the forecast is nil.
func confirmDelete(ctx context.Context, term *terminal, in admin.Installation, keys []membership.AudienceKey, loses bool) (*recorded.Forecast, error) {
	leaving, err := countMembers(ctx, in, keys)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	all := 0
	if err != nil {
		term.say("member counts are unavailable: %v", err)
	} else {
		for _, key := range keys {
			n := leaving.Audiences[key].Members
			all += n
			if n > 0 {
				sayMoves(term, key, *leaving.Audiences[key])
			}
		}
	}
	if err == nil && all == 0 && !loses {
		return leaving, nil
	}
	return leaving, term.confirm(ctx, "delete "+listed(keys)+"?", "nothing was deleted")
}

// modelSyncs returns the models that the syncs among some names load.
func modelSyncs(ctx context.Context, in admin.Installation, names []string) map[control.Ref]string {
	models := make(map[control.Ref]string)
	for _, name := range names {
		ref := control.ParseRef(name)
		if ref.Kind != syncs.Kind {
			continue
		}
		listing, err := in.List(ctx, &admin.Query{Name: ref.String(), Format: admin.JSON})
		if err != nil || len(listing.Documents) == 0 { // the deletion reports it
			continue
		}
		var document struct{ Model string }
		if json.Unmarshal([]byte(listing.Documents[0].Text), &document) == nil {
			models[ref] = document.Model
		}
	}
	return models
}
