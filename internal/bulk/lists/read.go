package lists

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// IDsMax bounds the distinct IDs of a list.
	IDsMax = 100_000
	// badRowsMax is how many bad rows a Result lists.
	badRowsMax = 100
	sampleMax  = 5
	// stdinPrefix begins the messages of package source about a stream.
	stdinPrefix = "standard input: "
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
	ids    []usher.UserKey
	listed map[usher.UserKey]bool

	placeholders membership.Placeholders
	rounded      *regexp.Regexp
}

func read(ctx context.Context, r *Request, placeholders membership.Placeholders) (*file, error) {
	f := &file{
		Result: Result{Sample: []string{}, BadRows: []BadRow{}}, listed: make(map[usher.UserKey]bool),
		placeholders: placeholders, rounded: regexp.MustCompile(`^\d[.,]\d+E\+\d+$`),
	}
	var err error
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(r.Text, "\ufeff"))
	if r.Column == "" {
		err = f.readLines(text)
	} else {
		err = f.readCSV(ctx, text, r.Column)
	}
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "%s", strings.TrimPrefix(err.Error(), stdinPrefix))
	}
	f.IDs = len(f.ids)
	return f, nil
}

func (f *file) readLines(text string) error {
	row := 0
	for line := range strings.Lines(text) {
		row++
		switch id := strings.TrimSpace(line); {
		case id == "":
		case strings.ContainsAny(id, ",;\t\""):
			f.reject(row, id, "the line has a delimiter or a quote: for CSV, add a header row and name the column")
		case len(f.ids)+f.Bad == 0 && isHeader(id):
			f.reject(row, id, "this looks like a header, not an ID")
		default:
			if err := f.add(row, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func isHeader(line string) bool {
	name := strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(line))
	return slices.Contains([]string{"id", "ids", "key", "user", "userid", "customerid", "externalid", "email"}, name)
}

func (f *file) readCSV(ctx context.Context, text, column string) error {
	table := source.Table{
		From: "-", Stdin: strings.NewReader(text), Format: "csv", Encoding: "utf-8", Key: column,
		Columns: []source.Column{{Name: column, As: "id"}}, Types: map[string]string{column: "text"},
		Warn: func(message string) { f.Warnings = append(f.Warnings, strings.TrimPrefix(message, stdinPrefix)) },
	}
	row := 1
	_, err := table.Read(ctx, func(r source.Row) error {
		if row++; r.Bad != nil {
			f.reject(row, "", r.Bad.Error())
			return nil //nolint:nilerr // the bad row is reported as rejected, and reading continues
		}
		return f.add(row, strings.TrimSpace(string(r.Key)))
	})
	return err
}

func (f *file) add(row int, id string) error {
	key := usher.UserKey(id)
	switch _, err := subject.Encode(id); {
	case err != nil:
		f.reject(row, id, err.Error())
	case f.placeholders.Has(id):
		f.reject(row, id, "this is a placeholder, not an ID")
	case f.rounded.MatchString(id):
		f.reject(row, id, "a spreadsheet has rounded this ID: export the column as text")
	case strings.ContainsFunc(id, func(r rune) bool { return unicode.IsControl(r) || r == unicode.ReplacementChar || r == '\ufeff' }):
		f.reject(row, id, "the ID has a control character, or the file is not UTF-8")
	case f.listed[key]:
		f.Duplicates++
	case len(f.ids) == IDsMax:
		return errors.New("a list holds at most 100,000 IDs: sync a trait for a larger one")
	default:
		if f.ids, f.listed[key] = append(f.ids, key), true; len(f.Sample) < sampleMax {
			f.Sample = append(f.Sample, id)
		}
	}
	return nil
}

func (f *file) reject(row int, value, problem string) {
	if f.Bad++; len(f.BadRows) < badRowsMax {
		f.BadRows = append(f.BadRows, BadRow{Row: row, Value: audience.ClipWord(value), Problem: problem})
	}
}
