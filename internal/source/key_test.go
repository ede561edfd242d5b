package source

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

func TestKeyCheck(t *testing.T) {
	t.Parallel()
	for key, remedy := range map[string]string{
		"1042.0": "User_ID=number", "1,042": "User_ID=number", "1042,0": "User_ID=decimal-comma", " 1042": "User_ID=trimmed", "1042\u00a0": "User_ID=trimmed",
		`="1042"`: "User_ID=escaped", "'1042": "User_ID=escaped", "NaN": "User_ID=nullable", "1.04E+15": "as text", "1.0427E7": "as text",
		"１０４２": "User_ID=number", "u１": "full-width", "jose\u0301": "decomposed", "josé": "", "東京": "",
		"\u202a1042": "invisible", "1042": "", "007": "", "1e5": "", "1.5": "", "10.0.0.0": "", "+4700000001": "", "'t Hooft": "", "a.0": "",
	} {
		var warnings []string
		table := Table{From: "a.csv", Warn: func(message string) { warnings = append(warnings, message) }}
		check := table.KeyCheck()
		check.Inspect("User ID", []byte(key))
		check.Inspect("User ID", []byte(key))
		if got := strings.Join(warnings, "\n"); len(warnings) != min(1, len(remedy)) || !strings.Contains(got, remedy) {
			t.Errorf("%q: got warnings %q, want one with %q", key, got, remedy)
		}
		if _, kind, ok := strings.Cut(remedy, "="); ok && kind != typeNullable {
			if got, err := typedKey([]byte(key), kind); string(got) != "1042" {
				t.Errorf("%q as %s: got %q, %v", key, kind, got, err)
			}
		}
	}
}

func TestColumnNames(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"words.csv": "User ID,Seat Count\nu1,\"1,200\"\n", "upper.csv": "USER_ID,SEAT_COUNT\nu1,\"1,200\"\n", "camel.jsonl": `{"userId":"u1","seat-count":"1,200"}`,
		"both.csv": "userid,USER_ID,seatcount,seat_count\nx,u1,x,\"1,200\"\n",
	} {
		table := Table{From: sourcetest.File(t, name, []byte(text)), Key: "user_id", Columns: []Column{{"seat_count", "seats"}}, Types: map[string]string{"seat_count": typeNumber}}
		rows, _ := all(t, table)
		sourcetest.WantRows(t, rows, []string{`u1 {"seats":1200}`})
	}
	rows, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte("id,ab,a_b,C D\nu,01,01,01\n")), Key: "id", Types: map[string]string{"a_b": typeNumber, "c_d": typeNumber}})
	sourcetest.WantRows(t, rows, []string{`u {"ab":"01","a_b":1,"C D":1}`})
	if readFailure(t, Table{From: sourcetest.File(t, "a.csv", []byte("userId,User ID\na,b\n")), Key: "user_id"}) == nil {
		t.Error("one of two similar columns is chosen")
	}
}

func TestNumericKeyOfAModelLosesItsZeros(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, value string
		ofModel    bool
		want       string
	}{
		{"7.00", `7.00`, true, "7"},
		{"7.50", `7.50`, true, "7.5"},
		{"1e+06", `1e+06`, true, "1000000"},
		{"7.00", `"7.00"`, true, "7.00"},
		{"7.00", `7.00`, false, "7.00"},
	} {
		layout, err := NewLayout(Table{Key: "id", OfModel: c.ofModel}, []string{"id"})
		if err != nil {
			t.Fatal(err)
		}
		row := layout.Row([]byte(c.key), func(to []byte, _ int) []byte { return append(to, c.value...) })
		if string(row.Key) != c.want {
			t.Errorf("%+v: got %s", c, row.Key)
		}
	}
}
