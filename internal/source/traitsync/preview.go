package traitsync

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/modelload"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/membership"
)

// previewBytesMax keeps a preview within one NATS message, even if every byte is escaped.
const previewBytesMax = 128 << 10

var errEnough = errors.New("enough rows")

// Preview implements [syncs.Engine].
func (c *Catalog) Preview(ctx context.Context, text []byte, limit int) (*syncs.Preview, error) {
	documents, err := control.Kinds{resourceKind(false)}.Parse(map[string][]byte{"text": text})
	if err != nil {
		return nil, err
	}
	if len(documents.Resources) != 1 || len(documents.Definitions) > 0 {
		return nil, control.Refusef(control.CodeInvalid, "the text must be one document with sync: NAME")
	}
	s, err := decodeSpec(documents.Resources[0].Spec.JSON)
	if err != nil {
		return nil, err
	}
	f, err := c.feed(ctx, s)
	defer closeRoots(&f)
	if err != nil {
		return nil, err
	}
	p := &previewer{Preview: syncs.Preview{Columns: []string{}, Rows: []syncs.PreviewRow{}, Warnings: []string{}, Entity: s.Entity}, limit: limit, table: &f.People}
	f.People.Warn = func(message string) { p.Warnings = append(p.Warnings, message) }
	f.People.OnSuggestion = p.Suggested.Add
	if s.Model != "" {
		p.beginModel(s.Model)
	}
	if s.Cursor != "" {
		f.People.Cursor = &source.Cursor{Column: s.Cursor}
	}
	names, err := f.People.Read(ctx, p.add)
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	p.Columns = append(p.Columns, missingFrom(p.Columns, names)...)
	if !p.More || !f.People.Schemaless() { // otherwise later rows may have more columns
		p.Source.Columns = p.Columns
	}
	if s.Cursor != "" && len(p.Rows) > 0 && !p.positioned {
		p.Warnings = append(p.Warnings, "none of these rows has "+cursorValues+" in the cursor column "+s.Cursor)
	}
	return &p.Preview, nil
}

type previewer struct {
	syncs.Preview
	table        *source.Table
	limit, bytes int
	positioned   bool // a row had a cursor value

	// These are set for a model.
	keyColumn string
	text      modelload.TextColumns
}

// beginModel makes the preview read the rows of a model.
func (p *previewer) beginModel(name string) {
	p.Model, p.keyColumn = name, modelload.KeyColumn(p.table)
	p.text = make(modelload.TextColumns)
	p.Source.IsText = p.text.Has
	p.table.OfModel = true
	p.table.Warn = func(message string) { p.Warnings = append(p.Warnings, modelload.ForSync(message)) }
}

// modelCells returns a row's cells with that of its key.
func (p *previewer) modelCells(row *source.Row, cells []cell) []cell {
	decoded := model.DecodeRow(string(row.Object))
	delete(decoded, p.keyColumn)
	p.text.Note(decoded)
	if p.keyColumn == "" {
		return cells
	}
	cells = slices.DeleteFunc(cells, func(c cell) bool { return c.name == p.keyColumn })
	return slices.Insert(cells, 0, cell{name: p.keyColumn, value: appendString(nil, string(row.Key))})
}

func (p *previewer) add(row source.Row) error {
	p.bytes += len(row.Key) + len(row.Object)
	if len(p.Rows) == p.limit || p.bytes > previewBytesMax {
		p.More = true
		if len(p.Rows) == 0 {
			p.Warnings = append(p.Warnings, "the first row is too large to show: select fewer columns")
		}
		return errEnough
	}
	out := syncs.PreviewRow{Key: string(row.Key), Traits: make(map[string]json.RawMessage)}
	if p.Entity != "" && out.Key != "" {
		out.Key = string(membership.EntityKey(p.Entity, out.Key))
	}
	var cells []cell
	if row.Bad == nil {
		cells, row.Bad = rowCells(row.Object)
	}
	if row.Bad == nil && p.Model != "" {
		cells = p.modelCells(&row, cells)
	}
	if row.Bad != nil {
		out.Error = row.Place.In(p.table) + ": " + row.Bad.Error()
	}
	for _, c := range cells {
		out.Traits[c.name] = c.value
		p.Columns = append(p.Columns, missingFrom(p.Columns, []string{c.name})...)
	}
	p.Rows, p.positioned = append(p.Rows, out), p.positioned || row.Cursor.Kind != 0
	return nil
}
