package source

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// readWarned reads a table into lines, as all does, and returns its warnings.
func readWarned(t *testing.T, table Table) (rows []string, warnings string) {
	t.Helper()
	table.Warn = func(message string) { warnings += message + "\n" }
	rows, _ = all(t, table)
	return rows, warnings
}

func readFailure(t *testing.T, table Table) error {
	t.Helper()
	_, err := table.Read(t.Context(), func(Row) error { return nil })
	return err
}

func gzipText(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func zipOf(files map[string]string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for name, text := range files {
		part, _ := w.Create(name)
		_, _ = io.WriteString(part, text)
	}
	_ = w.Close()
	return b.String()
}

func workbookOf(rows string) string {
	return zipOf(map[string]string{
		"xl/workbook.xml":            `<workbook xmlns:r="r"><sheets><sheet name="old" state="hidden" r:id="a"/><sheet name="new" r:id="b"/></sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="none.xml"/><Relationship Id="b" Target="worksheets/2.xml"/></Relationships>`,
		"xl/sharedStrings.xml":       `<sst><si><t>id</t></si><si><r><t>Mün</t></r><r><t>chen</t></r></si></sst>`,
		"xl/styles.xml": `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="00000"/><numFmt numFmtId="165" formatCode="0.0 &quot;days&quot;"/>` +
			`<numFmt numFmtId="166" formatCode="[h]:mm:ss"/></numFmts>` +
			`<cellXfs><xf/><xf numFmtId="14"/><xf numFmtId="22"/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/><xf numFmtId="46"/><xf numFmtId="21"/></cellXfs></styleSheet>`,
		"xl/worksheets/2.xml": "<worksheet><sheetData>" + rows + "</sheetData></worksheet>",
	})
}

func inline(text string) string { return `<c t="inlineStr"><is><t>` + text + `</t></is></c>` }

func TestSameTableInEveryForm(t *testing.T) {
	t.Parallel()
	const plain = "id,city\r\nu1,München\r\n"
	utf16 := func(order unicode.Endianness, mark unicode.BOMPolicy, text string) string {
		encoded, _ := unicode.UTF16(order, mark).NewEncoder().String(text)
		return encoded
	}
	for name, c := range map[string]struct{ text, warning string }{
		"bom.csv":      {text: byteOrderMark + "\"id\",\"city\"\r\n\"u1\",\"München\"\r\n"},
		"1252.csv":     {"id;city\nu1;M\xfcnchen\n", "Windows-1252"},
		"1252.jsonl":   {"{\"id\":\"u1\",\"city\":\"M\xfcnchen\"}\n", "Windows-1252"},
		"le.csv":       {text: utf16(unicode.LittleEndian, unicode.UseBOM, plain)},
		"be.csv":       {text: utf16(unicode.BigEndian, unicode.UseBOM, plain)},
		"unmarked.csv": {text: utf16(unicode.LittleEndian, unicode.IgnoreBOM, plain)},
		"le.jsonl":     {text: utf16(unicode.LittleEndian, unicode.UseBOM, `{"id":"u1","city":"München"}`)},
		"title.csv":    {text: "Customers\n\nid;city\nu1;München\n;\n"},
		"padded.csv":   {text: "Customers,\n,\n" + plain},
		"wide.csv":     {text: "Report,2026-11-23,Ann\n" + plain},
		"sorted.csv":   {text: "id\n" + plain},
		"mac.csv":      {text: "id,city\ru1,München\r"},
		"doubled.csv":  {text: "id,city\r\r\nu1,München\r\r\n"},
		"mac.jsonl":    {text: `{"id":"u1","city":"München"}` + "\r\r"},
		"unicode.txt":  {text: utf16(unicode.LittleEndian, unicode.UseBOM, "id\tcity\r\nu1\tMünchen\r\n")},
		"total.csv":    {plain + "Total,1\n", "Total"},
		"twice.csv":    {text: "id,city\n" + plain},
		"case.csv":     {text: "ID,city\nu1,München"},
		"lines.json":   {text: `{"ID":"u1","city":"München"}` + "\n"},
		"array.json":   {text: "[\n {\"id\": \"u1\",\n \"city\": \"München\"}\n]\n"},
		"a.json.gz":    {text: gzipText(`[{"id":"u1","city":"München"}]`)},
		"a.xlsx": {text: workbookOf("<row>" + inline("Customers") + `</row><row><c t="s"><v>0</v></c>` + inline("city") +
			"</row><row>" + inline("u1") + `<c t="s"><v>1</v></c></row>`)},
	} {
		for _, table := range []Table{{From: sourcetest.File(t, name, []byte(c.text)), Key: "id"}, {From: "-", Stdin: strings.NewReader(c.text), Key: "id"}} {
			rows, warnings := readWarned(t, table)
			sourcetest.WantRows(t, rows, []string{`u1 {"city":"München"}`})
			if !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
				t.Errorf("%s: warnings %q, want %q", name, warnings, c.warning)
			}
		}
	}
	rows, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte("id,city\nu1,\x93\x8c\x8b\x9e\n")), Key: "id", Encoding: "shift_jis"})
	sourcetest.WantRows(t, rows, []string{`u1 {"city":"東京"}`})
	rows, _ = all(t, Table{From: sourcetest.File(t, "a.tsv", []byte("id\tx\ntotal\t27\" monitor\n007\t\"Big\" one\n")), Key: "id"})
	sourcetest.WantRows(t, rows, []string{`total {"x":"27\" monitor"}`, `007 {"x":"\"Big\" one"}`})
	if readFailure(t, Table{From: sourcetest.File(t, "cut.json", []byte(`[{"id":"u1"},{"id":"u2"}`)), Key: "id"}) == nil {
		t.Error("half an array is read without an error")
	}
}

func TestTotalRowOfAnEventTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ title, column, named string }{{"", "User_ID", ""}, {"Orders,January\n", "User ID", ""}, {"Orders,January\n", "Customer", "customer"}} {
		text := c.title + "day,n," + c.column + "\n2027-01-30,1,\n2027-01-31,1,Total\n"
		rows, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.csv", []byte(text)), UserColumn: c.named})
		sourcetest.WantRows(t, rows, []string{` {"day":"2027-01-30","n":"1","` + c.column + `":null}`})
		if !strings.Contains(warnings, `"Total"`) {
			t.Errorf("%s: warnings %q", c.column, warnings)
		}
	}
}

func TestRoundedUserIDOfAnEventTable(t *testing.T) {
	t.Parallel()
	text := workbookOf("<row>" + inline("user_id") + inline("event") + "</row><row><c><v>1.23456789012346E17</v></c>" + inline("A") + "</row>")
	if rows, _ := all(t, Table{From: sourcetest.File(t, "a.xlsx", []byte(text))}); len(rows) != 1 || !strings.HasPrefix(rows[0], "bad:") {
		t.Errorf("got %q, want one bad row", rows)
	}
}

func TestWorksheetCells(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{
		`<c r="B2" s="1"><v>46418</v></c>`:   `"2027-01-31"`,
		`<c r="B2" s="2"><v>46418.5</v></c>`: `"2027-01-31T12:00:00Z"`,
		`<c s="3"><v>7</v></c>`:              `"00007"`,
		`<c s="4"><v>2.5</v></c>`:            `2.5`,
		`<c><v>0.30000000000000004</v></c>`:  `0.3`,
		`<c s="5"><v>0.5</v></c>`:            `0.5`,
		`<c s="5"><v>1.5</v></c>`:            `1.5`,
		`<c s="6"><v>0.5</v></c>`:            `0.5`,
		`<c s="7"><v>0.5</v></c>`:            `"12:00:00"`,
		`<c t="b"><v>1</v></c>`:              `true`,
		`<c r="C2"><v>1</v></c>`:             `null`,
	} {
		text := workbookOf("<row>" + inline("id") + inline("x") + "</row><row><c><v>1.234567E6</v></c>" + stored + "</row>")
		rows, _ := all(t, Table{From: sourcetest.File(t, "a.xlsx", []byte(text)), Key: "id"})
		sourcetest.WantRows(t, rows, []string{`1234567 {"x":` + want + "}"})
	}
}

func TestWorksheetCellsWithoutValue(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{
		`<c r="B2" t="e"><f>A9</f><v>#REF!</v></c>`: "column x, cell B2: an error value",
		`<c><f>A1*2</f><v></v></c>`:                 "column x: a formula without",
		`<c t="str"><f>A1</f></c>`:                  "column x: a formula without",
		`<c t="str"><f>""</f><v></v></c>`:           "",
		`<c r="C2" t="e"><v>#N/A</v></c>`:           "",
	} {
		text := workbookOf("<row>" + inline("id") + inline("x") + "</row><row>" + inline("u") + stored + "</row>")
		rows, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.xlsx", []byte(text)), Key: "id"})
		sourcetest.WantRows(t, rows, []string{`u {"x":null}`})
		if !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%s: warnings %q, want %q", stored, warnings, want)
		}
	}
}

func TestWorkbookParts(t *testing.T) {
	t.Parallel()
	table := Table{Key: "id", From: sourcetest.File(t, "a.xlsx", []byte(zipOf(map[string]string{
		"_rels/.rels": `<Relationships><Relationship Id="a" Type="x/officeDocument" Target="/book/main.xml"/></Relationships>`,
		"book/main.xml": `<workbook><sheets><sheet name="Chart" id="c"/><sheet name="About" id="a"/><sheet name="Customers" id="b"/></sheets>` +
			`<calcPr fullCalcOnLoad="1"/></workbook>`,
		"book/_rels/main.xml.rels": `<Relationships><Relationship Id="a" Target="1.xml"/><Relationship Id="b" Target="../my%20sheet.xml"/>` +
			`<Relationship Id="c" Type="x/chartsheet" Target="3.xml"/><Relationship Id="d" Type="x/sharedStrings" Target="text.xml"/></Relationships>`,
		`book\Text.xml`: `<sst><si><t>id</t></si></sst>`,
		"book/1.xml":    "<sheetData><row>" + inline("Cover") + "</row></sheetData>",
		"my sheet.xml":  `<sheetData><row><c t="s"><v>0</v></c>` + inline("x") + "</row><row>" + inline("u") + "<c><f>1+1</f><v>0</v></c></row></sheetData>",
	})))}
	for table.Sheet = range map[string]bool{"": true, "Orders": true} {
		if err := readFailure(t, table); err == nil || !strings.Contains(err.Error(), `"Customers"`) {
			t.Errorf("sheet %q: got %v, want the names of the sheets", table.Sheet, err)
		}
	}
	table.Sheet = "customers"
	rows, warnings := readWarned(t, table)
	sourcetest.WantRows(t, rows, []string{`u {"x":0}`})
	if !strings.Contains(warnings, "placeholder") || strings.Contains(warnings, "--sheet") {
		t.Errorf("warnings %q", warnings)
	}
	if table.From = sourcetest.File(t, "a.csv", []byte("id\nu\n")); !errors.Is(readFailure(t, table), errSheet) {
		t.Error("a sheet of a CSV file is accepted")
	}
}

// TestWarningsWithoutType covers text that no type converts.
func TestWarningsWithoutType(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"id;x\nu;31-JAN-27": "write it like", "id;x\nu;2027-01-31 09:30:00 PST": "write it like", "id;x\nu;Sun, 31 Jan 2027 09:30:00 GMT": "write it like",
		"id;x\nu;Mu\u0308nchen": "(NFC)", "id;x\nu;２０２７年１月３１日": "write it like",
		"id;x\nu;1.5 kg": "without the unit", "id;x\nu;{'a': 'b'}": "as JSON", "ID;PLAN;SEAT COUNT\nu;pro;1": "--columns plan,seat_count ",
	} {
		if _, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.csv", []byte(text)), Key: "id"}); !strings.Contains(warnings, want) {
			t.Errorf("%q: warnings %q, want %q", text, warnings, want)
		}
	}
}

func TestDatesOfOnlyDigits(t *testing.T) {
	t.Parallel()
	for text, warns := range map[string]bool{
		"id;signup_date\nu;46418": true, "id;createdAt\nu;46418.5": true, "id;Member Since\nu;20270131\nv;0": true, "id;dob\nu;31-01-27": true,
		"id;mrr\nu;46418": false, "id;spend_to_date\nu;46418": false, "id;format\nu;20270131": false, "id;created_at\nu;1801353600": false,
		"id;added_on\nu;46418\nv;12": false, "id;date\nu;2027-01-31": false,
	} {
		if _, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.csv", []byte(text)), Key: "id"}); strings.Contains(warnings, "not read as a date") != warns {
			t.Errorf("%q: warnings %q", text, warnings)
		}
	}
	book := workbookOf("<row>" + inline("id") + inline("renewal_date") + "</row><row>" + inline("u") + "<c><v>46418</v></c></row>")
	if _, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.xlsx", []byte(book)), Key: "id"}); !strings.Contains(warnings, "renewal_date=number") {
		t.Errorf("a cell without a date format: warnings %q", warnings)
	}
	_, warnings := readEvents(t, "a.csv", "user_id,event,timestamp,ship_date\nu,A,20270131,20270202", EventFormat{})
	if strings.Contains(warnings, "column timestamp") || !strings.Contains(warnings, "column ship_date") {
		t.Errorf("an event table: warnings %q", warnings)
	}
}

func TestEscapedCells(t *testing.T) {
	t.Parallel()
	read := func(text string, types map[string]string) []string {
		rows, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte(text)), Key: "key", Types: types})
		return rows
	}
	const other = "key,x\n'+47,'-1\n"
	sourcetest.WantRows(t, read(other, nil), []string{`+47 {"x":"'-1"}`})
	sourcetest.WantRows(t, read(other, map[string]string{"key": typeText}), []string{`'+47 {"x":"'-1"}`})
	const export = "key,since,'@x\n''+47,t,'-1\ntotal,t,\n"
	sourcetest.WantRows(t, read(export, nil), []string{`'+47 {"since":"t","@x":"-1"}`, `total {"since":"t","@x":null}`})
	failed := sourcetest.File(t, "a.csv", []byte(export+"\"ERROR: the export is incomplete\n"))
	if err := readFailure(t, Table{From: failed, Key: "key"}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("a failed export: got %v, want %v", err, ErrIncomplete)
	}
}

func TestDeclaredTypes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, kind, want string }{
		{`\N`, typeNullable, "null"}, {"NULL", typeNullable, "null"}, {"pro  ", typeTrimmed, `"pro"`}, {"yes", typeBoolean, "true"},
		{"1249,50", typeDecimalComma, "1249.5"}, {"1.249,50 €", typeDecimalComma, "1249.5"},
		{"12,400.00", typeNumber, "12400"}, {"($1,200.10)", typeNumber, "-1200.1"}, {"1.5E+06", typeNumber, "1500000"},
		{"1.5E7", typeNumber, "15000000"}, {"1e-05", typeNumber, "0.00001"}, {"15%", typeNumber, "0.15"}, {"12,5 %", typeDecimalComma, "0.125"},
		{"-.5", typeNumber, "-0.5"}, {"\u22125", typeNumber, "-5"}, {"1200 USD", typeNumber, "1200"}, {"EUR 9,90", typeDecimalComma, "9.9"},
		{`["vip", 1]`, typeJSON, `["vip",1]`}, {`{"a":1}`, typeJSON, `{"a":1}`}, {"'+47", typeEscaped, `"+47"`}, {`="007"`, typeEscaped, `"007"`}, {"#REF!", typeNullable, "null"},
		{"31-JAN-2027", typeDateDMY, `"2027-01-31"`}, {"2027-1-5", typeDateMDY, `"2027-01-05"`}, {"2027.01.31", typeDateMDY, `"2027-01-31"`},
		{"１２", typeNumber, "12"}, {"－１，２００．５", typeNumber, "-1200.5"}, {"２０２７-０１-３１", typeDateMDY, `"2027-01-31"`},
		{"+5.5", typeNumber, "5.5"}, {"pro\u00a0", typeTrimmed, `"pro"`},
		{"1/31/2027", typeDateMDY, `"2027-01-31"`}, {"01.02.2027 9:30", typeDateDMY, `"2027-02-01T09:30:00Z"`}, {"Jan 31, 2027", typeDateMDY, `"2027-01-31"`},
	} {
		table := Table{From: sourcetest.File(t, "a.csv", []byte("id;x\nu;"+c.text+"\n")), Key: "id"}
		rows, warnings := readWarned(t, table)
		sourcetest.WantRows(t, rows, []string{`u {"x":` + string(jsonvalue.AppendText(nil, []byte(c.text))) + "}"})
		if !strings.Contains(warnings, "--column-type x=") || !strings.Contains(warnings, c.kind) {
			t.Errorf("%q: warnings %q", c.text, warnings)
		}
		table.Types, table.Columns = map[string]string{"x": c.kind}, []Column{{"x", "y"}}
		rows, warnings = readWarned(t, table)
		sourcetest.WantRows(t, append(rows, warnings), []string{`u {"y":` + c.want + "}", ""})
	}
	for _, text := range []string{"007", "-1.5", "2027-01-31", "1.2.3", "NA", "None", "+49 170 123 456", "10.0.0.1", "TRUE", "12e45", "2027-01-31 09:30:00+01", "+4712345678", "May Lee", "2027.1.5", "12 Main Street", "USD", "USD100", "[draft]", "{name}", "'t Hooft", "-", ".", "München", "銀座４丁目"} {
		if _, warnings := readWarned(t, Table{From: sourcetest.File(t, "a.csv", []byte("id;x\nu;"+text)), Key: "id"}); warnings != "" {
			t.Errorf("%q: %s", text, warnings)
		}
	}
	for text, kind := range map[string]string{"1249,50": typeNumber, "5 kg": typeNumber, "%": typeNumber, "1.5": typeDecimalComma, "31/1/2027": typeDateMDY, "1/2/27": typeDateMDY, "maybe": typeBoolean} {
		rows, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte("id;x\nu;"+text)), Key: "id", Types: map[string]string{"x": kind}})
		if !strings.HasPrefix(rows[0], "bad: column x") {
			t.Errorf("%q as %s: %s", text, kind, rows)
		}
	}
	for kind, key := range map[string]string{typeNumber: "1042.0", typeTrimmed: "1042 "} {
		table := Table{From: sourcetest.File(t, "a.csv", []byte("id,x\n"+key+",\n")), Key: "id"}
		if rows, warnings := readWarned(t, table); rows[0] != key+` {"x":null}` || !strings.Contains(warnings, "id="+kind) {
			t.Errorf("key %q: %q, warnings %q", key, rows, warnings)
		}
		table.Types = map[string]string{"id": kind}
		rows, _ := all(t, table)
		sourcetest.WantRows(t, rows, []string{`1042 {"x":null}`})
		if table.Types["typo"] = kind; !errors.Is(readFailure(t, table), ErrColumn) {
			t.Error("a type for an unknown column is accepted")
		}
	}
}

func folderOf(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestFolder(t *testing.T) {
	t.Parallel()
	parts, marked := 0, false
	rows, names := all(t, Table{Key: "id", OnParts: func(n int, m bool) { parts, marked = n, m }, From: folderOf(t, map[string]string{
		"_SUCCESS": "", ".DS_Store": "x", "land=DE/.part-00000.csv.crc": "x", "land=DE/part-00000.csv": "id,a\nu,1\n",
		"land=U%2FK/part-00007.gz": gzipText("id,a\nv,2\n"), "land=FR/part-00003.csv": "",
	})})
	sourcetest.WantRows(t, append(rows, names...), []string{`u {"a":"1","land":"DE"}`, `v {"a":"2","land":"U/K"}`, "a", "land"})
	if parts != 3 || !marked {
		t.Errorf("%d parts, marked %v", parts, marked)
	}
	const part = "id,a\nu,1\n"
	rows, _ = all(t, Table{Key: "id", From: folderOf(t, map[string]string{"b=1/p.csv": part, "manifest": `{"entries":[{"url":"s3://b/x/b=1/p.csv"}]}`})})
	sourcetest.WantRows(t, rows, []string{`u {"a":"1","b":"1"}`})
	for name, files := range map[string]map[string]string{
		"no parts":                {"_SUCCESS": ""},
		"gap":                     {"part-00000-x.csv": part, "part-00002-x.csv": part, "_SUCCESS": ""},
		"no first":                {"part-00001.csv": part},
		"BigQuery gap":            {"e000000000000.csv": part, "e000000000002.csv": part},
		"temporary":               {"a.csv": part, "_temporary/0/b.csv": part},
		"copying":                 {"a.csv": part, ".b.csv.Xy12zQ": part},
		"empty":                   {"a.csv": part, "b.csv": ""},
		"cut CSV":                 {"a.csv": part, "b.csv": "id,a\nv,1"},
		"cut lines":               {"a.jsonl": `{"id":"u"}` + "\n" + `{"id":`},
		"other folder's checksum": {"a=1/part-00000.csv": part, "a=2/.part-00000.csv.crc": "x"},
		"other folder's manifest": {"a=1/p.csv": part, "manifest": `{"entries":[{"url":"s3://b/x/a=1/p.csv"},{"url":"s3://b/x/a=2/p.csv"}]}`},
		"checksum":                {"part-00000.csv": part, ".part-00001.csv.crc": "x"},
		"manifest":                {"a.csv": part, "manifest": `{"entries":[{"url":"s3://b/a.csv"},{"url":"s3://b/b.csv"}]}`},
	} {
		if err := readFailure(t, Table{From: folderOf(t, files), Key: "id"}); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: got %v, want %v", name, err, ErrIncomplete)
		}
	}
	for name, text := range map[string]string{"b.csv": "id,b\nv,1\n", "b.csv.gz": gzipText(part)[:25], "b.parquet": "PAR1", "_delta_log/0.json": "{}"} {
		if readFailure(t, Table{From: folderOf(t, map[string]string{"a.csv": part, name: text}), Key: "id"}) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	dir := folderOf(t, map[string]string{"part-00002.csv": part})
	_, err := Table{From: dir, Key: "id", Accept: true}.Read(t.Context(), func(Row) error { return os.WriteFile(filepath.Join(dir, "late.csv"), nil, 0o600) })
	if !errors.Is(err, ErrChanged) {
		t.Errorf("a part that arrives during the read: %v", err)
	}
}

// Between two tasks of a Spark job, its working folder has no files.
func TestEmptyStagingFolder(t *testing.T) {
	t.Parallel()
	dir := folderOf(t, map[string]string{"part-00000.csv": "id\nu\n"})
	if err := os.MkdirAll(filepath.Join(dir, "_temporary", "0"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := readFailure(t, Table{From: dir, Key: "id"}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("got %v, want %v", err, ErrIncomplete)
	}
	rows, _ := all(t, Table{From: dir, Key: "id", Accept: true})
	sourcetest.WantRows(t, rows, []string{"u {}"})
	if err := os.WriteFile(filepath.Join(dir, "_SUCCESS"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	rows, _ = all(t, Table{From: dir, Key: "id"})
	sourcetest.WantRows(t, rows, []string{"u {}"})
}

func TestRootConfinesFiles(t *testing.T) {
	t.Parallel()
	dir := folderOf(t, map[string]string{"allowed/in/a.csv": "id\nu\n", "other.csv": "id\nv\n"})
	root, err := os.OpenRoot(filepath.Join(dir, "allowed"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = root.Close() }()
	rows, _ := all(t, Table{From: "in", Key: "id", Root: root})
	sourcetest.WantRows(t, rows, []string{"u {}"})
	if err := os.Symlink("../../other.csv", filepath.Join(dir, "allowed", "in", "b.csv")); err != nil {
		t.Fatal(err)
	}
	for _, from := range []string{"in", "../other.csv", filepath.Join(dir, "other.csv")} {
		if readFailure(t, Table{From: from, Key: "id", Root: root}) == nil {
			t.Errorf("%s is read", from)
		}
	}
}

func TestS3URL(t *testing.T) {
	t.Parallel()
	for from, valid := range map[string]bool{
		"s3://k:hidden@b/p?endpoint=http://127.0.0.1:1": true, "s3://k:hidden@b/p": false, "s3://b/p?endpoint=http://127.0.0.1:1": false,
		"s3://k:hid/hidden@b/p": false, "s3://k:/hidden@b/p": false, "s3://b/p?secret=hidden": false,
	} {
		table := Table{From: from, Key: "id"}
		if err := table.Validate(); (err == nil) != valid || strings.Contains(errors.Join(err, errors.New(table.String())).Error(), "hidden") {
			t.Errorf("%s: %s: %v", from, table, err)
		}
	}
}

func TestColumnsAreBounded(t *testing.T) {
	t.Parallel()
	for columns, want := range map[int]bool{csvColumnsMax: false, csvColumnsMax + 1: true} {
		table := Table{From: "-", Stdin: strings.NewReader("id" + strings.Repeat(",", columns-1) + "\n"), Key: "id"}
		if _, err := table.Read(t.Context(), func(Row) error { return nil }); (err != nil) != want {
			t.Errorf("%d columns: got %v, want a refusal: %t", columns, err, want)
		}
	}
}
