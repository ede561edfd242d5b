package model

import (
	"encoding/json"
	"errors"
	"time"
)

// ColumnsMax is how many columns the loads of one model may bring.
const ColumnsMax = 1000

var (
	// ErrReplaced says that a load was dropped, because the version that it should replace is no longer the newest.
	ErrReplaced = errors.New("the model changed while its source was read")
	// ErrOvertaken says that a load was dropped, because a revision was stored after the one that it should follow.
	ErrOvertaken = errors.New("the definitions changed while the load was stored")
	// ErrLimit says that a load was refused for its size. The model keeps its rows.
	ErrLimit = errors.New("the load exceeds a limit of models")
)

// Stored is what a revision says about one model. Only Name is set before the model's first load.
type Stored struct {
	Name string `json:"name"`
	// Columns are all that the model's loads have brought, sorted. The list only grows.
	Columns []string `json:"columns,omitempty"`
	// Version is the revision that stored the rows.
	Version uint64 `json:"version,omitempty"`
	// Rows and Bytes are the table's [Table.Len] and [Table.Bytes].
	Rows     int       `json:"rows,omitempty"`
	Bytes    int       `json:"bytes,omitempty"`
	LoadedAt time.Time `json:"loadedAt,omitzero"`
	// Load names the records that hold the rows. Unlike Version, it is never used again after a restore.
	Load string `json:"load,omitempty"`
}

// Load is a new version of a model, which a sync has read.
type Load struct {
	Model string
	// Replaces is the model's [Stored.Version] from before the source was read.
	Replaces uint64
	// Follows, unless it is 0, is the revision that must still be the newest.
	Follows uint64
	Table   *Table
	// Columns are those that the source has, also if all their cells are null.
	Columns []string
	// News lets the load's transitions fire triggers. A load that brings a new column is never news.
	News bool
}

// Record is what a sync keeps about a model besides its rows.
type Record struct {
	// Sync is the sync's own state.
	Sync json.RawMessage `json:"sync,omitempty"`
	// Restored says that the rows come from a backup. The sync clears it after a silent run.
	Restored bool `json:"restored,omitempty"`
	// Revision is that of the stored record, for compare-and-set. It is 0 if there is none.
	Revision uint64 `json:"-"`
}
