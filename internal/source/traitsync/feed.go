package traitsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/rules/membership"
)

// Feed describes the tables of a sync, and where its state is.
type Feed struct {
	// People is the main table, with one row per user. Its columns become traits.
	People table.Table
	// Lists are tables with any number of rows per user, keyed by the name of the trait that holds the rows
	// as a list of objects.
	Lists map[string]table.Table
	// Newest has the limits of the lists that have one.
	Newest map[string]Newest
	// Entity, if set, names the entity that the rows describe. Their keys are then its ids.
	Entity string
	// Owner, if set, names the trait that holds the user id of an entity's owner.
	Owner string
	// Unset removes the traits of a user whose row was deleted. By default they stay.
	Unset bool
	// Dir holds the ledger and, during a run, temporary files.
	Dir string
	// Legacy is the directory that this feed would have used in the first ledger format. While Dir is empty,
	// the feed adopts the part of it that describes its own users.
	Legacy string
}

// Publisher takes trait updates; [usher.Client] is one.
type Publisher interface {
	UpdateTraitsRawAsync(ctx context.Context, key usher.UserKey, payload []byte) error
	Flush(ctx context.Context) error
}

// Options change one run.
type Options struct {
	// Accept proceeds although a table has lost a column or most of its rows.
	Accept bool
	// Again resends every trait that this feed has set, changed or not, as imported.
	Again bool
	// Preview, if set, receives each update instead of the log. Such a dry run records nothing. An error ends
	// it.
	Preview func(payload []byte) error
	// Bad, if set, receives the error of each unusable row or user. Their traits stay as last sent, except withdrawals.
	Bad func(error)
	// OnTraits, if set, receives the entity and the paths of the traits before anything is sent.
	OnTraits func(entity string, paths []string)
	// OnTexts, if set, receives some texts of each path that has any, before OnTraits.
	OnTexts func(path string, texts []string)
	// OnSuggestion, if set, receives a type that a path's column may need, before OnTraits.
	OnSuggestion func(path, column, kind string)
	// Progress, if set, is updated during the run.
	Progress *Progress
	// Placeholders are ids that are no key: a row with one is bad.
	Placeholders membership.Placeholders
}

// Progress counts the work of a run so far.
type Progress struct {
	Rows     atomic.Int64 // read, of all tables
	Whole    atomic.Int64 // users in total; 0 until all rows are read
	Compared atomic.Int64 // users
	Sent     atomic.Int64 // updates
}

// Result counts the rows and updates of a run.
type Result struct {
	Rows      int64 `json:"rows"`      // read
	People    int64 `json:"people"`    // users with a row in the main table
	Updated   int64 `json:"updated"`   // sent, and stored by the log
	Unchanged int64 `json:"unchanged"` // not sent
	Removed   int64 `json:"removed"`   // users whose traits were unset because their row is gone
	Bad       int64 `json:"bad"`       // unusable rows and users
	Orphans   int64 `json:"orphans"`   // keys of a list table that the main table lacks
	// Imported counts the updates with values that fire no trigger: those of a first run, a new column, an edit or a resend.
	Imported int64 `json:"imported,omitempty"`
	// Unclaimed counts the users in Feed.Legacy that were not adopted, because they may be another source's.
	Unclaimed int64 `json:"unclaimed,omitempty"`
}

// Validate checks the feed without reading its tables.
func (f Feed) Validate() error {
	if err := f.People.Validate(); err != nil {
		return err
	}
	if f.Owner != "" && f.Entity == "" {
		return errors.New("only the rows of an entity have an owner: name the entity")
	}
	if len(f.Lists) > listsMax {
		return fmt.Errorf("%d lists, at most %d", len(f.Lists), listsMax)
	}
	for _, name := range f.listNames() {
		if err := f.Lists[name].Validate(); err != nil {
			return fmt.Errorf("list %s: %w", name, err)
		}
		if newest, limited := f.Newest[name]; limited {
			if err := newest.check(f.Lists[name].Columns); err != nil {
				return fmt.Errorf("list %s: newest: %w", name, err)
			}
		}
	}
	return nil
}

// listsMax keeps a table's number within the one byte that precedes each sorted row.
const listsMax = 100

func (f Feed) listNames() []string { return slices.Sorted(maps.Keys(f.Lists)) }

// Run reads the tables, and publishes the values that differ from those last sent.
//
// It returns [ErrInUse], [ErrShape], [ErrBadRows], [ErrNotSent], or a read error. The result then counts the
// work done so far.
func (f Feed) Run(ctx context.Context, to Publisher, options Options) (result Result, err error) {
	if options.Progress == nil {
		options.Progress = new(Progress)
	}
	if options.Bad == nil {
		options.Bad = func(error) {}
	}
	l, err := openLedger(f.Dir)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, l.lock.Close()) }()
	r := &reading{Feed: f, options: options, result: &result, rows: extsort.New(f.Dir, extsort.Memory)}
	defer r.rows.Close()
	began := time.Now()
	found, err := r.read(ctx)
	if err != nil {
		return result, err
	}
	if err := r.survey(found); err != nil {
		return result, err
	}
	now, err := r.reshape(l, found)
	if err != nil {
		return result, err
	}
	c := &comparison{ledger: l, to: to}
	c.differ = newDiffer(r, &now, c)
	if err := r.checkingSizes(ctx, to, c.run); err != nil || options.Preview != nil {
		return result, err
	}
	now.finish(r.skipped())
	now.LastRun = began
	return result, l.setShape(now)
}

// reshape compares the tables with the previous run's and, unless this is a preview,
// records them as they are now.
func (r *reading) reshape(l *ledger, found shape) (shape, error) {
	before, err := l.shape()
	var adopted adoption
	if err == nil && before.Rows == nil && r.Legacy != "" {
		adopted, err = r.adopt(l, found)
		before = adopted.shape
	}
	if err == nil {
		found.LegacyRun, err = l.legacyTime(before)
	}
	if err != nil {
		return found, err
	}
	now, err := before.next(found, r.options.Accept)
	if err != nil {
		return now, err
	}
	now.noteEdits(&before, &r.Feed)
	if r.options.Preview != nil {
		return now, nil
	}
	if err := l.setShape(now); err != nil || !adopted.whole {
		return now, err
	}
	return now, removeLedger(r.Legacy)
}

var (
	// ErrInUse is returned when another process syncs with the same directory.
	ErrInUse = errors.New("another sync is running with this state directory")
	// ErrShape is returned, before anything is sent, when a table has lost a column
	// or most of its rows since the run before.
	ErrShape = errors.New("a source table may be incomplete")
	// ErrBadRows is returned, before anything is sent, when no row of a table is usable
	// or a row of a list cannot be read.
	ErrBadRows = errors.New("unusable rows")
	// ErrNotSent is returned when the log did not store some updates. The next run
	// sends them.
	ErrNotSent = errors.New("some updates were not stored")
)
