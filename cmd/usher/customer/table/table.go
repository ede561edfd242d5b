// Package table forwards to the readers of the usher program.
//
// Deprecated: the readers are internal. This package keeps existing imports working.
package table

import (
	"github.com/usher-audiences/usher/internal/source"
	_ "github.com/usher-audiences/usher/internal/source/drivers" // every source
)

type (
	// Table says where rows are, and which part of them is wanted.
	Table = source.Table
	// Column is one column of a table, and its name in the result.
	Column = source.Column
	// Row is one row of a table.
	Row = source.Row
)

var (
	// ErrSource is returned when From names nothing that can be read.
	ErrSource = source.ErrSource
	// ErrColumn is returned when a table has no column of a wanted name.
	ErrColumn = source.ErrColumn
	// ErrNoKey marks a row whose key is empty or null.
	ErrNoKey = source.ErrNoKey
	// ErrChanged is returned when a file was written to while it was read.
	ErrChanged = source.ErrChanged
)
