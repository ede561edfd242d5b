package console

import (
	"context"
	_ "embed" // recipes.json
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// definition is an audience's text as its author wrote it or, if that was not kept, as generated YAML.
type definition struct {
	YAML    string     `json:"yaml"`
	Version uint64     `json:"version"`
	By      string     `json:"by,omitempty"` // the author, if known
	At      *time.Time `json:"at,omitempty"`
	// Rule and Terms describe an audience in words.
	Rule  []Line   `json:"rule,omitempty"`
	Terms []string `json:"terms,omitempty"`

	Schedule *schedule.Status `json:"schedule,omitempty"`
}

func (con *Console) definition(r *http.Request) (any, error) {
	key := membership.AudienceKey(r.URL.Query().Get("key"))
	_, found, err := con.stored(r.Context(), key)
	if err == nil && found == nil {
		err = fmt.Errorf("%w: %q", actors.ErrAudience, key)
	}
	return found, err
}

// stored returns the newest revision and an audience's definition in it, or nil if it has none.
func (con *Console) stored(ctx context.Context, key membership.AudienceKey) (revision uint64, found *definition, err error) {
	definitions := con.node.Conn().Definitions()
	manifest, all, err := definitions.Current(ctx)
	if err != nil {
		return 0, nil, err
	}
	at := slices.IndexFunc(all, func(one *audience.Definition) bool { return one.Audience == key })
	if at < 0 {
		return manifest.Revision, nil, nil
	}
	found = &definition{Version: manifest.Audiences[at].Version, Schedule: con.node.Control().Schedule(ctx, all[at], all)}
	if all[at].IsAudience() {
		found.Rule, found.Terms = describeRule(all[at]), describeTerms(all[at], all)
	}
	written, kept, err := definitions.Written(ctx, all[at])
	if err == nil && kept {
		found.YAML = written.Text
		found.By = written.By
		found.At = &written.At
	} else if err == nil {
		found.YAML, err = all[at].YAML()
	}
	return manifest.Revision, found, err
}

// finding is an error, warning or note about a draft.
type finding struct {
	Severity string `json:"severity"` // error, warning, note
	Line     int    `json:"line,omitempty"`
	Column   int    `json:"column,omitempty"`
	Message  string `json:"message"`
	Remedy   string `json:"remedy,omitempty"`
	Nearest  string `json:"nearest,omitempty"` // the known word that an unknown one resembles
	Admits   bool   `json:"admits,omitempty"`  // missing history would include users: ask before applying
	// Gap is set if the draft adds a condition whose history is incomplete.
	Gap *history.Condition `json:"gap,omitempty"`
	// Discards is set if applying would lose imported events: ask first.
	Discards bool `json:"discards,omitempty"`
	// FailingTest is set if a test of the draft fails: ask first.
	FailingTest bool `json:"failingTest,omitempty"`
	// History is set if applying would discard a condition's history: its id in the impact preview, which counts the users.
	History string `json:"history,omitempty"`
}

// checkResponse is the result of checking a draft. Changes is the effect of applying it: added, changed or
// unchanged. It is empty if the draft cannot be applied.
type checkResponse struct {
	Findings []finding         `json:"findings"`
	Changes  string            `json:"changes,omitempty"`
	Triggers []control.Trigger `json:"triggers,omitempty"`
	// CapPeriod is that of the frequency cap which a trigger on the draft would need: see [capPeriod].
	CapPeriod string `json:"capPeriod,omitempty"`

	control.Timing
}

const draftMax = 256 << 10

func readDraft(r *http.Request) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r.Body, draftMax+1))
	if err != nil || len(text) > draftMax {
		return nil, fmt.Errorf("%w: a draft must not exceed %d bytes", errInvalid, draftMax)
	}
	if err := control.CheckPatterns(r.Context(), map[string][]byte{"": text}); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalid, err)
	}
	return text, nil
}

// check validates a draft without storing it.
func (con *Console) check(r *http.Request) (any, error) {
	text, err := readDraft(r)
	if err != nil {
		return nil, err
	}
	out := checkResponse{Findings: []finding{}}
	drafts, err := rules.Parse("", text)
	if err == nil && len(drafts) == 0 {
		out.Findings = append(out.Findings, finding{Severity: "error", Message: "nothing is defined here", Remedy: "start with \"audience: KEY\""})
		return out, nil
	}
	var gaps []history.Condition
	if err == nil {
		out.Changes, gaps, err = con.dryRun(r.Context(), drafts, &out)
	}
	var wrong audience.Diagnostics
	if errors.As(err, &wrong) {
		out.add("error", wrong)
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	out.add("warning", rules.Judge(drafts, con.node.Installation().Idle))
	for i := range gaps {
		f := finding{Severity: "note", Message: gaps[i].Problem, Remedy: gaps[i].Remedy, Admits: gaps[i].Admits, Gap: &gaps[i]}
		if f.Admits {
			f.Severity = "warning"
		}
		out.Findings = append(out.Findings, f)
	}
	return out, nil
}

// dryRun returns the effect of applying the drafts, and the gaps in history that they would add. It adds the
// warnings about their destinations to out.
func (con *Console) dryRun(ctx context.Context, drafts []*audience.Definition, out *checkResponse) (string, []history.Condition, error) {
	svc := con.node.Control()
	documents := &control.Documents{Definitions: drafts}
	plan, err := svc.Apply(ctx, control.Actor{}, &control.Request{Documents: documents, DryRun: true})
	if control.CodeOf(err) == control.CodeOutdated {
		return "", nil, audience.Diagnostics{{Place: drafts[0].Place, Message: err.Error()}}
	}
	if err != nil {
		return "", nil, err
	}
	past, _ := svc.ReviewHistory(ctx, plan) // advice must not prevent a change
	gaps := past.Gaps
	for _, d := range past.Discards {
		out.Findings = append(out.Findings, finding{Severity: "warning", Message: d.Problem, Remedy: d.Remedy, History: d.ID})
	}
	for _, l := range past.Losses {
		out.Findings = append(out.Findings, finding{Severity: "warning", Message: l.Problem, Remedy: l.Remedy, Discards: true})
	}
	for _, d := range svc.FailingTests(ctx, plan) {
		f := findingOf("warning", &d)
		f.FailingTest = !d.Note
		out.Findings = append(out.Findings, f)
	}
	out.add("warning", documents.TimingWarnings(con.node.Installation().Idle))
	if review, err := svc.Review(ctx, plan); err == nil {
		out.add("warning", review.Warnings)
		out.Triggers, out.Timing = review.Triggers, review.Timing
		out.CapPeriod, err = con.plannedCapPeriod(ctx, plan, review.Definitions, drafts[0].Audience)
		if err != nil {
			return "", nil, err
		}
	}
	switch {
	case len(plan.Definitions.Added) > 0:
		return "added", gaps, nil
	case len(plan.Definitions.Changed) > 0:
		return "changed", gaps, nil
	default:
		return "unchanged", gaps, nil
	}
}

func (c *checkResponse) add(severity string, found audience.Diagnostics) {
	for i := range found {
		c.Findings = append(c.Findings, findingOf(severity, &found[i]))
	}
}

// findingOf converts a diagnostic. The severity applies unless it is a note.
func findingOf(severity string, d *audience.Diagnostic) finding {
	if d.Note {
		severity = "note"
	}
	return finding{Severity: severity, Line: d.Line, Column: d.Column, Message: d.Message, Remedy: d.Remedy, Nearest: d.Nearest}
}

// vocabulary returns the keywords of the definition language for the editor, as sorted pairs of word and
// meaning.
func vocabulary(*http.Request) (any, error) {
	var schema struct{ Definitions map[string]any }
	if err := json.Unmarshal(audience.Schema(), &schema); err != nil {
		return nil, err
	}
	meanings := make(map[string]string)
	delete(schema.Definitions, "destination") // the editor is for audiences
	delete(schema.Definitions, "channel")
	collectKeywords(schema.Definitions, schema.Definitions, meanings)
	words := make([][2]string, 0, len(meanings))
	for word, meaning := range meanings {
		words = append(words, [2]string{word, meaning})
	}
	slices.SortFunc(words, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return words, nil
}

// collectKeywords adds every property that a JSON schema describes.
func collectKeywords(schema any, definitions map[string]any, into map[string]string) {
	switch s := schema.(type) {
	case []any:
		for _, one := range s {
			collectKeywords(one, definitions, into)
		}
	case map[string]any:
		properties, _ := s["properties"].(map[string]any)
		for word, one := range properties {
			described, _ := one.(map[string]any)
			if ref, _ := described["$ref"].(string); strings.HasSuffix(ref, "_"+word) { // an operator
				described, _ = definitions[strings.TrimPrefix(ref, "#/definitions/")].(map[string]any)
			}
			if meaning, _ := described["description"].(string); meaning != "" && (into[word] == "" || meaning < into[word]) {
				into[word] = meaning
			}
		}
		for _, one := range s {
			collectKeywords(one, definitions, into)
		}
	}
}

// recipes are those of docs/reference/recipes.md, without their tests: TestRecipes writes them.
//
//go:embed recipes.json
var recipes []byte

// recipe is a template for a new audience.
type recipe struct {
	Name string `json:"name"`
	YAML string `json:"yaml"`
}

func listRecipes(*http.Request) (any, error) { return json.RawMessage(recipes), nil }
