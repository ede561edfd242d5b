package routes

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// textMax bounds the body of a request that carries definitions.
	textMax = 8 << 20
	// largeText is the size above which texts are validated one at a time.
	largeText = 64 << 10
)

func (r *controlRoutes) addDefinitions() {
	manage(r, &api.Route{
		ID: "list-definitions", Method: http.MethodGet, Path: "/v1/definitions", Scope: auth.Read,
		Summary: "List audiences and attributes",
	}, (*call).listDefinitions)
	manage(r, &api.Route{
		ID: "get-definition", Method: http.MethodGet, Path: "/v1/definitions/{key}", Scope: auth.Read,
		Summary: "Get a definition", Errors: []int{http.StatusNotFound},
	}, (*call).getDefinition)
	manage(r, &api.Route{
		ID: "apply-definitions", Method: http.MethodPost, Path: "/v1/definitions", Scope: auth.Edit,
		Summary: "Create or update definitions and resources", Errors: []int{http.StatusConflict}, BodyMax: textMax,
		Description: "Like `usher apply --yes`. If any document is invalid, nothing changes.",
	}, (*call).apply)
	manage(r, &api.Route{
		ID: "delete-definition", Method: http.MethodDelete, Path: "/v1/definitions/{key}", Scope: auth.Edit,
		Summary: "Delete a definition", Errors: []int{http.StatusNotFound, http.StatusConflict},
		Description: "The members of an audience exit.",
	}, (*call).deleteDefinition)
	manage(r, &api.Route{
		ID: "validate-definitions", Method: http.MethodPost, Path: "/v1/validate", Scope: auth.Read,
		Summary: "Check definitions and resources against the installation", Errors: []int{http.StatusConflict}, BodyMax: textMax,
		Description: "Invalid documents give status 200, with findings.",
	}, (*call).validate)
	r.addChanges()
}

type definitionSummary struct {
	Key     string `json:"key" doc:"An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME."`
	Kind    string `json:"kind" enum:"audience,attribute,entity,cap,consent,model"`
	Name    string `json:"name,omitempty" doc:"The display name."`
	Scope   string `json:"scope,omitempty" doc:"The entity to which an audience or attribute applies. Absent for users."`
	Version uint64 `json:"version"`

	Schedule *schedule.Status `json:"schedule,omitempty" doc:"The dates of an audience, within those of the one that it follows."`
}

func summarize(def *audience.Definition, version uint64) definitionSummary {
	return definitionSummary{Key: string(def.Audience), Kind: control.RefOf(def.Audience).Kind, Name: def.Name, Scope: def.Scope, Version: version}
}

type definitionList struct {
	Revision    uint64              `json:"revision"`
	Definitions []definitionSummary `json:"definitions" nullable:"false"`
	Next        string              `json:"next,omitempty"`
}

func (c *call) listDefinitions(ctx context.Context, in *Page) (*definitionList, error) {
	manifest, definitions, err := c.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]definitionSummary, len(definitions))
	schedules := c.Schedules(definitions)
	for i, def := range definitions {
		all[i] = summarize(def, manifest.Audiences[i].Version)
		all[i].Schedule = schedules[def.Audience]
	}
	page, next := paginate(*in, all, func(d *definitionSummary) string { return d.Key })
	return &definitionList{manifest.Revision, page, next}, nil
}

type definitionPath struct {
	Key string `path:"key" doc:"An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME."`
}

type storedDefinition struct {
	Key        string     `json:"key"`
	Version    uint64     `json:"version"`
	Revision   uint64     `json:"revision" doc:"The newest revision of all definitions."`
	Text       string     `json:"text" doc:"As it was written, with comments; generated YAML if that was not kept."`
	Definition jsonObject `json:"definition" doc:"The canonical form, which audience.schema.json describes."`

	Schedule *schedule.Status `json:"schedule,omitempty" doc:"The dates of an audience, within those of the one that it follows."`
}

func (c *call) getDefinition(ctx context.Context, in *definitionPath) (*storedDefinition, error) {
	definitions := c.Conn().Definitions()
	manifest, all, err := definitions.Current(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(manifest.Audiences, func(e bus.ManifestEntry) bool { return string(e.Key) == in.Key })
	if i < 0 {
		return nil, control.Refusef(control.CodeNotFound, "no such definition: %q", audience.ClipWord(in.Key))
	}
	written, kept, err := definitions.Written(ctx, all[i])
	if err == nil && !kept {
		written.Text, err = all[i].YAML()
	}
	return &storedDefinition{
		Key: in.Key, Version: manifest.Audiences[i].Version, Revision: manifest.Revision,
		Text: written.Text, Definition: jsonObject{all[i].Canonical()}, Schedule: c.Schedule(ctx, all[i], all),
	}, err
}

// jsonObject is a JSON object that is passed on unchanged, so that long integers keep their digits.
type jsonObject struct{ json.RawMessage }

// Schema implements [huma.SchemaProvider].
func (jsonObject) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: true}
}

type applyRequest struct {
	Text     string  `json:"text" minLength:"1" doc:"YAML or JSON documents, as in a definition file." example:"{audience: buyers, when: {event: Order Completed}}"`
	Prune    bool    `json:"prune,omitempty" doc:"Delete the definitions that the text lacks, and likewise the resources of the kinds that it has."`
	DryRun   bool    `json:"dryRun,omitempty"`
	Revision *uint64 `json:"revision,omitempty" doc:"Fail with conflict unless this is the newest revision."`
	Wait     bool    `json:"wait,omitempty" doc:"Wait up to 10 s until the revision is active and its transitions are stored."`

	ReservePrefixes bool `json:"reservePrefixes,omitempty" doc:"Declare an entity although existing users have its prefix. Otherwise that fails with in_use."`

	KeepCampaigns bool `json:"keepCampaigns,omitempty" doc:"With prune, spare the campaigns that no pruning change has included, and what they need."`
}

type changeResult struct {
	Revision uint64         `json:"revision" doc:"The newest revision of the definitions after the request."`
	Changed  bool           `json:"changed" doc:"Something was changed. False after a dry run."`
	Active   bool           `json:"active" doc:"Every partition has activated the revision. False unless wait was requested."`
	Items    []control.Item `json:"items" nullable:"false"`
	Findings []Finding      `json:"findings" nullable:"false" doc:"Likely mistakes."`

	Incomplete []history.Condition `json:"incomplete,omitempty" doc:"The conditions of added and changed definitions whose history does not cover their window."`

	DiscardsImports []history.Loss `json:"discardsImports,omitempty" doc:"The conditions whose imported events the change discards."`

	DiscardsHistory []history.Discard `json:"discardsHistory,omitempty" doc:"The conditions whose history from before the retained log the change discards."`

	EndsMeasurements []membership.AudienceKey `json:"endsMeasurements,omitempty" doc:"The audiences whose holdout or goal is edited or deleted, which discards their lift results."`

	Drops []destination.Drop `json:"drops,omitempty" doc:"The destinations that lose pending transitions or dead letters."`

	control.Timing
}

// Finding is an error, warning or note about a document.
type Finding struct {
	Severity string `json:"severity" enum:"error,warning,note"`
	Line     int    `json:"line,omitempty"`
	Column   int    `json:"column,omitempty"`
	Message  string `json:"message"`
	Remedy   string `json:"remedy,omitempty"`
	Nearest  string `json:"nearest,omitempty" doc:"The known word that an unknown one resembles."`
}

// Findings converts diagnostics. The severity applies to all but the notes.
func Findings(severity string, found audience.Diagnostics) []Finding {
	out := make([]Finding, len(found))
	for i := range found {
		d := &found[i]
		out[i] = Finding{Severity: severity, Line: d.Line, Column: d.Column, Message: d.Message, Remedy: d.Remedy, Nearest: d.Nearest}
		if d.Note {
			out[i].Severity = "note"
		}
	}
	return out
}

// parse reads the documents of a request, of which there must be at least one.
func (c *call) parse(text []byte) (*control.Documents, error) {
	documents, err := c.Kinds().Parse(map[string][]byte{"text": text})
	if err == nil && len(documents.Definitions)+len(documents.Resources) == 0 {
		return nil, documents.EmptyFiles()
	}
	return documents, err
}

func (c *call) apply(ctx context.Context, in *struct{ Body applyRequest }) (*changeResult, error) {
	documents, err := c.parse([]byte(in.Body.Text))
	if err != nil {
		return nil, err
	}
	if in.Body.Prune && !documents.HasAudience() {
		return nil, control.Refusef(control.CodeInvalid, "the text defines no audience, so prune would delete all of them")
	}
	request := &control.Request{Documents: documents, Prune: in.Body.Prune, DryRun: in.Body.DryRun, Revision: in.Body.Revision, ReservePrefixes: in.Body.ReservePrefixes}
	request.KeepCampaigns = in.Body.KeepCampaigns
	return c.change(ctx, request, in.Body.Wait)
}

// change makes a request, if the caller's scope allows it.
func (c *call) change(ctx context.Context, request *control.Request, wait bool) (*changeResult, error) {
	var past history.Review
	var drops []destination.Drop
	var falsePremises []audience.Premise
	var failingTests audience.Diagnostics
	review := &control.Review{}
	request.Confirm = func(ctx context.Context, plan *control.Plan) error {
		if err := c.Authorize(ctx, plan); err != nil { // also in a dry run
			return err
		}
		past, _ = c.ReviewHistory(ctx, plan) // advice must not prevent a change
		drops = destination.Drops(ctx, c.Conn(), plan)
		if request.Documents != nil {
			review, _ = c.Review(ctx, plan)
			falsePremises = c.FalsePremises(ctx, plan)
			failingTests = c.FailingTests(ctx, plan)
		}
		return nil
	}
	plan, err := c.Apply(ctx, c.actor, request)
	if err != nil {
		return nil, err
	}
	result := &changeResult{Revision: plan.Definitions.Revision, Items: plan.Items(), Findings: []Finding{}, Incomplete: past.Gaps}
	result.Changed = !request.DryRun && len(plan.Changes()) > 0
	if request.Documents != nil {
		found := request.Documents.Warnings(c.node.Installation().Idle)
		found = request.Documents.Applicable(found, plan.Changes(), falsePremises)
		result.Findings = Findings("warning", slices.Concat(found, review.Warnings, failingTests))
	}
	result.EndsMeasurements = plan.EndsMeasurements
	for _, key := range plan.EndsMeasurements {
		result.Findings = append(result.Findings, Finding{Severity: "warning", Message: "this change ends the measurement of " + string(key) + " and discards its lift result"})
	}
	for _, name := range plan.DeletedCampaigns() {
		message := "prune deletes the campaign " + name + ", which was launched outside this text"
		result.Findings = append(result.Findings, Finding{Severity: "warning", Message: message, Remedy: "set keepCampaigns to spare it"})
	}
	for _, taken := range plan.TakenPrefixes {
		result.Findings = append(result.Findings, Finding{Severity: "warning", Message: taken.String(), Remedy: "choose another name, or set reservePrefixes"})
	}
	result.DiscardsImports, result.DiscardsHistory = past.Losses, past.Discards
	for _, d := range past.Discards {
		result.Findings = append(result.Findings, Finding{Severity: "warning", Message: string(d.Key) + ": " + d.Problem, Remedy: d.Remedy})
	}
	for _, l := range past.Losses {
		result.Findings = append(result.Findings, Finding{Severity: "warning", Message: string(l.Key) + ": " + l.Problem, Remedy: l.Remedy})
	}
	result.Drops, result.Timing = drops, review.Timing
	result.Findings = append(result.Findings, dropFindings(drops)...)
	result.Active = wait && !request.DryRun && c.node.ChangeActivated(ctx, &plan.Definitions)
	return result, nil
}

func dropFindings(drops []destination.Drop) (findings []Finding) {
	for _, d := range drops {
		findings = append(findings, Finding{Severity: "warning", Message: d.Problem, Remedy: d.Remedy})
	}
	return findings
}

type deleteDefinitionInput struct {
	Key      string `path:"key" doc:"An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME."`
	Version  uint64 `query:"version" minimum:"1" doc:"Fail with conflict unless the definition has this version."`
	Revision uint64 `query:"revision" minimum:"1" doc:"Fail with conflict unless this is the newest revision."`
	DryRun   bool   `query:"dryRun"`
	Wait     bool   `query:"wait" doc:"Wait up to 10 s until the revision is active and its transitions are stored."`
}

func (c *call) deleteDefinition(ctx context.Context, in *deleteDefinitionInput) (*changeResult, error) {
	request := deletion(control.RefOf(membership.AudienceKey(in.Key)), in.Version, in.DryRun)
	if in.Revision > 0 {
		request.Revision = &in.Revision
	}
	return c.change(ctx, request, in.Wait)
}

// deletion returns the request to delete one object. Version 0 stands for any.
func deletion(ref control.Ref, version uint64, dryRun bool) *control.Request {
	request := &control.Request{Delete: []control.Ref{ref}, DryRun: dryRun}
	if version > 0 {
		request.Versions = map[control.Ref]uint64{ref: version}
	}
	return request
}

type validateRequest struct {
	Text string `json:"text" doc:"YAML or JSON documents, as in a definition file." example:"{audience: buyers, when: {event: Order Completed}}"`
}

type validateResult struct {
	Valid    bool      `json:"valid" doc:"There is no error. There may be warnings."`
	Findings []Finding `json:"findings" nullable:"false"`

	Addresses []control.Address `json:"addresses,omitempty" doc:"The carried fields from which the destinations concerned take addresses."`

	control.Timing
}

// admission says how a route lets its texts in.
type admission struct {
	alone  bool // even a small text waits for its turn
	newMax int  // see [control.Service.CheckTextSize]
}

// admit lets large texts in one at a time. Each needs many times its size in memory, and any token may send them.
// It then applies the limits of read-only callers.
func (c *call) admit(ctx context.Context, how admission, files map[string][]byte) (release func(), err error) {
	size := 0
	for _, text := range files {
		size += len(text)
	}
	release = func() {}
	if how.alone || size > largeText {
		select {
		case c.largeTexts <- struct{}{}:
			release = func() { <-c.largeTexts }
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if err = c.CheckTextSize(ctx, size, how.newMax); err == nil {
		err = control.CheckPatterns(ctx, files)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func (c *call) validate(ctx context.Context, in *struct{ Body validateRequest }) (*validateResult, error) {
	release, err := c.admit(ctx, admission{newMax: control.NewFilesMax}, map[string][]byte{"text": []byte(in.Body.Text)})
	if err != nil {
		return nil, err
	}
	defer release()
	documents, err := c.parse([]byte(in.Body.Text))
	var plan *control.Plan
	if err == nil {
		plan, err = c.Apply(ctx, c.actor, &control.Request{Documents: documents, DryRun: true})
	}
	var wrong audience.Diagnostics
	if errors.As(err, &wrong) {
		return &validateResult{Findings: Findings("error", wrong)}, nil
	}
	if err != nil {
		return nil, err
	}
	review, err := c.Review(ctx, plan)
	if err != nil {
		return nil, err
	}
	warnings := append(documents.Warnings(c.node.Installation().Idle), review.Warnings...)
	findings := append(Findings("warning", warnings), dropFindings(destination.Drops(ctx, c.Conn(), plan))...)
	return &validateResult{Valid: true, Findings: findings, Addresses: review.Addresses, Timing: review.Timing}, nil
}
