package traitsync

import "errors"

var (
	// ErrInUse is returned when another process syncs with the same directory.
	ErrInUse = errors.New("another sync is running with this state directory")
	// ErrShape is returned, before anything is sent, when a table has lost a column
	// or most of its rows since the run before.
	ErrShape = errors.New("a source table lost a column or most of its rows")
	// ErrBadRows is returned, before anything is sent, when no row of a table is usable
	// or a row of a list cannot be read.
	ErrBadRows = errors.New("unusable rows")
	// ErrNotSent is returned when the log did not store some updates. The next run
	// sends them.
	ErrNotSent = errors.New("some updates were not stored")
)
