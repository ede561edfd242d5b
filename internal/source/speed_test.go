package source

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// BenchmarkFormats reads the same 20,000 customers from each format, with the checks of their values.
func BenchmarkFormats(b *testing.B) {
	type customer struct {
		ID     string    `parquet:"id" json:"id"`
		Email  string    `parquet:"email" json:"email"`
		Plan   string    `parquet:"plan" json:"plan"`
		MRR    float64   `parquet:"mrr" json:"mrr"`
		Seen   time.Time `parquet:"seen,timestamp" json:"seen"`
		Active bool      `parquet:"active" json:"active"`
		City   string    `parquet:"city" json:"city"`
		Street string    `parquet:"street" json:"street"`
	}
	var customers []customer
	var text, lines, sheet, columns bytes.Buffer
	addRecord := func(record string) {
		text.WriteString(record + "\n")
		sheet.WriteString("<row>")
		for field := range strings.SplitSeq(record, ",") {
			sheet.WriteString(inline(field))
		}
		sheet.WriteString("</row>")
	}
	addRecord("id,email,plan,mrr,seen,active,city,street")
	for i := range 20_000 {
		c := customer{fmt.Sprint("u_", i), fmt.Sprintf("user%d@example.com", i), "pro", float64(i) + 0.5, time.Unix(1.8e9+int64(i), 0).UTC(), true, "Berlin", fmt.Sprint(i, " Main Street")}
		customers = append(customers, c)
		addRecord(fmt.Sprintf("%s,%s,%s,%v,%s,%t,%s,%s", c.ID, c.Email, c.Plan, c.MRR, c.Seen.Format(time.RFC3339), c.Active, c.City, c.Street))
		line, _ := jsonvalue.AppendSorted(nil, c)
		lines.Write(append(line, '\n'))
	}
	if err := parquet.Write(&columns, customers, parquet.Compression(&parquet.Snappy)); err != nil {
		b.Fatal(err)
	}
	array := "[" + strings.Replace(lines.String(), "\n", ",\n", len(customers)-1) + "]"
	for format, data := range map[string]string{"csv": text.String(), "jsonl": lines.String(), "json": array, "xlsx": workbookOf(sheet.String()), "parquet": columns.String()} {
		b.Run(format, func(b *testing.B) {
			for b.Loop() {
				rows := 0
				table := Table{From: "-", Stdin: strings.NewReader(data), Key: "id", Warn: func(message string) { b.Error(message) }}
				if _, err := table.Read(b.Context(), func(row Row) error { rows++; return row.Bad }); err != nil || rows != len(customers) {
					b.Fatalf("got %d rows and %v, want %d", rows, err, len(customers))
				}
			}
		})
	}
}
