package syncs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/modelcolumns"
)

// SubjectPreview is where operators ask a node for a preview, because only nodes have the sources.
const SubjectPreview = subject.AdminPrefix + "syncs.preview"

// CodeSourceFailed refuses a preview whose source cannot be read.
const CodeSourceFailed control.Code = "source_failed"

const (
	previewTimeout = 20 * time.Second
	previewRows    = 10
)

// PreviewRequest selects the rows of a preview.
type PreviewRequest struct {
	Name  string `json:"name,omitempty"  doc:"A stored sync."`
	Text  string `json:"text,omitempty"  doc:"In place of name, a YAML or JSON document. It may lack the key." maxLength:"65536"`
	Limit int    `json:"limit,omitempty" doc:"Default: 10." minimum:"1" maximum:"100"`
}

// PreviewCommand is a request on [SubjectPreview].
type PreviewCommand struct {
	PreviewRequest
	By string `json:"by,omitempty" maxLength:"200" doc:"The user of the usher command, for the audit log."`
}

// Preview holds the first rows of a sync's main table.
type Preview struct {
	Columns  []string     `json:"columns"  nullable:"false" doc:"The names of the traits."`
	Rows     []PreviewRow `json:"rows"     nullable:"false"`
	More     bool         `json:"more"     doc:"The table has further rows."`
	Warnings []string     `json:"warnings" nullable:"false"`
	Entity   string       `json:"-"` // that the rows describe
	// Model is the model that the rows are for, and Source what they show of its columns.
	Model  string              `json:"-"`
	Source modelcolumns.Source `json:"-"`
	// Suggested are the types that these rows may need.
	Suggested Suggestions `json:"-"`
}

// PreviewRow is one row as it would be synced.
type PreviewRow struct {
	Key    string                     `json:"key"`
	Traits map[string]json.RawMessage `json:"traits"`
	Error  string                     `json:"error,omitempty" doc:"Why the row would be skipped."`
}

// Preview reads rows with this node's sources, and sends nothing. It is audited, because it
// discloses the source's data.
func (s *Service) Preview(ctx context.Context, actor control.Actor, r *PreviewRequest) (preview *Preview, err error) {
	if (r.Name == "") == (r.Text == "") {
		return nil, control.Refusef(control.CodeInvalid, "expected either name or text")
	}
	text, entry := []byte(r.Text), &control.Entry{Action: "syncs.preview", Detail: "an unsaved document"}
	if r.Name != "" {
		sync, err := s.find(ctx, r.Name)
		if err != nil {
			return nil, err
		}
		text = sync.Spec
		entry.Detail = ""
		entry.Items = []control.Item{{Kind: Kind, Name: r.Name}}
	}
	if err := s.control.Audited(ctx, actor, entry, func() error { return nil }); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	func() {
		defer recovered(&err)
		preview, err = s.config.Engine.Preview(ctx, text, cmp.Or(r.Limit, previewRows))
	}()
	if err == nil && preview.Model != "" {
		return preview, s.compareModelPreview(ctx, preview)
	}
	if err == nil {
		return preview, s.comparePreview(ctx, preview)
	}
	if control.CodeOf(err) != "" {
		return preview, err
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no rows within %v: %w", previewTimeout, err)
	}
	return nil, control.Refusef(CodeSourceFailed, "%s", clip(err.Error()))
}

// comparePreview adds the warnings and notes that depend on the definitions.
func (s *Service) comparePreview(ctx context.Context, p *Preview) error {
	columns := &Columns{Entity: p.Entity, Paths: p.Columns, Texts: p.texts(), Suggested: p.Suggested}
	compared, err := CompareColumns(ctx, s.control, columns)
	if compared.Warning != "" {
		p.Warnings = append(p.Warnings, compared.Warning)
	}
	p.Warnings = append(p.Warnings, compared.Notes...)
	return err
}

// compareModelPreview is comparePreview for the rows of a model.
func (s *Service) compareModelPreview(ctx context.Context, p *Preview) error {
	warnings, err := CompareModelColumns(ctx, s.conn, p.Model, p.Source)
	if err != nil {
		return err
	}
	_, definitions, err := s.conn.Definitions().Current(ctx)
	notes := modelUses(definitions, p.Model).notes(p.Suggested)
	p.Warnings = append(p.Warnings, slices.Concat(warnings, notes)...)
	return err
}
