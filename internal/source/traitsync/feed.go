package traitsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/usher-audiences/usher"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/rules/membership"
)

// Feed says whose traits come from where.
type Feed struct {
	// People is the table with one row for each person; its columns are traits.
	People table.Table
	// Lists are tables with any number of rows for each, by the name of the trait
	// that holds them as a list of objects.
	Lists map[string]table.Table
	// Unset takes the traits of a person away whose row is gone. Else they stay.
	Unset bool
	// Dir keeps what was sent, and, while a run reads, the tables.
	Dir string
	// Legacy is the directory that this feed would have used in the first ledger format.
	// While Dir is empty, the feed adopts the part of it that describes its own people.
	Legacy string
}

// Publisher takes trait updates; [usher.Client] is one.
type Publisher interface {
	UpdateTraitsRawAsync(ctx context.Context, key usher.UserKey, payload []byte) error
	Flush(ctx context.Context) error
}

// Options change one run.
type Options struct {
	// Accept takes tables that have lost a column or most of their rows as they are.
	Accept bool
	// Again resends every trait that this feed has set, changed or not, as imported.
	Again bool
	// Preview is given each update, as it would be published, in place of the log.
	// Nothing is remembered of such a run. An error ends it.
	Preview func(payload []byte) error
	// Bad is told of each row and person that cannot be used, and why. They keep
	// what they were sent before. Nil tells nobody.
	Bad func(error)
	// Progress counts while the run goes on; it may be nil.
	Progress *Progress
	// Placeholders are ids that are no key: a row with one is bad.
	Placeholders membership.Placeholders
}

// Progress says how far a run is.
type Progress struct {
	Rows     atomic.Int64 // read, of all tables
	Whole    atomic.Int64 // people, once all is read; 0 before
	Compared atomic.Int64 // people
	Sent     atomic.Int64 // updates
}

// Result counts what a run did.
type Result struct {
	Rows      int64 `json:"rows"`      // read
	People    int64 `json:"people"`    // with a row of their own
	Updated   int64 `json:"updated"`   // sent, and stored by the log
	Unchanged int64 `json:"unchanged"` // not sent
	Removed   int64 `json:"removed"`   // traits taken away, because the row is gone
	Bad       int64 `json:"bad"`       // rows and people that cannot be used
	Orphans   int64 `json:"orphans"`   // keys in a list's table that no person has
	// Imported counts the updates that fire no trigger: those of a first run, a new column or a resend.
	Imported int64 `json:"imported,omitempty"`
	// Unclaimed counts the people in Feed.Legacy who may be another source's, and were not adopted.
	Unclaimed int64 `json:"unclaimed,omitempty"`
}

// Validate returns what can be seen to be wrong without reading.
func (f Feed) Validate() error {
	if err := f.People.Validate(); err != nil {
		return err
	}
	if len(f.Lists) > listsMax {
		return fmt.Errorf("%d lists, at most %d", len(f.Lists), listsMax)
	}
	for _, name := range f.listNames() {
		if err := f.Lists[name].Validate(); err != nil {
			return fmt.Errorf("list %s: %w", name, err)
		}
	}
	return nil
}

// listsMax is how many tables fit the one byte that tells whose row it is.
const listsMax = 100

func (f Feed) listNames() []string { return slices.Sorted(maps.Keys(f.Lists)) }

// Run reads the tables, and publishes what is not as it was sent before.
//
// It returns [ErrInUse], [ErrShape], [ErrBadRows], [ErrNotSent], or what kept it from reading;
// the result counts what was done until then.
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
	defer func() { err = errors.Join(err, l.close()) }()
	r := &reading{Feed: f, options: options, result: &result, rows: extsort.New(f.Dir, extsort.Memory)}
	defer r.rows.Close()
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
	if err := c.run(ctx); err != nil || options.Preview != nil {
		return result, err
	}
	now.finish()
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
	now, err := before.become(found, r.options.Accept)
	if err != nil || r.options.Preview != nil {
		return now, err
	}
	if err := l.setShape(now); err != nil || !adopted.whole {
		return now, err
	}
	return now, removeLedger(r.Legacy)
}
