package console

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// recordedFinding is a finding about the recorded values that a draft misreads.
type recordedFinding struct {
	finding
	Problem string       `json:"problem"` // the message without its advice
	Edit    *editedDraft `json:"edit,omitempty"`
}

// editedDraft is a draft with the edit that a finding suggests.
type editedDraft struct {
	Label      string          `json:"label"`
	History    string          `json:"history,omitempty"` // what the edit loses, if the definition is stored
	YAML       string          `json:"yaml"`              // of all the draft's definitions
	Definition json.RawMessage `json:"definition"`        // the edited one
}

type recordedResponse struct {
	Findings []recordedFinding `json:"findings"`
}

// checkRecorded serves POST /console/recorded. Unlike check, it reads the log, which can take seconds. It leaves
// a draft's errors to check.
func (con *Console) checkRecorded(r *http.Request) (any, error) {
	text, err := readDraft(r)
	if err != nil {
		return nil, err
	}
	ctx, conn := r.Context(), con.node.Conn()
	out := recordedResponse{Findings: []recordedFinding{}}
	var found audience.Diagnostics
	drafts, err := rules.Parse("", text)
	if err == nil && len(drafts) > 0 {
		found, err = backtest.RecentMisreadings(ctx, conn, drafts, conn.Now())
	}
	if err != nil && !errors.As(err, new(audience.Diagnostics)) {
		return nil, err
	}
	losses := history.AddEditLosses(ctx, conn, drafts, found)
	for i := range found {
		d := &found[i]
		f := recordedFinding{finding: findingOf("warning", d), Problem: d.Message}
		if d.Edit != nil {
			f.Problem = strings.TrimSuffix(d.Message, ": "+d.Edit.Text)
			f.Edit = withEdit(drafts, d.Edit, losses[d.Edit])
		}
		out.Findings = append(out.Findings, f)
	}
	return out, nil
}

// withEdit returns nil if the edit makes the draft invalid, as by its size.
func withEdit(drafts []*audience.Definition, e *audience.Edit, loss string) *editedDraft {
	out := &editedDraft{Label: e.Label, History: loss}
	var documents []string
	for _, d := range drafts {
		if d.Audience == e.Definition {
			edited, err := e.Apply(d)
			if err != nil {
				return nil
			}
			d, out.Definition = edited, edited.Canonical()
		}
		text, err := d.YAML()
		if err != nil {
			return nil
		}
		documents = append(documents, text)
	}
	out.YAML = strings.Join(documents, "---\n")
	return out
}
