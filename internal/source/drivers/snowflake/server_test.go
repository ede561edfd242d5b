//go:build databases

package snowflake

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/snowflakedb/gosnowflake/v2"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// serveFakesnow starts fakesnow's own server on loopback and returns its endpoint.
func serveFakesnow(t *testing.T) string {
	t.Helper()
	requireNoProbes(t)
	server := exec.Command("../../../../bin/fakesnow/bin/python", "-m", "uvicorn", "fakesnow.server:app", "--host", "127.0.0.1", "--port", "0")
	// fakesnow imports Snowflake's connector, which must not probe cloud metadata addresses.
	server.Env = []string{"HOME=" + t.TempDir(), "SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true", "AWS_EC2_METADATA_DISABLED=true"}
	stderr, err := server.StderrPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatalf("%v: `make databases` installs fakesnow", err)
	}
	drained := make(chan struct{})
	t.Cleanup(func() {
		_ = server.Process.Kill()
		<-drained
		_ = server.Wait()
	})
	defer func() {
		go func() { defer close(drained); _, _ = io.Copy(io.Discard, stderr) }()
	}()
	running := regexp.MustCompile(`running on (http://127\.0\.0\.1:\d+)`)
	var said strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan(); said.WriteString(lines.Text() + "\n") {
		if m := running.FindStringSubmatch(lines.Text()); m != nil {
			return m[1]
		}
	}
	t.Fatalf("fakesnow does not start:\n%s", &said)
	return ""
}

func execSnowflake(t *testing.T, from string, statements ...string) {
	t.Helper()
	u, _ := url.Parse(from)
	s, err := parseSnowflake(source.Table{}, u)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := s.connect(t.Context(), newSnowflakeTransport(func(error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	for _, statement := range statements {
		if _, err := querySnowflake(t.Context(), conn, statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

func TestFakesnow(t *testing.T) {
	t.Parallel()
	endpoint := serveFakesnow(t)
	from := "snowflake://usher:password@account/shop/crm?warehouse=small&endpoint=" + url.QueryEscape(endpoint)
	execSnowflake(t, from,
		`CREATE TABLE customers (id NUMBER(38,0), plan VARCHAR, mrr NUMBER(30,4), share FLOAT, vip BOOLEAN, since TIMESTAMP_TZ, seen TIMESTAMP_NTZ,
			born DATE, wakes TIME, about VARIANT, tags ARRAY, address OBJECT, uid BINARY, "Odd name" VARCHAR)`,
		`INSERT INTO customers SELECT 9223372036854775807, 'é "x"', 12345678901234567890.1230, 0.1, true, '2026-01-02 03:04:05.678+05:30',
			'1969-12-31 23:59:59.5', '1960-01-02', '23:01:59', PARSE_JSON('{"a": [9007199254740993, null]}'), PARSE_JSON('["x", 1]'),
			OBJECT_CONSTRUCT('city', 'Bonn'), TO_BINARY('FF01', 'HEX'), ''`,
		// fakesnow does not mark a NULL timestamp as null on the wire, so twoChunks has that case.
		`INSERT INTO customers (id, since, seen) VALUES (2, '2027-01-01 00:00:00+00:00', '9999-12-31'), (NULL, '2027-01-01 00:00:00+00:00', '9999-12-31')`,
		`CREATE TABLE many AS SELECT SEQ4() AS id FROM TABLE(GENERATOR(ROWCOUNT => 25000))`,
	)
	rows, _ := all(t, source.Table{From: from, Name: "customers", Key: "id"})
	sourcetest.WantRows(t, rows, []string{
		`9223372036854775807 {"plan":"é \"x\"","mrr":12345678901234567890.123,"share":0.1,"vip":true,"since":"2026-01-01T21:34:05.678Z",` +
			`"seen":"1969-12-31T23:59:59.5Z","born":"1960-01-02","wakes":"23:01:59","about":{"a":[9007199254740993,null]},"tags":["x",1],"address":{"city":"Bonn"},"uid":"ff01","Odd name":""}`,
		`2 {"plan":null,"mrr":null,"share":null,"vip":null,"since":"2027-01-01T00:00:00Z","seen":"9999-12-31T00:00:00Z","born":null,"wakes":null,"about":null,"tags":null,"address":null,"uid":null,"Odd name":null}`,
		"bad: the key is empty",
	})
	local := map[string]string{"since": "local-time", "seen": "local-time"}
	rows, _ = all(t, source.Table{From: from, Query: "SELECT id, since, seen FROM customers WHERE id = 2", Key: "id", Types: local})
	sourcetest.WantRows(t, rows, []string{`2 {"since":"2027-01-01T00:00:00Z","seen":"9999-12-31T00:00:00"}`})
	for cursor, want := range map[source.Cursor]int{
		{Column: "since", From: "2026-01-01T21:34:05.678Z"}: 3, {Column: "since", From: "2026-01-01T21:34:05.679Z"}: 2,
		{Column: "mrr", From: "1"}: 3, {Column: "share", From: "1"}: 2, // NULL is always included
	} {
		rows, _ = all(t, source.Table{From: from, Name: "shop.crm.customers", Key: "ID", Columns: []source.Column{{Name: "Odd name", As: "odd"}}, Cursor: &cursor, ReadOnly: true})
		if len(rows) != want || rows[want-2] != `2 {"odd":null}` {
			t.Errorf("from %v: got %q, want %d rows", cursor, rows, want)
		}
	}
	rows, names := all(t, source.Table{From: from, Query: "SELECT id, plan FROM customers WHERE false;", Key: "id", ReadOnly: true})
	sourcetest.WantRows(t, append(rows, names...), []string{"plan"})

	nines := strings.Repeat("9", 37)
	rows, _ = all(t, source.Table{From: from, Key: "id", Query: "SELECT '" + nines + "'::NUMBER(38,1) AS id, '-" + nines + ".7'::NUMBER(38,1) AS n"})
	sourcetest.WantRows(t, rows, []string{nines + ` {"n":-` + nines + ".7}"})

	rows, _ = all(t, source.Table{From: from, Query: "SELECT id FROM many ORDER BY id"})
	if len(rows) != 25000 {
		t.Fatalf("got %d rows, want 25000", len(rows))
	}
	for i, row := range rows {
		if row != fmt.Sprintf(` {"id":%d}`, i) {
			t.Fatalf("row %d is %s", i, row)
		}
	}
	if refusal, ok := errors.AsType[*gosnowflake.SnowflakeError](readFailure(t, source.Table{From: from, Name: "absent"})); !ok || refusal.Number != 2003 {
		t.Errorf("a missing table: %v", refusal)
	}
}
