package model

import (
	"encoding/binary"
	"errors"
	"maps"
	"reflect"
	"slices"
)

// ChangesBetween returns the changes that make one table of another.
func ChangesBetween(from, to *Table) []Change {
	var changes []Change
	for d := range Diff(from, to) {
		changes = append(changes, Change{ID: d.ID, Row: d.After})
	}
	return changes
}

// EncodeChanges returns the stored form of changes: each id and each row, after its length.
func EncodeChanges(changes []Change) []byte {
	size := 0
	for _, c := range changes {
		size += len(c.ID) + len(c.Row) + 2*binary.MaxVarintLen16
	}
	data := make([]byte, 0, size)
	for _, c := range changes {
		data = appendText(data, c.ID)
		data = appendText(data, c.Row)
	}
	return data
}

func appendText(data []byte, text string) []byte {
	data = binary.AppendUvarint(data, uint64(len(text)))
	return append(data, text...)
}

var errTruncated = errors.New("a row is truncated")

// DecodeChanges is the inverse of [EncodeChanges].
func DecodeChanges(data []byte) ([]Change, error) {
	var changes []Change
	for len(data) > 0 {
		id, rest, err := cutText(data)
		if err != nil {
			return nil, err
		}
		row, rest, err := cutText(rest)
		if err != nil {
			return nil, err
		}
		changes = append(changes, Change{ID: id, Row: row})
		data = rest
	}
	return changes, nil
}

func cutText(data []byte) (text string, rest []byte, err error) {
	length, n := binary.Uvarint(data)
	if n <= 0 || length > uint64(len(data)-n) {
		return "", nil, errTruncated
	}
	rest = data[n:]
	return string(rest[:length]), rest[length:], nil
}

// comparedMax is how many changed rows [MostChangedColumn] decodes. Their order is that of a hash, so they are a
// fair sample.
const comparedMax = 2000

// MostChangedColumn returns the column that differs in most of the rows that both tables have, or "" if none differs.
func MostChangedColumn(from, to *Table) string {
	counts := make(map[string]int)
	compared := 0
	for d := range Diff(from, to) {
		if d.Before == "" || d.After == "" {
			continue
		}
		for _, column := range changedColumns(DecodeRow(d.Before), DecodeRow(d.After)) {
			counts[column]++
		}
		compared++
		if compared == comparedMax {
			break
		}
	}
	most, highest := "", 0
	for _, column := range slices.Sorted(maps.Keys(counts)) {
		if counts[column] > highest {
			most, highest = column, counts[column]
		}
	}
	return most
}

func changedColumns(before, after map[string]any) []string {
	either := make(map[string]any, len(after))
	maps.Copy(either, before)
	maps.Copy(either, after)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(either)), func(column string) bool {
		return reflect.DeepEqual(before[column], after[column])
	})
}
