package source

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source/formula"
	"github.com/usher-audiences/usher/internal/source/naming"
)

// ID is one entry of a list of user ids.
type ID struct {
	Row  int // the line of the file, from 1
	Text string
	Bad  error  // why the entry cannot be used
	Time string // the cell of [IDList.TimeColumn]
}

var (
	// ErrHeader marks a first line that is the name of a column.
	ErrHeader = errors.New("this looks like a header, not an ID")

	errDelimiter = errors.New("the line has a delimiter or a quote: for CSV, add a header row and name the column")
	errControl   = errors.New("the ID has a control character, or the file is not UTF-8")
)

// IDList is a list of user ids in UTF-8 or UTF-16.
type IDList struct {
	Data []byte
	// Column names the ids in CSV. Without it, Data is an audience's export, or has one id on each line.
	Column string
	// TimeColumn names a further column of CSV, which is read as text.
	TimeColumn string
	// Check returns why the caller cannot use a valid id.
	Check func(id string) error
	// Warn receives each warning about entries that may be misread.
	Warn func(message string)
}

// Read calls each for every entry, and stops at the first error that it returns.
func (l IDList) Read(ctx context.Context, each func(ID) error) error {
	text, err := listText(l.Data)
	if err != nil {
		return err
	}
	t := Table{From: "-", Stdin: strings.NewReader(text), Format: formatCSV, Encoding: "utf-8"}
	t.Warn = func(message string) { l.Warn(strings.TrimPrefix(message, t.String()+": ")) }
	first, _, _ := strings.Cut(text, "\n")
	export := isExport(strings.SplitN(first, ",", 3))
	keys := t.KeyCheck()
	deliver := func(id ID) error {
		id.Text = formula.Unescape(id.Text)
		if !export {
			id.Text = strings.TrimSpace(id.Text)
		}
		if id.Bad == nil {
			id.Bad = l.check(id.Text)
		}
		if id.Bad == nil && !export {
			keys.Inspect("", []byte(id.Text))
		}
		return each(id)
	}
	column := l.Column
	if column == "" && export {
		column = "key"
	}
	if column == "" {
		return readIDLines(text, deliver)
	}
	t.Key = column
	t.Columns = []Column{{column, "id"}}
	t.Types = map[string]string{column: typeText}
	if l.TimeColumn != "" {
		t.Columns = append(t.Columns, Column{l.TimeColumn, "time"})
		t.Types[l.TimeColumn] = typeText
	}
	_, err = t.Read(ctx, func(r Row) error {
		var cells struct{ Time string }
		if l.TimeColumn != "" {
			_ = json.Unmarshal(r.Object, &cells) // a bad row has no cells
		}
		return deliver(ID{Row: r.Place.line, Text: string(r.Key), Bad: r.Bad, Time: cells.Time})
	})
	if failed, ok := errors.AsType[*ReadError](err); ok {
		return failed.err
	}
	return err
}

func (l IDList) check(id string) error {
	if strings.ContainsFunc(id, isUnreadable) {
		return errControl
	}
	if _, err := subject.Encode(id); err != nil {
		return err
	}
	return l.Check(id)
}

// listText decodes a list. Invalid bytes become U+FFFD: a guessed encoding could name other users.
func listText(data []byte) (string, error) {
	if bytes.HasPrefix(data, []byte(zipMark)) {
		return "", errors.New("this is a workbook or an archive: save it as CSV")
	}
	text, err := decoded(bytes.NewReader(data), data, "")
	if err == nil {
		data, err = io.ReadAll(&lineFeeds{from: text})
	}
	return strings.ToValidUTF8(string(data), string(unicode.ReplacementChar)), err
}

func isUnreadable(r rune) bool {
	return unicode.IsControl(r) || r == unicode.ReplacementChar || r == '\ufeff'
}

func readIDLines(text string, each func(ID) error) error {
	headers := []string{"id", "ids", "key", "user", "userid", "customerid", "externalid", "email"}
	row, first := 0, true
	for line := range strings.Lines(text) {
		row++
		id := ID{Row: row, Text: strings.TrimSpace(strings.TrimPrefix(line, byteOrderMark))} // as where files were concatenated
		switch {
		case id.Text == "":
			continue
		case strings.ContainsAny(id.Text, ",;\t\""):
			id.Bad = errDelimiter
		case first && slices.Contains(headers, naming.Plain(id.Text)):
			id.Bad = ErrHeader
		}
		first = false
		if err := each(id); err != nil {
			return err
		}
	}
	return nil
}
