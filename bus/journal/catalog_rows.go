package journal

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/model"
)

const (
	// columnsMax and cellBytesMax keep the summary of a table within one NATS message. A longer cell has only its kind counted.
	columnsMax   = 200
	cellBytesMax = 256
	// rowBytesMax bounds the rows that are decoded.
	rowBytesMax = 4 << 20
)

// DescribeColumns summarizes a sample of a model's rows as a [Catalog] does the properties of events. It also returns
// the size of the sample.
func DescribeColumns(rows *model.Table) (columns []Property, sampled int) {
	byName := make(map[string]*Property)
	bytes := 0
	for _, row := range rows.All() { // in the order of the ids' hashes, so the first rows are a fair sample
		if sampled == catalogSampleMax || bytes >= rowBytesMax {
			break
		}
		sampled++
		bytes += len(row)
		addCells(byName, row)
	}
	return summarize(byName, sampled, float64(rows.Len())/float64(max(sampled, 1))), sampled
}

func addCells(byName map[string]*Property, row string) {
	var cells map[string]json.RawMessage
	_ = json.Unmarshal([]byte(row), &cells) // a stored row is a JSON object
	for _, name := range slices.Sorted(maps.Keys(cells)) {
		if byName[name] == nil && len(byName) < columnsMax {
			byName[name] = &Property{Name: name, values: make(map[string]int)}
		}
		switch column, cell := byName[name], cells[name]; {
		case column == nil:
		case len(cell) > cellBytesMax:
			column.addKind(cell)
		default:
			column.add(cell)
		}
	}
}
