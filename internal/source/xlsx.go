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
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

const (
	sharedMax  = 256 << 20 // bytes of a workbook's shared strings, which are held in memory
	columnsMax = 16384     // of a worksheet
)

var errEmptySheet = errors.New("the sheet is empty")

// workbook holds the shared data to which a worksheet's cells refer.
type workbook struct {
	files   map[string]*zip.File // by partName
	parts   map[string]string    // the paths of the shared strings and the styles, by relationship type
	sheet   sheet                // the one to read
	others  []string             // the quoted names of the other visible worksheets
	stale   bool                 // the writer did not calculate its formulas
	shared  []string
	formats []string // the number format of each style
	epoch   time.Time
}

type sheet struct {
	Name  string `xml:"name,attr"`
	State string `xml:"state,attr"`
	ID    string `xml:"id,attr"`
	path  string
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
	Ref     string    `xml:"r,attr"`
	Type    string    `xml:"t,attr"`
	Style   int       `xml:"s,attr"`
	Formula *struct{} `xml:"f"`
	Value   *string   `xml:"v"`
	Inline  richText  `xml:"is"`
}

// partName returns the path of a workbook's file in the form in which paths are compared.
func partName(name string) string {
	if plain, err := url.PathUnescape(name); err == nil {
		name = plain
	}
	return strings.ToLower(path.Join("/", strings.ReplaceAll(name, `\`, "/")))
}

// elements streams the elements of one name from a file of the workbook.
func elements[T any](w *workbook, file, name string, each func(T) error) error {
	stored := w.files[partName(file)]
	if stored == nil {
		return fmt.Errorf("%s: %w", file, fs.ErrNotExist)
	}
	text, err := stored.Open()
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

type relationship struct {
	ID     string `xml:"Id,attr"`
	Type   string `xml:"Type,attr"`
	Target string `xml:"Target,attr"`
}

// relationships returns those of a part by their ids, and records their targets by type.
func (w *workbook) relationships(part string) (map[string]relationship, error) {
	dir, name := path.Split(part)
	found := make(map[string]relationship)
	return found, elements(w, dir+"_rels/"+name+".rels", "Relationship", func(r relationship) error {
		r.Type = path.Base(r.Type)
		if !strings.HasPrefix(r.Target, "/") {
			r.Target = path.Join(dir, r.Target)
		}
		found[r.ID], w.parts[r.Type] = r, r.Target
		return nil
	})
}

// worksheets reads the workbook's settings, and returns its worksheets in order.
func (w *workbook) worksheets() (sheets []sheet, err error) {
	type book struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad bool `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
		Sheets []sheet `xml:"sheets>sheet"`
	}
	if _, err := w.relationships(""); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	main := w.parts["officeDocument"]
	targets, err := w.relationships(main)
	if err != nil {
		return nil, err
	}
	err = elements(w, main, "workbook", func(b book) error {
		w.stale = b.Calculation.OnLoad
		if b.Properties.Date1904 {
			w.epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
		}
		for _, s := range b.Sheets {
			s.path = targets[s.ID].Target
			if targets[s.ID].Type != "chartsheet" {
				sheets = append(sheets, s)
			}
		}
		return nil
	})
	return sheets, err
}

// selectSheet selects the worksheet with a name, or else the first visible one.
func (w *workbook) selectSheet(sheets []sheet, name string) error {
	found := false
	for _, s := range sheets {
		visible := s.State == "" || s.State == "visible"
		isDefault := name == "" && visible
		if !found && (isDefault || strings.EqualFold(s.Name, name)) {
			w.sheet, found = s, true
		} else if visible {
			w.others = append(w.others, strconv.Quote(s.Name))
		}
	}
	switch {
	case found:
		return nil
	case len(w.others) == 0:
		return errors.New("the workbook has no visible sheet")
	}
	return fmt.Errorf("no sheet is named %q; available sheets: %s", name, strings.Join(w.others, ", "))
}

var (
	formatLiteral = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]|[\\_*].`)
	elapsedTime   = regexp.MustCompile(`(?i)\[(h+|m+|s+)\]`)
)

func (w *workbook) readStyles() error {
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	codes := map[int]string{22: "d h"}
	for id := 14; id <= 58; id++ { // the built-in dates and times
		switch {
		case id >= 18 && id <= 21, id == 32, id == 33, id == 45, id == 47:
			codes[id] = "h"
		case id <= 17, id >= 27 && id <= 36, id >= 50:
			codes[id] = "d"
		}
	}
	type formats struct {
		All []format `xml:",any"`
	}
	err := elements(w, w.parts["styles"], "numFmts", func(custom formats) error {
		for _, f := range custom.All {
			codes[f.ID] = strings.ToLower(formatLiteral.ReplaceAllString(f.Code, ""))
			if elapsedTime.MatchString(f.Code) { // a duration, like the built-in 46, is a number of days
				codes[f.ID] = ""
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return elements(w, w.parts["styles"], "cellXfs", func(styles formats) error {
		for _, style := range styles.All {
			w.formats = append(w.formats, codes[style.ID])
		}
		return nil
	})
}

func (in *input) openWorkbook() (*workbook, error) {
	archive, err := zip.NewReader(in.random, in.random.Size())
	if err != nil {
		return nil, fmt.Errorf("not an .xlsx workbook: %w", err)
	}
	w := &workbook{
		files: make(map[string]*zip.File), epoch: time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC),
		parts: map[string]string{"officeDocument": "xl/workbook.xml", "sharedStrings": "xl/sharedStrings.xml", "styles": "xl/styles.xml"},
	}
	for _, file := range archive.File {
		w.files[partName(file.Name)] = file
	}
	sheets, err := w.worksheets()
	if err != nil {
		return nil, fmt.Errorf("not an .xlsx workbook: %w", err)
	}
	if err := w.selectSheet(sheets, in.Sheet); err != nil {
		return nil, err
	}
	size := 0
	err = elements(w, w.parts["sharedStrings"], "si", func(t richText) error {
		text := t.String()
		size += len(text) + 16
		if size > sharedMax {
			return errors.New("the workbook has more than 256 MB of distinct text: save it as CSV")
		}
		w.shared = append(w.shared, text)
		return nil
	})
	return w, errors.Join(optional(err), optional(w.readStyles()))
}

// fault says why a cell has no value, or one that may be wrong. It returns "" for other cells.
func (w *workbook) fault(c cell) string {
	const remedy = "open the workbook in a spreadsheet program and save it"
	switch {
	case c.Type == "e":
		return "an error value is read as missing"
	case c.Formula == nil || c.Type == "inlineStr":
	case c.Value == nil, *c.Value == "" && c.Type != "str":
		return "a formula without a stored result is read as missing; " + remedy
	case w.stale && *c.Value == "0":
		return "a formula is read as 0, which may be a placeholder for its result; " + remedy
	}
	return ""
}

// value returns the text of a cell, and whether that text is a JSON number or boolean.
func (w *workbook) value(c cell) (text string, literal bool, err error) {
	switch {
	case c.Type == "inlineStr":
		return c.Inline.String(), false, nil
	case c.Value == nil || *c.Value == "" || c.Type == "e":
		return "", false, nil
	case c.Type == "s":
		i, err := strconv.Atoi(*c.Value)
		if err != nil || i < 0 || i >= len(w.shared) {
			return "", false, fmt.Errorf("cell %s refers to missing text", c.Ref)
		}
		return w.shared[i], false, nil
	case c.Type == "b":
		return strconv.FormatBool(*c.Value == "1"), true, nil
	case c.Type != "" && c.Type != "n":
		return *c.Value, false, nil
	}
	n, err := strconv.ParseFloat(*c.Value, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return "", false, fmt.Errorf("cell %s: %q is not a number", c.Ref, *c.Value)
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
		return at.Format(jsonvalue.TimeOfDay), false
	case len(format) > 1 && strings.Trim(format, "0") == "" && fraction == 0: // an id or a postal code with leading zeros
		return fmt.Sprintf("%0*.0f", len(format), n), false
	case fraction != 0: // a spreadsheet shows 15 digits
		n, _ = strconv.ParseFloat(strconv.FormatFloat(n, 'g', 15, 64), 64)
	}
	return strconv.FormatFloat(n, 'f', -1, 64), true
}

// sheetRow is the cells of one row, by column.
type sheetRow struct {
	number  int
	text    []string
	literal []bool
	serials []int // the columns whose text is made from a number, as a time is
	faults  []cellFault
}

type cellFault struct {
	column       int
	ref, problem string
}

func (w *workbook) row(cells []cell) (r sheetRow, err error) {
	for _, c := range cells {
		column := 0
		for _, letter := range strings.TrimRight(c.Ref, "0123456789") {
			column = column*26 + int(letter-'A') + 1
			if column < 1 || column > columnsMax {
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
		if !literal && text != "" && (c.Type == "" || c.Type == "n") {
			r.serials = append(r.serials, len(r.text))
		}
		if problem := w.fault(c); problem != "" {
			r.faults = append(r.faults, cellFault{len(r.text), c.Ref, problem})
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
	if blank(r.text) && (r.faults == nil || s.first == nil) {
		return nil
	}
	if s.grid == nil {
		s.first = append(s.first, r)
		if len(s.first) < titlesMax {
			return nil
		}
		return s.start()
	}
	s.in.at.line = r.number
	width := s.grid.width // cells to the right of the header have no column
	record := slices.Concat(r.text, make([]string, max(0, width-len(r.text))))[:width]
	for _, f := range r.faults {
		if f.column < width && s.grid.Reads(f.column) {
			name := s.grid.header[f.column]
			s.in.warn("cells of "+name+f.problem, "%s: %s", strings.TrimSuffix("column "+name+", cell "+f.ref, ", cell "), f.problem)
		}
	}
	if blank(r.text) {
		return nil
	}
	if key := s.grid.user; key >= 0 && key < len(r.literal) && r.literal[key] && len(record[key]) > 15 {
		return s.each(Row{Bad: fmt.Errorf("the key %s is a number of more than 15 digits, which a spreadsheet rounds", record[key])})
	}
	for column := range width {
		s.grid.SetZoneless(column, slices.Contains(r.serials, column))
	}
	return s.grid.add(record, r.literal[:min(width, len(r.literal))])
}

func (s *sheetReader) start() (err error) {
	if len(s.first) == 0 {
		return errEmptySheet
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

// readXLSX streams one worksheet. A formula gives its stored result.
func (in *input) readXLSX(ctx context.Context, each func(Row) error) ([]string, error) {
	w, err := in.openWorkbook()
	if err != nil {
		return nil, err
	}
	type row struct {
		Number int    `xml:"r,attr"` // optional
		Cells  []cell `xml:"c"`
	}
	s, number := sheetReader{in: in, each: each}, 0
	err = elements(w, w.sheet.path, "row", func(stored row) error {
		r, err := w.row(stored.Cells)
		number = max(number+1, stored.Number)
		r.number = number
		if err == nil {
			err = s.add(r)
		}
		return errors.Join(err, context.Cause(ctx))
	})
	if err == nil && s.grid == nil {
		err = s.start()
	}
	if in.Sheet == "" && len(w.others) > 0 {
		note := fmt.Sprintf("only the sheet %q is read; --sheet selects another: %s", w.sheet.Name, strings.Join(w.others, ", "))
		if errors.Is(err, ErrColumn) || errors.Is(err, errEmptySheet) {
			return nil, fmt.Errorf("%w; %s", err, note)
		}
		in.warn("sheets", "%s", note)
	}
	if err != nil {
		return nil, err
	}
	return s.grid.finish(), nil
}
