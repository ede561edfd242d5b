// Package customer forwards to the engine of "usher sync".
//
// Deprecated: the engine is internal. This package keeps existing imports working.
package customer

import (
	_ "github.com/usher-audiences/usher/internal/source/drivers" // every source
	"github.com/usher-audiences/usher/internal/source/traitsync"
)

type (
	// Feed describes the tables of a sync and where its state is.
	Feed = traitsync.Feed
	// Publisher takes trait updates.
	Publisher = traitsync.Publisher
	// Options change one run.
	Options = traitsync.Options
	// Progress says how far a run is.
	Progress = traitsync.Progress
	// Result counts the rows and updates of a run.
	Result = traitsync.Result
)

var (
	// ErrInUse is returned when another process syncs with the same directory.
	ErrInUse = traitsync.ErrInUse
	// ErrShape is returned when a table has lost a column or most of its rows.
	ErrShape = traitsync.ErrShape
	// ErrBadRows is returned when no row of a table is usable.
	ErrBadRows = traitsync.ErrBadRows
	// ErrNotSent is returned when the log did not store some updates.
	ErrNotSent = traitsync.ErrNotSent
)
