package traitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/modelcolumns"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/modelload"
	"github.com/usher-audiences/usher/rules/audience"
)

// ReadModelFile reads a file as the first run of a model's sync would, and returns the rows and their columns. warn
// receives the bad rows, and the values that may be misread.
//
// syncDocument is the canonical form of the model's sync, which gives the key, the columns and the types. If it is nil,
// the key is the column id, NAME_id, or the last name of one of the model's id paths.
func ReadModelFile(
	ctx context.Context, path string, declared *audience.Model, syncDocument []byte, warn func(string),
) (table *model.Table, columns modelcolumns.Source, err error) {
	from, err := modelFile(ctx, path, declared, syncDocument)
	if err != nil {
		return nil, columns, err
	}
	reading, err := modelload.Read(ctx, from, nil, modelload.Size{})
	if err != nil {
		return nil, columns, err
	}
	if reading.Table.Len() == 0 && reading.Bad > 0 {
		return nil, columns, errAllBad(reading)
	}
	for _, warning := range reading.Warnings {
		warn(warning)
	}
	if reading.Rows == 0 {
		warn(path + ": the file has no rows")
	}
	if reading.Bad > 0 {
		warn(fmt.Sprintf("bad rows (%d) are left out: %s", reading.Bad, strings.Join(reading.Named, "; ")))
	}
	return reading.Table, reading.Source(), nil
}

func errAllBad(reading *modelload.Reading) error {
	return fmt.Errorf("%w: all %d are bad: %s", ErrBadRows, reading.Rows, strings.Join(reading.Named, "; "))
}

// modelFile describes a file that stands in for a model's source.
func modelFile(ctx context.Context, path string, declared *audience.Model, syncDocument []byte) (source.Table, error) {
	if syncDocument == nil {
		key, err := findKey(ctx, path, declared)
		return source.Table{From: path, Key: key}, err
	}
	s, err := decodeSpec(syncDocument)
	table := s.at(path)
	table.Name, table.Query = "", ""
	if extension(path) != extension(s.Path) { // these describe another kind of file
		table.Format, table.Encoding = "", ""
		table.Sheet = ""
	}
	return table, err
}

func extension(path string) string { return strings.ToLower(path[strings.LastIndex(path, ".")+1:]) }

// findKey returns the first of the usual names of a model's key that a file has.
func findKey(ctx context.Context, path string, declared *audience.Model) (string, error) {
	keys := []string{"id", declared.Name + "_id"}
	for _, id := range declared.IDs {
		if name := id[strings.LastIndex(id, ".")+1:]; !slices.Contains(keys, name) {
			keys = append(keys, name)
		}
	}
	for _, key := range keys {
		_, err := source.Table{From: path, Key: key}.Read(ctx, func(row source.Row) error {
			if len(row.Key) > 0 {
				return errEnough
			}
			return nil
		})
		if errors.Is(err, errEnough) {
			return key, nil
		}
		if err != nil && !errors.Is(err, source.ErrColumn) {
			return "", err
		}
	}
	return "", fmt.Errorf("%s: no row has an id in a column %s: name a column so, or add the model's sync, which has its key",
		path, strings.Join(keys, " or "))
}
