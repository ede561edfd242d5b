package traitsync

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// shape records the tables' columns and sizes, to detect a damaged source in the next run. Its maps are keyed
// by the name of a list, and by "" for the main table.
type shape struct {
	Format int              `json:"format,omitempty"` // 0 in the first ledger format
	Names  []string         `json:"names"`            // of the traits, sorted
	Gone   []string         `json:"gone,omitempty"`   // removed columns, whose traits some users may still have
	Rows   map[string]int64 `json:"rows"`
	Entity string           `json:"entity,omitempty"` // see [Feed.Entity]
	Owner  string           `json:"owner,omitempty"`  // see [Feed.Owner]
	// LastRun is when the last finished run began.
	LastRun time.Time `json:"lastRun,omitzero"`
	// Usable counts the rows that could be read and had a key.
	Usable map[string]int64 `json:"usable,omitempty"`
	// Columns are those of each list.
	Columns map[string][]string `json:"columns,omitempty"`
	// Absent are the selected fields that no row of a JSON Lines file had.
	Absent map[string][]string `json:"absent,omitempty"`
	// Filled counts, by trait, the users with rows in a list or with a value in a selected JSON Lines field.
	// A changed key format or a renamed field empties those.
	Filled map[string]int64 `json:"filled,omitempty"`
	// Parts describes each table that is a folder or an S3 prefix.
	Parts map[string]parts `json:"parts,omitempty"`
	// LegacyRun is when the last run of the first ledger format ended, if there was one.
	LegacyRun time.Time `json:"legacyRun,omitzero"`
	// NewRows is set until a first run has finished, and NewNames lists the traits that no finished
	// run has read. Their values are sent as imported, also when an interrupted run resumes.
	NewRows  bool     `json:"newRows,omitempty"`
	NewNames []string `json:"newNames,omitempty"`
	// Mapping is that of the last run that began. Release 0.8.0 drops it and the next two fields, so they are never stale.
	Mapping *mapping `json:"mapping,omitempty"`
	Edited  edited   `json:"edited,omitzero"`
	// Skipped is set if the last finished full run, or a later one, had bad rows that an edit may repair.
	Skipped bool `json:"skipped,omitempty"`
}

// paths returns the names of the traits, and the columns of the lists as LIST.COLUMN.
func (s shape) paths() []string {
	paths := slices.Clone(s.Names)
	for _, name := range s.Names {
		for _, column := range s.Columns[name] {
			paths = append(paths, name+"."+column)
		}
	}
	return paths
}

// finish records that a full run has sent everything.
func (s *shape) finish(skipped bool) {
	s.Gone = nil
	s.NewRows = false
	s.NewNames = nil
	s.Edited = edited{}
	s.Skipped = skipped
}

const shapeFormat = 2

// parts describes the files of one table.
type parts struct {
	Count  int  `json:"count"`
	Marked bool `json:"marked"` // as complete, by a _SUCCESS file or a manifest
	// removes is set if a missing row removes data from a user.
	removes bool
}

// seed makes the hash of a row depend on the names of the traits, and on the owner's.
func (s shape) seed() uint64 { return xxhash.Sum64String(strings.Join(s.Names, "\x00") + s.Owner) }

func (l *ledger) shape() (shape, error) {
	var s shape
	text, err := os.ReadFile(l.path(shapeFile))
	if errors.Is(err, os.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", l.path(shapeFile), err)
	}
	return s, nil
}

func (l *ledger) setShape(s shape) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	next := l.path(shapeFile + ".new")
	if err := os.WriteFile(next, text, 0o640); err != nil {
		return err
	}
	return os.Rename(next, l.path(shapeFile))
}

// shrunkMin is how many rows a table must have had for the loss of more than half of them to be refused. The
// loss of all rows is always refused.
const shrunkMin = 100

// next returns the shape to store for this run, or [ErrShape]. A table that is being reloaded looks empty,
// and a renamed column is missing: syncing either would remove all users from their audiences.
func (s shape) next(found shape, accept bool) (shape, error) {
	if wrong := s.losses(found); len(wrong) > 0 && !accept {
		return s, fmt.Errorf("%w: %s", ErrShape, strings.Join(wrong, "; "))
	}
	found.Gone = missingFrom(found.Names, slices.Concat(s.Names, s.Gone))
	slices.Sort(found.Gone)
	found.Gone = slices.Compact(found.Gone)
	found.LastRun = s.LastRun
	isFirstRun := s.Rows == nil && s.LegacyRun.IsZero()
	found.NewRows = s.NewRows || s.Entity != found.Entity || isFirstRun
	if s.Rows != nil {
		found.NewNames = missingFrom(missingFrom(s.NewNames, s.Names), found.Names)
	}
	return found, nil
}

// losses describes the columns and rows that the tables have lost since the previous run.
func (s shape) losses(found shape) (wrong []string) {
	lost := missingFrom(found.Names, s.Names)
	if len(lost) > 0 {
		wrong = append(wrong, "missing columns: "+strings.Join(lost, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(found.Rows)) {
		wrong = append(wrong, s.tableLosses(found, name, lost)...)
	}
	for _, name := range slices.Sorted(maps.Keys(found.Filled)) {
		if before, now := s.Filled[name], found.Filled[name]; len(wrong) == 0 && before >= shrunkMin && now < before/2 {
			wrong = append(wrong, fmt.Sprintf("%d users had a value for %s, and now %d do", before, name, now))
		}
	}
	return wrong
}

// tableLosses describes one table's losses, apart from the columns already reported.
func (s shape) tableLosses(found shape, name string, reported []string) (wrong []string) {
	label := "list " + name
	if name == "" {
		label = "the main table"
	}
	before, now := s.Usable[name], found.Usable[name]
	if s.Usable == nil {
		before, now = s.Rows[name], found.Rows[name]
	}
	emptied := now == 0 && before > 0
	lostMostRows := before >= shrunkMin && now < before/2
	if emptied || lostMostRows {
		wrong = append(wrong, fmt.Sprintf("%s had %d usable rows and now has %d", label, before, now))
	}
	switch was, is := s.Parts[name], found.Parts[name]; {
	case !is.removes:
	case is.Count < was.Count:
		wrong = append(wrong, fmt.Sprintf("%s had %d part files and now has %d", label, was.Count, is.Count))
	case !is.Marked && (was.Marked || now < before):
		wrong = append(wrong, label+" may be partly written: it has no _SUCCESS file, and it had such a file, or more rows, in the last run")
	}
	if found.Usable[name] == 0 {
		return wrong // its columns are unknown
	}
	absent := missingFrom(s.Absent[name], found.Absent[name])
	if name == "" {
		absent = missingFrom(reported, absent)
	}
	if len(absent) > 0 {
		wrong = append(wrong, fmt.Sprintf("no row of %s has the field %s", label, strings.Join(absent, ", ")))
	} else if lost := missingFrom(found.Columns[name], s.Columns[name]); len(lost) > 0 {
		wrong = append(wrong, fmt.Sprintf("missing columns of %s: %s", label, strings.Join(lost, ", ")))
	}
	return wrong
}

// missingFrom returns the names that are not in have.
func missingFrom(have, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(have, name) })
}
