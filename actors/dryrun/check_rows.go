package dryrun

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// load applies a timeline's line with rows, as a load that is news.
func (c *check) load(in *audience.TestInput) error {
	set := c.run.Rules()
	before := set.Rows()
	after := maps.Clone(before)
	byModel, _ := in.Event["rows"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(byModel)) {
		if !slices.ContainsFunc(set.Models(), func(m *audience.Model) bool { return m.Name == name }) {
			return fmt.Errorf("there is no model %q: declare it in a document that starts with model: %[1]s", audience.ClipWord(name))
		}
		rows, _ := byModel[name].(map[string]any)
		changes, err := changesOf(rows)
		if err != nil {
			return fmt.Errorf("model %s: %w", name, err)
		}
		after[name] = before[name].With(changes)
	}
	revision := set.Revision() + 1
	loaded := set.WithRows(after).AsLoad(revision, true, before)
	return c.send(in.At, Message{Kind: rules.TickInput, Revision: revision, Load: loaded})
}

// changesOf converts a test's rows, by id. A null removes its row.
func changesOf(rows map[string]any) ([]model.Change, error) {
	var changes []model.Change
	for _, id := range slices.Sorted(maps.Keys(rows)) {
		change := model.Change{ID: id}
		if cells, present := rows[id].(map[string]any); present {
			row, err := model.EncodeRow(cells)
			if err != nil {
				return nil, fmt.Errorf("row %q: %w", audience.ClipWord(id), err)
			}
			change.Row = row
		}
		changes = append(changes, change)
	}
	return changes, nil
}
