package source

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/csv"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// TestCSVRoundTrip reads back whatever encoding/csv writes.
func TestCSVRoundTrip(t *testing.T) {
	t.Parallel()
	pieces := []string{"a", "é", `"`, `""`, ",", ";", "\t", "|", "\n", " ", "0", `\`}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		var b bytes.Buffer
		w := csv.NewWriter(&b)
		w.Comma, w.UseCRLF = rune(",;\t|"[random.IntN(4)]), random.IntN(2) == 0
		_ = w.Write([]string{"a", "id", "b"})
		var want []string
		for i := range 10 {
			var text [2]string
			value := [2]string{"null", "null"}
			for j := range text {
				for range random.IntN(5) {
					text[j] += pieces[random.IntN(len(pieces))]
					value[j] = string(jsonvalue.AppendText(nil, []byte(text[j])))
				}
			}
			_ = w.Write([]string{text[0], strconv.Itoa(i), text[1]})
			want = append(want, fmt.Sprintf(`%d {"a":%s,"b":%s}`, i, value[0], value[1]))
		}
		w.Flush()
		if rows, _ := all(t, Table{From: "-", Stdin: &b, Key: "id"}); !slices.Equal(rows, want) {
			t.Fatalf("seed %d: got %q, want %q", seed, rows, want)
		}
	}
}

// TestParquetRoundTrip reads back random nested records, across pages and row groups.
func TestParquetRoundTrip(t *testing.T) {
	t.Parallel()
	type item struct {
		Sizes []int32 `parquet:"sizes,list" json:"sizes"`
		Tag   *string `parquet:"tag,optional" json:"tag"`
	}
	type record struct {
		Big   uint64            `parquet:"big" json:"big"`
		Items []item            `parquet:"items,list" json:"items"`
		Map   map[string]string `parquet:"map" json:"map"`
	}
	random := rand.New(rand.NewPCG(1, 2))
	var records []record
	var want []string
	for range 500 {
		r := record{Big: random.Uint64(), Map: map[string]string{}}
		for range random.IntN(4) {
			tag := strconv.Itoa(random.IntN(9))
			one := item{Sizes: []int32{1, -2, 3}[:random.IntN(4)], Tag: []*string{nil, &tag}[random.IntN(2)]}
			r.Items, r.Map[tag] = append(r.Items, one), "v"+tag
		}
		text, _ := jsonvalue.AppendSorted([]byte(" "), r)
		records, want = append(records, r), append(want, string(text))
	}
	var b bytes.Buffer
	if err := parquet.Write(&b, records, parquet.MaxRowsPerRowGroup(170), parquet.PageBufferSize(256), parquet.Compression(&parquet.Snappy)); err != nil {
		t.Fatal(err)
	}
	rows, _ := all(t, Table{From: "-", Stdin: &b})
	sourcetest.WantRows(t, rows, want)
}

func parquetSample(tb testing.TB) []byte {
	tb.Helper()
	type record struct {
		ID    float64 `parquet:"id"`
		Clock int32   `parquet:"clock,time(millisecond)"`
		Fixed [2]byte `parquet:"fixed"`
	}
	var b bytes.Buffer
	if err := parquet.Write(&b, []record{{1234567, 34_200_500, [2]byte{0, 1}}, {ID: 1 << 60}}); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

func TestParquetScalars(t *testing.T) {
	t.Parallel()
	rows, _ := all(t, Table{From: sourcetest.File(t, "a.parquet", parquetSample(t)), Key: "id"})
	sourcetest.WantRows(t, []string{rows[0], rows[1][:4]}, []string{`1234567 {"clock":"09:30:00.5","fixed":"0001"}`, "bad:"})
}

func leadingNumber(line []byte) (int64, bool) {
	first, _, _ := bytes.Cut(line, []byte(" "))
	n, err := strconv.ParseInt(string(first), 10, 64)
	return n, err == nil
}

func TestSortIsStable(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 6))
	for _, memory := range []int{1, 500, extsort.Memory} {
		s := &lineSorter{Sorter: extsort.New("", memory), time: leadingNumber}
		var got, want []string
		for i := range 200 {
			want = append(want, fmt.Sprintf("%d %d", random.IntN(30)-10, i))
			if err := s.add(Place{}, []byte(want[i])); err != nil {
				t.Fatal(err)
			}
		}
		slices.SortStableFunc(want, func(a, b string) int {
			x, _ := leadingNumber([]byte(a))
			y, _ := leadingNumber([]byte(b))
			return cmp.Compare(x, y)
		})
		err := s.Each(func(_, record []byte) error {
			_, line := cutPlace(record)
			got = append(got, string(line))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		sourcetest.WantRows(t, got, want)
	}
}

func TestEvent(t *testing.T) {
	t.Parallel()
	for row, want := range map[string]string{
		`{"ID":"m","USER_ID":7,"event":"a_b","event_text":"A B","timestamp":"t","received_at":"r","price":"1","x":null,"type":"red","context_page_url":"u"}`: `{"context":{"page":{"url":"u"}},` +
			`"event":"A B","messageId":"m","properties":{"ID":"m","price":"1","type":"red"},"timestamp":"t","type":"track","userId":"7"}`,
		`{"user_id":"\\N","anonymous_id":"a","type":"identify","plan":"pro"}`:                 `{"anonymousId":"a","traits":{"plan":"pro"},"type":"identify"}`,
		`{"userId":"u","message_id":"m","id":5,"event":"A","properties":"{\"price\": 1.50}"}`: `{"event":"A","messageId":"m","properties":{"id":5,"price":1.50},"type":"track","userId":"u"}`,
	} {
		if got, err := newEventConverter(EventFormat{Untimed: true}).row([]byte(row)); err != nil || string(got.line) != want {
			t.Errorf("%s:\n got %s, %v\nwant %s", row, got.line, err, want)
		}
	}
}

// FuzzRead requires valid JSON, or an error, for any bytes in any format.
func FuzzRead(f *testing.F) {
	for i, seed := range []string{
		"t\nid;x\n\"a\"\"\n\";1.249,50\nTotal;1", "\xff\xfei\x00d\x00", `{"id":1,"x":"1/2/2027"}`, `[{"id":"u","x":[]}]`,
		string(parquetSample(f)), workbookOf("<row>" + inline("id") + "</row><row><c><v>1</v></c></row>"),
	} {
		f.Add([]byte(seed), uint8(i))
	}
	kinds := []string{typeDecimalComma, typeText, typeDateMDY, typeJSON, typeNumber, typeBoolean}
	f.Fuzz(func(t *testing.T, data []byte, kind uint8) {
		table := Table{From: "-", Stdin: bytes.NewReader(data), Key: "id", Warn: func(string) {}}
		if int(kind) < len(kinds) {
			table.Types = map[string]string{"x": kinds[kind]}
		}
		_, _ = table.Read(t.Context(), func(row Row) error {
			if row.Bad == nil && (len(row.Key) == 0 || !jsontext.Value(row.Object).IsValid(jsontext.AllowDuplicateNames(true))) {
				t.Errorf("key %q, object %q", row.Key, row.Object)
			}
			if e, err := newEventConverter(EventFormat{EventColumns: EventColumns{UserID: "x", Name: "A"}, Untimed: true}).row(row.Object); err == nil && !jsontext.Value(e.line).IsValid() {
				t.Errorf("event %q", e.line)
			}
			return nil
		})
	})
}

// BenchmarkCSV reads 500,000 rows of eight columns, and reports the heap in use at the end.
func BenchmarkCSV(b *testing.B) {
	var block strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&block, "u_%d,user%[1]d@example.com,pro,%[1]d.50,2026-11-23T09:00:00Z,TRUE,\"Berlin, DE\",%[1]d Main Street\n", i)
	}
	rows := 0
	var memory runtime.MemStats
	for b.Loop() {
		text := []io.Reader{strings.NewReader("id,email,plan,mrr,seen,active,city,street\n")}
		for range 500 {
			text = append(text, strings.NewReader(block.String()))
		}
		table := Table{From: "-", Stdin: io.MultiReader(text...), Key: "id", Warn: func(string) {}}
		if _, err := table.Read(b.Context(), func(row Row) error { rows++; return row.Bad }); err != nil {
			b.Fatal(err)
		}
		runtime.ReadMemStats(&memory)
	}
	b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
	b.ReportMetric(float64(memory.HeapInuse)/1e6, "heap-MB")
}

// TestParquetMapWithoutValues annotates a group of keys as a map in the footer, since the
// library does not write one.
func TestParquetMapWithoutValues(t *testing.T) {
	t.Parallel()
	type pair struct {
		Key int32 `parquet:"key"`
	}
	type keys struct {
		Pairs []pair `parquet:"key_value"`
	}
	type record struct {
		Keys keys `parquet:"keys"`
	}
	var b bytes.Buffer
	if err := parquet.Write(&b, []record{{keys{[]pair{{1}, {2}}}}, {}}); err != nil {
		t.Fatal(err)
	}
	data := b.Bytes()
	f, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	f.Metadata().Schema[1].ConvertedType = thrift.New(deprecated.Map)
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), f.Metadata())
	if err != nil {
		t.Fatal(err)
	}
	pages := data[:len(data)-8-int(binary.LittleEndian.Uint32(data[len(data)-8:]))]
	data = slices.Concat(pages, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
	rows, _ := all(t, Table{From: sourcetest.File(t, "a.parquet", data)})
	sourcetest.WantRows(t, rows, []string{` {"keys":[1,2]}`, ` {"keys":[]}`})
}

// omitEmpty stores nothing for a page without values, as parquet-mr does.
type omitEmpty struct{ compress.Codec }

func (c omitEmpty) Encode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 {
		return dst[:0], nil
	}
	return c.Codec.Encode(dst, src)
}

func TestParquetEmptyPage(t *testing.T) {
	t.Parallel()
	type record struct {
		Value *float32 `parquet:"value,optional"`
	}
	var b bytes.Buffer
	if err := parquet.Write(&b, []record{{}}, parquet.DataPageVersion(2), parquet.Compression(omitEmpty{&parquet.Snappy})); err != nil {
		t.Fatal(err)
	}
	rows, _ := all(t, Table{From: "-", Stdin: &b})
	sourcetest.WantRows(t, rows, []string{` {"value":null}`})
}
