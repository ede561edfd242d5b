package source

import (
	"archive/zip"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	sharedMax  = 256 << 20 // bytes of a workbook's shared strings, which are held in memory
	columnsMax = 16384     // of a worksheet
)

// workbook holds the shared data to which a worksheet's cells refer.
type workbook struct {
	zip     *zip.Reader
	sheet   string // the path of the worksheet
	shared  []string
	formats []string // the number format of each style
	epoch   time.Time
}

type richText struct {
	Text string   `xml:"t"`
	Runs []string `xml:"r>t"`
}

var escapedRune = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

func (t richText) String() string {
	text := t.Text + strings.Join(t.Runs, "")
	if !strings.Contains(text, "_x") {
		return text
	}
	return escapedRune.ReplaceAllStringFunc(text, func(escape string) string {
		r, _ := strconv.ParseInt(escape[2:6], 16, 32) // the pattern admits only digits
		return string(rune(r))
	})
}

type cell struct {
	Ref    string   `xml:"r,attr"`
	Type   string   `xml:"t,attr"`
	Style  int      `xml:"s,attr"`
	Value  string   `xml:"v"`
	Inline richText `xml:"is"`
}

// elements streams the elements of one name from a file of the workbook.
func elements[T any](w *workbook, file, name string, each func(T) error) error {
	text, err := w.zip.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = text.Close() }() // it was only read
	held := &limitedReader{from: text}
	for d := xml.NewDecoder(held); ; held.read = 0 {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == name {
			var element T
			if err = d.DecodeElement(&element, &start); err == nil {
				err = each(element)
			}
		}
		if err != nil {
			return err
		}
	}
}

// optional ignores the absence of a file.
func optional(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// findSheet selects the first visible worksheet.
func (w *workbook) findSheet(in *input) error {
	type book struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	type relationship struct {
		ID     string `xml:"Id,attr"`
		Target string `xml:"Target,attr"`
	}
	var id, name string
	err := elements(w, "xl/workbook.xml", "workbook", func(b book) error {
		if b.Properties.Date1904 {
			w.epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
		}
		for _, s := range b.Sheets {
			switch {
			case s.State != "" && s.State != "visible":
			case id == "":
				id, name = s.ID, s.Name
			default:
				in.warn("sheets", "only the first sheet, %q, is read", name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return elements(w, "xl/_rels/workbook.xml.rels", "Relationship", func(r relationship) error {
		if r.ID == id && strings.HasPrefix(r.Target, "/") {
			w.sheet = r.Target[1:]
		} else if r.ID == id {
			w.sheet = path.Join("xl", r.Target)
		}
		return nil
	})
}

var formatLiteral = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]|[\\_*].`)

func (w *workbook) readStyles() error {
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	codes := map[int]string{22: "d h"}
	for id := 14; id <= 58; id++ { // the built-in dates and times
		switch {
		case id >= 18 && id <= 21 || id >= 45 && id <= 47 || id == 32 || id == 33:
			codes[id] = "h"
		case id <= 17 || id >= 27 && id <= 36 || id >= 50:
			codes[id] = "d"
		}
	}
	type formats struct {
		All []format `xml:",any"`
	}
	err := elements(w, "xl/styles.xml", "numFmts", func(custom formats) error {
		for _, f := range custom.All {
			codes[f.ID] = strings.ToLower(formatLiteral.ReplaceAllString(f.Code, ""))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return elements(w, "xl/styles.xml", "cellXfs", func(styles formats) error {
		for _, style := range styles.All {
			w.formats = append(w.formats, codes[style.ID])
		}
		return nil
	})
}

func (in *input) openWorkbook() (*workbook, error) {
	archive, err := zip.NewReader(in.random, in.random.Size())
	w := &workbook{zip: archive, epoch: time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)}
	if err == nil {
		err = w.findSheet(in)
	}
	if err != nil {
		return nil, fmt.Errorf("not an .xlsx workbook: %w", err)
	}
	size := 0
	err = elements(w, "xl/sharedStrings.xml", "si", func(t richText) error {
		text := t.String()
		if size += len(text) + 16; size > sharedMax {
			return errors.New("the workbook has more than 256 MB of distinct text: save it as CSV")
		}
		w.shared = append(w.shared, text)
		return nil
	})
	return w, errors.Join(optional(err), optional(w.readStyles()))
}

// value returns the text of a cell, and whether that text is a JSON number or boolean.
func (w *workbook) value(c cell) (text string, literal bool, err error) {
	switch {
	case c.Type == "inlineStr":
		return c.Inline.String(), false, nil
	case c.Value == "":
		return "", false, nil
	case c.Type == "s":
		i, err := strconv.Atoi(c.Value)
		if err != nil || i < 0 || i >= len(w.shared) {
			return "", false, fmt.Errorf("cell %s refers to missing text", c.Ref)
		}
		return w.shared[i], false, nil
	case c.Type == "b":
		return strconv.FormatBool(c.Value == "1"), true, nil
	case c.Type != "" && c.Type != "n":
		return c.Value, false, nil
	}
	n, err := strconv.ParseFloat(c.Value, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return "", false, fmt.Errorf("cell %s: %q is not a number", c.Ref, c.Value)
	}
	format := ""
	if c.Style >= 0 && c.Style < len(w.formats) {
		format = w.formats[c.Style]
	}
	text, literal = w.number(n, format)
	return text, literal, nil
}

func (w *workbook) number(n float64, format string) (text string, literal bool) {
	days, fraction := math.Modf(n)
	at := w.epoch.AddDate(0, 0, int(days)).Add(time.Duration(math.Round(fraction*86400e3)) * time.Millisecond)
	isDate, isTime := strings.ContainsAny(format, "dy"), strings.ContainsAny(format, "hs")
	switch {
	case isDate && !isTime && fraction == 0:
		return at.Format(time.DateOnly), false
	case isDate:
		return at.Format(time.RFC3339Nano), false
	case isTime && days == 0:
		return at.Format(timeOfDay), false
	case len(format) > 1 && strings.Trim(format, "0") == "" && fraction == 0: // an id or a postal code with leading zeros
		return fmt.Sprintf("%0*.0f", len(format), n), false
	case fraction != 0: // a spreadsheet shows 15 digits
		n, _ = strconv.ParseFloat(strconv.FormatFloat(n, 'g', 15, 64), 64)
	}
	return strconv.FormatFloat(n, 'f', -1, 64), true
}

// sheetRow is the cells of one row, by column.
type sheetRow struct {
	text    []string
	literal []bool
}

func (w *workbook) row(cells []cell) (r sheetRow, err error) {
	for _, c := range cells {
		column := 0
		for _, letter := range strings.TrimRight(c.Ref, "0123456789") {
			if column = column*26 + int(letter-'A') + 1; column < 1 || column > columnsMax {
				return r, fmt.Errorf("invalid cell reference %q", c.Ref)
			}
		}
		for len(r.text) < column-1 {
			r.text, r.literal = append(r.text, ""), append(r.literal, false)
		}
		text, literal, err := w.value(c)
		if err != nil {
			return r, err
		}
		r.text, r.literal = append(r.text, text), append(r.literal, literal)
	}
	return r, nil
}

// sheetReader holds the first rows back until the header is known.
type sheetReader struct {
	in    *input
	each  func(Row) error
	first []sheetRow
	grid  *grid
}

func (s *sheetReader) add(r sheetRow) error {
	if s.grid == nil {
		if s.first = append(s.first, r); len(s.first) < titlesMax {
			return nil
		}
		return s.start()
	}
	width := s.grid.width // cells to the right of the header have no column
	record := slices.Concat(r.text, make([]string, max(0, width-len(r.text))))[:width]
	if key := s.grid.user; key >= 0 && key < len(r.literal) && r.literal[key] && len(record[key]) > 15 {
		return s.each(Row{Bad: fmt.Errorf("the key %s is a number of more than 15 digits, which a spreadsheet rounds", record[key])})
	}
	return s.grid.add(record, r.literal[:min(width, len(r.literal))])
}

func (s *sheetReader) start() (err error) {
	if len(s.first) == 0 {
		return errors.New("the first sheet is empty")
	}
	var records [][]string
	for _, r := range s.first {
		records = append(records, r.text)
	}
	header := s.in.findHeader(records)
	s.grid, err = s.in.newGrid(records[header], s.each)
	for _, r := range s.first[header+1:] {
		if err == nil {
			err = s.add(r)
		}
	}
	return err
}

// readXLSX streams the first visible worksheet. A formula gives its stored result.
func (in *input) readXLSX(ctx context.Context, each func(Row) error) ([]string, error) {
	w, err := in.openWorkbook()
	if err != nil {
		return nil, err
	}
	type row struct {
		Cells []cell `xml:"c"`
	}
	s := sheetReader{in: in, each: each}
	err = elements(w, w.sheet, "row", func(stored row) error {
		r, err := w.row(stored.Cells)
		if err == nil && !blank(r.text) {
			err = s.add(r)
		}
		return errors.Join(err, context.Cause(ctx))
	})
	if err == nil && s.grid == nil {
		err = s.start()
	}
	if err != nil {
		return nil, err
	}
	return s.grid.finish(), nil
}
