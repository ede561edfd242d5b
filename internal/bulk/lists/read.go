package lists

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/bulk/known"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// IDsMax bounds the distinct IDs of a list.
	IDsMax = 100_000
	// TextMax bounds an upload, in bytes. It fits IDsMax rows with a few other columns.
	TextMax = 16 << 20
	// badRowsMax is how many bad rows a Result lists.
	badRowsMax = 100
	sampleMax  = 5
)

// BadRow is a row that was left out.
type BadRow struct {
	Row     int    `json:"row" doc:"From 1. In CSV the header is row 1, and blank lines are not counted."`
	Value   string `json:"value,omitempty" doc:"The start of its ID."`
	Problem string `json:"problem"`
}

// file is the content of an upload.
type file struct {
	Result
	// mistyped is set if a bad row may have been meant as an address.
	mistyped bool

	ids    []usher.UserKey
	listed map[usher.UserKey]bool

	byAddress bool
	addresses []string // canonical
	unindexed bool     // no user can be found by address
}

func newFile() *file {
	return &file{Result: Result{Sample: []string{}, BadRows: []BadRow{}}, listed: make(map[usher.UserKey]bool)}
}

var (
	rounded   = regexp.MustCompile(`^\d[.,]\d+E\+\d+$`)
	errErased = errors.New("this user was erased and has not been active since")
)

// read parses an upload. erased reports whether a user's trait updates are dropped after an erasure.
func read(ctx context.Context, r *Request, keyOf func(string) (usher.UserKey, error), placeholders membership.Placeholders, erased func(usher.UserKey) bool) (*file, error) {
	f := newFile()
	check := func(id string) error {
		switch key, err := keyOf(id); {
		case err != nil:
			return err
		case placeholders.Has(id):
			return errors.New("this is a placeholder, not an ID")
		case rounded.MatchString(id):
			return errors.New("a spreadsheet has rounded this ID: export the column as text")
		case erased(key):
			return errErased
		}
		return nil
	}
	list := source.IDList{Data: []byte(r.Text), Column: r.Column, Check: check, Warn: f.warn}
	add := func(id source.ID) error {
		key, _ := keyOf(id.Text) // check has marked a bad one
		return f.add(id, key)
	}
	if err := list.Read(ctx, add); err != nil {
		return nil, control.Refusef(control.CodeInvalid, "%s", err)
	}
	f.IDs = len(f.ids)
	if f.Erased > 0 {
		f.warn(fmt.Sprintf("IDs of erased users are left out: %d. If such a user returns, the list does not include them until it is uploaded again", f.Erased))
	}
	return f, nil
}

func (f *file) warn(message string) { f.Warnings = append(f.Warnings, message) }

func (f *file) add(id source.ID, key usher.UserKey) error {
	switch {
	case id.Bad != nil:
		f.reject(id)
	case f.listed[key]:
		f.Duplicates++
	case len(f.ids) == IDsMax:
		return errors.New("a list holds at most 100,000 IDs: sync a trait for a larger one")
	default:
		f.ids = append(f.ids, key)
		f.listed[key] = true
		if len(f.Sample) < sampleMax {
			f.Sample = append(f.Sample, string(key))
		}
	}
	return nil
}

func (f *file) reject(id source.ID) {
	if errors.Is(id.Bad, errErased) {
		f.Erased++
	}
	if f.byAddress && id.Text != "" && !errors.Is(id.Bad, source.ErrHeader) {
		f.mistyped = true
	}
	f.Bad++
	if len(f.BadRows) < badRowsMax {
		f.BadRows = append(f.BadRows, BadRow{Row: id.Row, Value: audience.ClipWord(id.Text), Problem: id.Bad.Error()})
	}
}

// countKnown looks up the listed users. A failure is only a warning, because the upload does not depend on it.
func (f *file) countKnown(ctx context.Context, nc *nats.Conn) {
	count, err := known.Users(ctx, nc, f.ids)
	if err != nil {
		f.warn(fmt.Sprintf("cannot tell how many IDs are known %s: %v", f.Members(), err))
		return
	}
	f.Checked = count.Checked
	f.Known = count.Known
	f.Unknown = count.Unknown[:min(len(count.Unknown), sampleMax)]
	if !f.MostlyUnknown() {
		return
	}
	matched := "the user IDs that events and syncs send, unless it is uploaded by address"
	if f.entity != "" {
		matched = "the IDs that events and syncs send for that entity"
	}
	f.warn(fmt.Sprintf("known %s: %d of %d checked IDs. A list matches %s", f.Members(), f.Known, f.Checked, matched))
}

// Members names what the list holds, in the plural.
func (r *Result) Members() string {
	if r.entity == "" {
		return "users"
	}
	return "keys of entity " + r.entity
}

// MostlyUnknown reports whether fewer than half of the checked IDs are known users.
func (r *Result) MostlyUnknown() bool { return 2*r.Known < r.Checked }
