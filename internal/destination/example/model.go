package example

import (
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// An example reads no model. Its rows are invented as parts of the user's history instead: current rows as a trait,
// and an event's row as a property beside its id.

// rowsTrait returns the trait that stands for the current rows of a value.
func (p *Plan) rowsTrait(of *audience.ModelRows) *audience.Trait {
	trait := new(audience.Trait)
	trait.Path = rowsTraitName(len(p.rows))
	p.rows = append(p.rows, of)
	return trait
}

func rowsTraitName(index int) string { return fmt.Sprint("usher_example_rows_", index) }

// inventRows returns rows with a value's columns: two if its id is a list, and otherwise one.
func inventRows(of *audience.ModelRows, now int64) []any {
	var rows []any
	for variant := range min(max(of.ID.Keep, 1), 2) {
		in, row := inventor{now: now, variant: variant}, object{}
		for _, column := range of.Columns {
			row[column] = in.value(column, comparedWith(of.Where, column))
		}
		rows = append(rows, row)
	}
	return rows
}

// comparedWith returns a number or boolean with which where compares a column, or nil. It shows the column's type.
func comparedWith(where []audience.Comparison, column string) any {
	for i := range where {
		for _, o := range where[i].Operators {
			_, isNumber := o.Operand.(float64)
			_, isBool := o.Operand.(bool)
			if where[i].Path == column && (isNumber || (isBool && o.Op == audience.OpEq)) {
				return o.Operand
			}
		}
	}
	return nil
}

// besideID moves a path that continues past a model's id into an object beside that id. For example, product_id.brand
// becomes product_id_row.brand.
func (p *Plan) besideID(path string) string {
	for _, id := range p.ids {
		if column, continues := strings.CutPrefix(path, id+"."); continues {
			return id + "_row." + column
		}
	}
	return path
}

// besideIDPer is [Plan.besideID] for a grouping, which may be nil.
func (p *Plan) besideIDPer(per *audience.Per) *audience.Per {
	if per == nil {
		return nil
	}
	moved := *per
	moved.Path = p.besideID(per.Path)
	return &moved
}
