package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Result lists the changes that a request would make or, after it was stored, has made.
type Result struct {
	Revision uint64         `json:"revision" doc:"The newest revision of the definitions."`
	Items    []control.Item `json:"items" doc:"Everything that the request names or changes."`
	Ahead    bool           `json:"ahead,omitempty" doc:"The change only pauses or deletes, and takes effect before a running backfill ends."`
	Joined   []string       `json:"joined,omitempty" doc:"The added destinations that get the transitions of an earlier change, as KIND/NAME."`
}

func resultOf(plan *control.Plan) Result {
	r := Result{Revision: plan.Definitions.Revision, Items: plan.Items(), Ahead: plan.Definitions.Ahead}
	for _, ref := range plan.Joined {
		r.Joined = append(r.Joined, ref.String())
	}
	return r
}

// Changes returns the items that are added, changed or removed.
func (r *Result) Changes() []control.Item {
	return slices.DeleteFunc(slices.Clone(r.Items), func(item control.Item) bool { return item.Change == control.Unchanged })
}

// Has reports whether an object has one kind of change, such as [control.Added].
func (r *Result) Has(ref control.Ref, change string) bool {
	return slices.ContainsFunc(r.Items, func(item control.Item) bool { return item.Ref() == ref && item.Change == change })
}

// Definitions returns the keys of the definitions that are added, changed or removed.
func (r *Result) Definitions() (keys []membership.AudienceKey) {
	for _, item := range r.Changes() {
		if key, ok := item.Ref().Key(); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// Resources returns the resources with one kind of change.
func (r *Result) Resources(change string) []control.Item {
	return slices.DeleteFunc(slices.Clone(r.Items), func(item control.Item) bool {
		_, isDefinition := item.Ref().Key()
		return isDefinition || item.Change != change
	})
}

// Stored returns the argument of [Installation.AwaitChange].
func (r *Result) Stored() *bus.Change { return &bus.Change{Revision: r.Revision, Ahead: r.Ahead} }

// Plan is a [Result] with everything that its author should know before it is stored.
type Plan struct {
	ID string `json:"id" doc:"Identifies the revision and the items."`
	Result

	Differences []Difference   `json:"differences,omitempty" doc:"The changed fields, if they were requested."`
	Concurrent  []control.Item `json:"concurrent,omitempty" doc:"The changes by others since the revision in since."`

	Stops    []membership.AudienceKey `json:"stops,omitempty" doc:"The audiences that the change pauses or deletes, if it does nothing else."`
	Referred bool                     `json:"referred,omitempty" doc:"Other definitions refer to the audiences in stops."`
	Cancels  bool                     `json:"cancels,omitempty" doc:"The change only undoes edits that are still being backfilled."`

	Reactivates      []membership.AudienceKey `json:"reactivates,omitempty" doc:"The paused audiences that become active."`
	Unpruned         []control.Item           `json:"unpruned,omitempty" doc:"The resources that prune leaves, because the files have none of their kind."`
	Recreated        []control.Item           `json:"recreated,omitempty" doc:"The added resources that lack the state of a deleted one."`
	Reloaded         []control.Item           `json:"reloaded,omitempty" doc:"The syncs whose next run is imported as a whole."`
	TakenPrefixes    []TakenPrefix            `json:"takenPrefixes,omitempty" doc:"The added entities whose prefix existing users have."`
	EndsMeasurements []membership.AudienceKey `json:"endsMeasurements,omitempty" doc:"The audiences whose lift results are discarded."`

	Drops []destination.Drop `json:"drops,omitempty" doc:"The destinations that lose pending transitions or dead letters."`

	Launched []Campaign `json:"launched,omitempty" doc:"With prune, the campaigns that were launched outside the files."`
	Spared   string     `json:"spared,omitempty" doc:"As YAML, the stored definitions that keepCampaigns spares."`

	Incomplete      []history.Condition `json:"incomplete,omitempty" doc:"The new conditions whose history does not cover their window."`
	DiscardsImports []history.Loss      `json:"discardsImports,omitempty"`
	DiscardsHistory []history.Discard   `json:"discardsHistory,omitempty" doc:"The conditions whose history from before the retained log is discarded."`
	HistoryError    string              `json:"historyError,omitempty" doc:"Why incomplete and discardsImports are unknown."`

	LogWarnings  []Warning `json:"logWarnings,omitempty" doc:"Likely mistakes that the recorded events show."`
	RecentEvents int       `json:"recentEvents,omitempty" doc:"How many recent events were checked, if some condition matched none."`

	FailingTests []Warning `json:"failingTests,omitempty" doc:"The tests in the files that fail after the change, and a note if some were not run."`

	FalsePremises []audience.Premise `json:"falsePremises,omitempty" doc:"What findings may assume, but is not so in this installation."`

	FitWarnings []Warning         `json:"fitWarnings,omitempty" doc:"Disagreements with stored definitions and resources."`
	Addresses   []control.Address `json:"addresses,omitempty" doc:"The required addresses of the changed audiences and destinations."`
	Triggers    []control.Trigger `json:"triggers,omitempty" doc:"The triggers that skip the entries which the change causes."`
	Addressed   string            `json:"addressed,omitempty" doc:"As YAML, the stored audiences of addresses and announcements that the files lack."`
	FitError    string            `json:"fitError,omitempty" doc:"Why fitWarnings and addresses are unknown."`

	control.Timing
}

// TakenPrefix is the JSON form of [control.TakenPrefix].
type TakenPrefix struct {
	Entity  string             `json:"entity"`
	Example membership.UserKey `json:"example"`
}

// Warning is a likely mistake.
type Warning struct {
	Text string `json:"text" doc:"With its place, excerpt and remedy."`
	Note bool   `json:"note,omitempty" doc:"It needs no change."`

	Place   string `json:"place,omitempty" doc:"As FILE:LINE:COLUMN."`
	Message string `json:"message,omitempty" doc:"The problem alone."`
	Remedy  string `json:"remedy,omitempty"`
}

// Warnings converts diagnostics.
func Warnings(found audience.Diagnostics) (all []Warning) {
	for _, d := range found {
		bare := audience.Diagnostic{Message: d.Message, Nearest: d.Nearest, Remedy: d.Remedy}
		message, remedy, _ := strings.Cut(bare.String(), "\n  ")
		all = append(all, Warning{Text: d.String(), Note: d.Note, Place: d.Place.String(), Message: message, Remedy: remedy})
	}
	return all
}

// Overwrites returns the changes that replace a concurrent one.
func (p *Plan) Overwrites() []control.Item {
	return (&control.Plan{Resources: p.Items, Concurrent: p.Concurrent}).Overwrites()
}

// planID changes whenever a request's effect does: the last edit stands for all definitions, and the items
// have the versions of the resources.
func planID(plan *control.Plan) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %v", plan.Definitions.LastEdit(), plan.Items()))
	return hex.EncodeToString(sum[:16])
}

// describe adds the advice to a plan that is not stored yet. Checks of history, the log and destinations may
// fail without preventing the change.
func (d *Direct) describe(ctx context.Context, r *Request, planned *control.Plan) (*Plan, error) {
	plan := &Plan{
		ID: planID(planned), Result: resultOf(planned), Concurrent: planned.Concurrent, Recreated: d.svc.Recreated(planned),
		EndsMeasurements: planned.EndsMeasurements, Reloaded: d.svc.Reloaded(planned),
	}
	for _, taken := range planned.TakenPrefixes {
		plan.TakenPrefixes = append(plan.TakenPrefixes, TakenPrefix(taken))
	}
	plan.Stops, plan.Referred = planned.Definitions.Stops()
	plan.Cancels = planned.Definitions.Cancels()
	plan.Drops = destination.Drops(ctx, d.conn, planned)
	past, err := d.svc.ReviewHistory(ctx, planned)
	if err != nil {
		plan.HistoryError = err.Error()
	}
	plan.Incomplete = past.Gaps
	plan.DiscardsImports = past.Losses
	plan.DiscardsHistory = past.Discards
	if r.Documents == nil {
		return plan, ctx.Err()
	}
	readsData := len(r.Documents.Definitions) > 0 || len(r.Documents.PersonalHours()) > 0
	if len(plan.Stops) == 0 && !plan.Cancels && readsData { // a large log takes seconds, and a stop must not wait
		d.checkLog(ctx, planned.Documents, plan)
	}
	if len(plan.Stops) == 0 && !plan.Cancels {
		if found, err := d.svc.TwoSourceWarnings(ctx, planned); err == nil {
			plan.LogWarnings = append(plan.LogWarnings, Warnings(planned.Documents.Sorted(found))...)
		}
	}
	d.checkFit(ctx, planned, plan)
	plan.FailingTests = Warnings(planned.Documents.Sorted(d.svc.FailingTests(ctx, planned)))
	plan.FalsePremises = d.svc.FalsePremises(ctx, planned)
	if err := d.compare(ctx, r, planned.Documents.Definitions, plan); err != nil {
		return nil, err
	}
	if r.Prune {
		plan.describeLaunched(&planned.Launched)
		if plan.Unpruned, err = d.unpruned(ctx, r.Documents); err != nil {
			return nil, err
		}
		plan.Unpruned = slices.DeleteFunc(plan.Unpruned, plan.launched)
	}
	return plan, ctx.Err()
}

func (d *Direct) checkLog(ctx context.Context, documents *control.Documents, plan *Plan) {
	keys := plan.Definitions()
	changed := slices.DeleteFunc(slices.Clone(documents.Definitions), func(def *audience.Definition) bool { return !slices.Contains(keys, def.Audience) })
	if short, err := backtest.CheckBackfill(ctx, d.conn, changed, time.Now()); err == nil {
		plan.LogWarnings = Warnings(documents.Sorted(short))
	}
	unseen, events, err := backtest.CheckRecent(ctx, d.conn, documents.Definitions, time.Now(), documents.PersonalHours()...)
	if err != nil {
		return
	}
	noteAbsences(unseen, events)
	unseen = documents.WithoutSupplied(unseen, func(ref control.Ref) bool { return !plan.Has(ref, control.Unchanged) })
	history.AddEditLosses(ctx, d.conn, documents.Definitions, unseen)
	unseen = documents.Applicable(unseen, plan.Changes(), nil)
	if len(unseen) > 0 {
		plan.LogWarnings, plan.RecentEvents = append(plan.LogWarnings, Warnings(documents.Sorted(unseen))...), events
	}
}

// typicalEventsMin is the number of recent events from which a missing name suggests a mistake. On a new
// installation, definitions usually come before their events.
const typicalEventsMin = 1000

// noteAbsences makes notes of the warnings about missing events and traits, if there are few events of any kind.
func noteAbsences(found audience.Diagnostics, events int) {
	for i := range found {
		if found[i].Premise == audience.LogIsTypical && events < typicalEventsMin {
			found[i].Note = true
		}
	}
}

func (d *Direct) checkFit(ctx context.Context, planned *control.Plan, plan *Plan) {
	review, err := d.svc.Review(ctx, planned)
	if err != nil {
		plan.FitError = err.Error()
		return
	}
	plan.FitWarnings = Warnings(append(review.Warnings, d.missingSecrets(ctx, planned.Documents)...))
	plan.Triggers, plan.Timing = review.Triggers, review.Timing
	changed, changes := plan.Definitions(), plan.Changes()
	plan.Addresses = slices.DeleteFunc(review.Addresses, func(a control.Address) bool {
		audienceChanges := slices.Contains(changed, a.Audience)
		destinationChanges := slices.ContainsFunc(changes, func(item control.Item) bool {
			return item.Kind == catalog.Kind && item.Name == a.Destination
		})
		affected := audienceChanges || destinationChanges
		return !a.Required || !affected
	})
	var counted []membership.AudienceKey
	for _, a := range plan.Addresses {
		counted = append(counted, a.Audience)
	}
	for _, a := range plan.Announcements {
		counted = append(counted, a.Audience)
	}
	var stored []*audience.Definition
	for _, key := range counted {
		if def := review.Definitions[key]; !slices.Contains(planned.Documents.Definitions, def) && !slices.Contains(stored, def) {
			stored = append(stored, def)
		}
	}
	plan.Addressed = Text(stored)
}

// missingSecrets warns of references to secrets that are not stored. It returns nothing if they cannot be listed,
// or if the caller may not list them.
func (d *Direct) missingSecrets(ctx context.Context, documents *control.Documents) (found audience.Diagnostics) {
	refers := func(doc *control.Document) bool { return len(secret.NamesIn(doc.Spec.JSON)) > 0 }
	if control.Restricted(ctx) || !slices.ContainsFunc(documents.Resources, refers) {
		return nil
	}
	stored, err := secret.NewStore(d.conn, secret.Keys{}).List(ctx)
	if err != nil {
		return nil //nolint:nilerr // the plan is valid without this warning
	}
	for _, doc := range documents.Resources {
		flag := "--host HOST"
		if doc.Kind == syncs.Kind {
			flag = "--connection"
		}
		for _, name := range secret.NamesIn(doc.Spec.JSON) {
			if !slices.ContainsFunc(stored, func(info secret.Info) bool { return info.Name == name }) {
				found = append(found, audience.Diagnostic{
					Place:   doc.Place,
					Message: fmt.Sprintf("%s %s cannot work until %s is stored", doc.Kind, doc.Name, secret.Reference(name)),
					Remedy:  fmt.Sprintf("store it with `usher secrets set %s %s`", name, flag),
				})
			}
		}
	}
	return documents.Sorted(found)
}

func (d *Direct) unpruned(ctx context.Context, documents *control.Documents) (kept []control.Item, err error) {
	stored, err := d.svc.AllResources(ctx)
	for _, r := range stored {
		if !slices.ContainsFunc(documents.Resources, func(doc *control.Document) bool { return doc.Kind == r.Kind }) {
			kept = append(kept, control.Item{Kind: r.Kind, Name: r.Name, Version: r.Version})
		}
	}
	return kept, err
}

// ChangedSince returns the definitions that have changed after a revision.
func (d *Direct) ChangedSince(ctx context.Context, revision uint64) ([]control.Item, error) {
	newer, err := d.conn.Definitions().Since(ctx, revision)
	return (&control.Plan{Definitions: newer}).Changes(), err
}
