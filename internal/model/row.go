package model

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// EncodeRow returns a row as tables hold it: a JSON object with sorted names, and without the cells that are null.
// Rows with equal cells therefore have equal texts.
func EncodeRow(cells map[string]any) (string, error) {
	present := make(map[string]any, len(cells))
	maps.Copy(present, cells)
	maps.DeleteFunc(present, func(_ string, cell any) bool { return cell == nil })
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(present); err != nil {
		return "", fmt.Errorf("encode a row: %w", err)
	}
	return strings.TrimSuffix(text.String(), "\n"), nil
}

// DecodeRow returns the cells of a row, or nil for a missing one. Numbers are [json.Number], which keeps their digits.
func DecodeRow(row string) map[string]any {
	decoder := json.NewDecoder(strings.NewReader(row))
	decoder.UseNumber()
	var cells map[string]any
	if decoder.Decode(&cells) != nil {
		return nil
	}
	return cells
}

// Read is one use of a model by a definition: an event's path that continues past an id, or the keyword model.
type Read struct {
	Model string
	Place audience.Place
	// Label describes the condition or value.
	Label string
	// Columns are the top-level columns that it reads, sorted. Unlisted are those of them that no load has brought.
	Columns, Unlisted []string
	// ID is the declared id path through which an event reads its row. It is empty if Current is set.
	ID string
	// Current is set if it reads current rows.
	Current *audience.ModelRows
	// Decides says that the audience's when, or the attribute's value, depends on it. Otherwise it is only carried,
	// or part of a goal.
	Decides bool
	// Negated says that it reads current rows, and that a missing row counts in favor of an entry.
	Negated bool
	// Matches reports whether a row satisfies the where of Current. It is nil if that depends on time.
	Matches func(row string) bool
}
